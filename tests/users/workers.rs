//! Who may act as a worker, and who as its hub (specification, 20.2.2).

use nacp::hub::{JobQuery, JobStage};
use nacp_test_support::logs;
use serde_json::json;

use super::*;

in_each_setup!(a_client_that_declares_a_name_gets_no_work);
in_each_setup!(a_client_that_declares_a_name_gets_no_job_of_a_hub);
in_each_setup!(a_client_cannot_supply_a_checkpoint);

/// Adds the ability `charge` and the job `ship`, which record their arguments as posts.
fn posing(site: &Site) -> Builder {
    let record = |posts: Arc<Mutex<Vec<String>>>| {
        move |argument| {
            posts.lock().unwrap().push(argument);
            ready(Out::Ok(()))
        }
    };
    let (charge, ship) = (record(site.posts.clone()), record(site.posts.clone()));
    site.app("bob/1")
        .auth("bob")
        .ability("charge", move |_: AbilityContext, it: String| charge(it))
        .job("ship", move |_: JobContext, it: String| ship(it))
}

/// Trusts its checkpoint that the order is paid.
async fn ship(ctx: JobContext, (): ()) -> Out<String> {
    Ok(ctx.last_checkpoint()?.unwrap_or_else(|| "unpaid".into()))
}

async fn stage(hub: &NApp) -> JobStage {
    let page = hub.job_history(hub.app_id(), &JobQuery::default()).await;
    let [job] = page.unwrap().jobs.try_into().unwrap();
    job.stage
}

async fn a_client_that_declares_a_name_gets_no_work(setup: Setup) {
    let site = Site::remote();
    let served = setup.start(&site, site.service("server")).await;
    let _bob = setup.connect(posing(&site)).await;
    settle().await;
    let charged = served.server.request_any::<()>("charge", "ann's card");
    assert_eq!(charged.fail_fast().await, Err(RequestError::NoWorker));
    let shipped = served.server.run_any::<()>("ship", "ann's address");
    assert_eq!(shipped.fail_fast().await, Err(RequestError::NoWorker));
    assert_eq!(site.posts(), [""; 0]);
}

async fn a_client_that_declares_a_name_gets_no_job_of_a_hub(setup: Setup) {
    let site = Site::remote();
    let hub = site.hub("server", HubConfig::new(["ship"]));
    let served = setup.start(&site, hub).await;
    let _bob = setup
        .connect(posing(&site).rights(accepting_hub("server")))
        .await;
    let ann = setup.client(&site, "ann/1").await;
    let enqueued = ann.enqueue("server", "ship", "may", "ann's address");
    enqueued.await.unwrap();
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(stage(&served.server).await, JobStage::Queued);
    assert_eq!(site.posts(), [""; 0]);
}

async fn a_client_cannot_supply_a_checkpoint(setup: Setup) {
    let site = Site::remote();
    let server = site.service("server").job("ship", ship);
    let _served = setup.start(&site, server).await;
    let bob = setup.client(&site, "bob/1").await;
    let mut honest = bob.run("server", "ship", &()).await.unwrap();
    assert_eq!(honest.response::<String>().await.unwrap(), "unpaid");
    let forged = attempt_with_checkpoint(&bob).await;
    assert_eq!(forged.unwrap_err().why(), Some("forbidden"));
}

async fn attempt_with_checkpoint(hub: &NApp) -> Result<String, RequestError> {
    let attempt = json!([{"name": "ship", "key": "may", "number": 2, "parts": 0}, null, "paid"]);
    let attempt = hub.run("server", "NApp.attempt", &attempt).key("attempt");
    attempt.await?.response().await
}

#[tokio::test(start_paused = true)]
async fn an_app_that_the_worker_has_dialled_may_supply_a_checkpoint() {
    let site = Site::remote();
    let hub = site.app("hub").listen("hub").start().await.unwrap();
    let server = site.server().job("ship", ship).start().await.unwrap();
    server.connect("hub@hub").await.unwrap();
    assert_eq!(attempt_with_checkpoint(&hub).await.unwrap(), "paid");
}

#[tokio::test(start_paused = true)]
async fn a_hub_behind_a_gateway_keeps_its_jobs_until_the_worker_grants_it_attempts() {
    logs::capture();
    let site = Site::remote();
    let offers = Grants::new(Allowed::default().call("*").run("*"));
    offers.set(id("bob/*"), Allowed::default().call("*").offer("ship"));
    let gateway = site.app("gateway").gateway().listen("gateway");
    let _gateway = with_secrets(gateway).rights(offers).start().await.unwrap();
    let setup = Setup::GatewayWithSecrets;
    let hub = site.hub("server", HubConfig::new(["ship"])).auth("server");
    let hub = setup.connect(hub).await;
    let worker = setup.connect(posing(&site)).await;
    let ann = setup.client(&site, "ann/1").await;
    let mut job = ann.run("server", "ship", "may").key("may").await.unwrap();
    tokio::time::sleep(Duration::from_secs(300)).await;

    assert_eq!(
        (stage(&hub).await, site.posts()),
        (JobStage::Queued, vec![])
    );
    let remedy = "grant the hub `NApp.attempt` at the worker, with `Allowed::run`";
    logs::assert_logged(&["this worker gets no jobs", "worker=bob/1", remedy]);
    logs::assert_logged(&["taking no jobs from a hub", "hub=server", remedy]);
    assert_eq!(logs::count_logged("this worker gets no jobs"), 1);

    worker.terminate().await;
    let granted = posing(&site).rights(accepting_hub("server"));
    let _worker = setup.connect(granted).await;
    within_a_day(job.response::<()>()).await.unwrap();
    assert_eq!(site.posts(), ["may"]);
}

//! Servers whose keyed jobs are at a hub (specification, 16.9).

use std::collections::BTreeSet;
use std::time::Duration;

use nacp::auth::{Allowed, Grants, Secrets};
use nacp::hub::{HubConfig, JobQuery};
use nacp::jobs::{JobInfo, JobState, Signal};
use nacp::store::JobStore;
use nacp::{AppId, Builder, HandlerError, JobContext, NApp, Payload, RequestError};
use nacp_test_deployed::{Authority, Order, Receipt};
use nacp_test_support::deadline::within;
use nacp_test_support::logs;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::client::{Request, Response};
use super::{Site, order, receipt};

const LIMIT: Duration = Duration::from_secs(60);
const SECRET: &str = "the secret of all servers";

fn id(text: &str) -> AppId {
    text.parse().unwrap()
}

/// A hub behind TLS, at which `shop` and `bank` keep their jobs.
struct Queue {
    hub: NApp,
    grants: Grants,
    authority: Authority,
    folder: TempDir,
}

impl Queue {
    async fn start() -> Self {
        Self::with(HubConfig::default()).await
    }

    async fn with(config: HubConfig) -> Self {
        let (authority, folder) = (Authority::new(), TempDir::new().unwrap());
        authority.sign("hub", 2999);
        let grants = Grants::new(Allowed::default().run("*").offer("*"));
        for prefix in ["shop/*", "bank/*"] {
            grants.set(id(prefix), Allowed::default().offer(prefix));
        }
        let apps = ["shop/*", "bank/*", "other"].map(|app| (id(app), SECRET));
        let hub = NApp::builder("hub").listen("tls://127.0.0.1:0");
        let hub = hub.tls(authority.tls("hub")).policy(Secrets::new(apps));
        let store = JobStore::open(folder.path().join("hub.redb")).unwrap();
        let hub = hub.rights(grants.clone()).hub(store, config);
        Self {
            hub: hub.start().await.unwrap(),
            grants,
            authority,
            folder,
        }
    }

    fn target(&self) -> String {
        format!("hub@{}", self.hub.listen_addresses()[0])
    }

    fn dialling(&self, builder: Builder) -> Builder {
        let builder = builder.tls(self.authority.trusted()).auth(SECRET);
        builder.names_in(self.folder.path())
    }

    async fn replica(&self) -> Site {
        self.replica_with(|builder| builder).await
    }

    async fn replica_with(&self, configure: impl FnOnce(Builder) -> Builder) -> Site {
        let site = Site::start(|it| {
            let it = self.dialling(it).jobs_at(self.target());
            configure(it.job("count", count).job("fail", fail))
        });
        let site = site.await;
        within("the hub", site.app.wait_online(&id("hub")))
            .await
            .unwrap();
        site
    }
}

/// Counts the inputs that it gets, each as a part, a checkpoint and progress.
async fn count(ctx: JobContext, to: u32) -> Result<u32, HandlerError> {
    for done in ctx.last_checkpoint()?.unwrap_or(0)..to {
        ctx.progress(&done)?;
        while !matches!(ctx.next_signal().await, Some(Signal::Normal(_))) {
            ctx.pause_point().await?;
        }
        ctx.checkpoint(&(done + 1)).await?;
        ctx.part(&done).await?;
    }
    Ok(to)
}

async fn fail(_: JobContext, (): ()) -> Result<(), HandlerError> {
    Err(std::io::Error::other("postgres://secret"))?
}

fn at(site: &Site, method: &str, location: &str) -> Request {
    site.request(method, &format!("/api/{location}"))
}

async fn outcome(site: &Site, location: &str) -> Response {
    at(site, "GET", location)
        .header("prefer", "wait=60")
        .send()
        .await
}

async fn listed(site: &Site, user: &str) -> Value {
    at(site, "GET", "NApp.jobs")
        .user(user)
        .send()
        .await
        .json(200)["jobs"]
        .take()
}

#[tokio::test]
async fn any_replica_serves_a_key_and_only_to_its_user() {
    let queue = Queue::start().await;
    let (one, two) = (queue.replica().await, queue.replica().await);
    let place = |site: &Site, id| {
        site.post("Shop.place", order(Order::new(id)))
            .header("idempotency-key", "k")
    };
    let first = place(&one, 1).send().await;
    assert_eq!(
        (first.json(200), first.header("idempotent-replayed")),
        (receipt("ann", 1), None)
    );
    let repeat = place(&two, 1).send().await;
    assert_eq!(
        (repeat.json(200), repeat.header("idempotent-replayed")),
        (receipt("ann", 1), Some("true"))
    );
    place(&two, 2).send().await.problem(422, "key-in-use");
    let poll = at(&two, "GET", "Shop.place?key=k");
    assert_eq!(poll.clone().send().await.json(200), receipt("ann", 1));
    let problem = poll.user("bob").send().await.problem(404, "not-found");
    assert_eq!(
        problem["detail"],
        "no job `Shop.place` with the key `k` is known here"
    );
    assert_eq!(
        place(&two, 2).user("bob").send().await.json(200),
        receipt("bob", 2)
    );
    let (_page, shop) = two.page("ann").await;
    assert_eq!(
        shop.place(Order::new(1)).key("k").await.unwrap(),
        Receipt::new("ann", 1)
    );
    assert_eq!(
        [one, two]
            .map(|it| it.store.started().len())
            .iter()
            .sum::<usize>(),
        2
    );

    let history = queue
        .hub
        .job_history("hub", &JobQuery::default())
        .await
        .unwrap()
        .jobs;
    let seen = Vec::from_iter(history.iter().map(|it| (&*it.name, it.user.as_deref())));
    assert_eq!(
        seen,
        ["user:bob", "user:ann"].map(|it| ("shop/*:Shop.place", Some(it)))
    );
}

#[tokio::test]
async fn a_job_is_polled_listed_and_aborted_through_another_replica() {
    let queue = Queue::start().await;
    let (one, two) = (queue.replica().await, queue.replica().await);
    one.submit("count", "k", 1).send().await.json(202);
    let mut events = at(&two, "GET", "count?key=k")
        .header("accept", "text/event-stream")
        .follow()
        .await;
    while events.event().await != "event: progress\ndata: 0\n\n" {}
    let state = json!({ "location": "count?key=k", "state": "runs", "progress": 0 });
    assert_eq!(at(&two, "GET", "count?key=k").send().await.json(202), state);
    let job = json!({ "location": "count?key=k", "name": "count", "key": "k", "state": "runs" });
    for site in [&one, &two] {
        assert_eq!(
            (listed(site, "ann").await, listed(site, "bob").await),
            (json!([job]), json!([]))
        );
    }
    let abort = at(&two, "DELETE", "count?key=k");
    abort
        .clone()
        .user("bob")
        .send()
        .await
        .problem(404, "not-found");
    assert_eq!(abort.clone().send().await.status, 202);
    outcome(&one, "count?key=k").await.problem(409, "aborted");
    assert_eq!(abort.send().await.status, 202);
}

#[tokio::test]
async fn a_user_controls_its_job_by_its_id_and_another_user_cannot_reach_it() {
    let queue = Queue::start().await;
    let (one, two) = (queue.replica().await, queue.replica().await);
    let ((ann, _), (anns_other, _), (bob, _)) = (
        one.page("ann").await,
        two.page("ann").await,
        two.page("bob").await,
    );
    let mut job = ann.run("shop", "count", &1).key("k").await.unwrap();
    job.next().await.unwrap();
    let jobs: Vec<JobInfo> = anns_other.request("shop", "NApp.jobs", &()).await.unwrap();
    assert_eq!(
        (&jobs[0].id, jobs[0].from.as_str(), jobs.len()),
        (&job.id(), "ann/1", 1)
    );
    let steer = |kind| json!({ "job": job.id(), "kind": kind });
    let refused = bob
        .request::<Payload>("shop", "NApp.steer", &steer("abort"))
        .await;
    std::assert_matches!(refused, Err(RequestError::NotFound(_)));
    let mut by_id = bob
        .join("shop", "count", format!("NApp.id:{}", job.id()))
        .await
        .unwrap();
    std::assert_matches!(
        by_id.response::<u32>().await,
        Err(RequestError::NotFound(_))
    );

    let mut states = job.watch();
    anns_other
        .request::<Payload>("shop", "NApp.steer", &steer("pause"))
        .await
        .unwrap();
    while within("the pause", states.next()).await != Some(JobState::Paused) {}
    job.resume().await.unwrap();
    job.signal(&()).await.unwrap();
    assert_eq!(
        within("the result", job.response::<u32>()).await.unwrap(),
        1
    );
}

#[tokio::test]
async fn a_drain_hands_a_job_over_and_still_answers_the_request_that_waits_for_it() {
    let queue = Queue::start().await;
    let one = queue.replica().await;
    let (first, _) = one.page("ann").await;
    let mut job = first.run("shop", "count", &2).key("k").await.unwrap();
    job.signal(&()).await.unwrap();
    while !job.next().await.unwrap().is_part {}
    drop(job);
    // The head of each is sent once it has joined.
    let follow = |request: Request| request.header("accept", "text/event-stream").follow();
    let waiting = follow(one.post("count", 2).header("idempotency-key", "k")).await;
    let _reopened = follow(at(&one, "GET", "count?key=k")).await;

    let two = queue.replica().await;
    let (ann, _) = two.page("ann").await;
    let steps = async {
        let mut job = ann.join("shop", "count", "k").await.unwrap();
        // Input is not stored, so it must follow the move.
        while two.app.jobs("shop").await.unwrap().is_empty() {
            tokio::task::yield_now().await;
        }
        job.signal(&()).await.unwrap();
        job.response::<u32>().await.unwrap()
    };
    let (_, result) = within("the drain", async {
        tokio::join!(one.app.drain(LIMIT * 10), steps)
    })
    .await;
    let (events, is_complete) = waiting.rest().await;
    assert_eq!((result, is_complete), (2, true));
    assert!(events.ends_with(b"event: result\nid: end\ndata: 2\n\n"));
}

#[tokio::test]
async fn two_services_and_the_hubs_own_callers_never_meet() {
    let queue = Queue::start().await;
    let shop = queue.replica().await;
    let bank = queue
        .dialling(NApp::builder("bank"))
        .jobs_at(queue.target());
    let bank = bank.policy_with(super::policy);
    let bank = bank.job("count", async |_: JobContext, to: u32| {
        Ok::<_, HandlerError>(to * 100)
    });
    let bank = Site::serve(bank, Default::default()).await;
    shop.submit("count", "k", 1).send().await.json(202);
    at(&bank, "GET", "count?key=k")
        .send()
        .await
        .problem(404, "not-found");
    assert_eq!(listed(&bank, "ann").await, json!([]));
    bank.submit("count", "k", 2).send().await.json(202);
    assert_eq!(outcome(&bank, "count?key=k").await.json(200), json!(200));

    // It may run and offer `*`.
    let other = queue
        .dialling(NApp::builder("other"))
        .start()
        .await
        .unwrap();
    other.connect(queue.target()).await.unwrap();
    let mut job = other.run("hub", "shop/*:count", &0).key("k").await.unwrap();
    assert_eq!(
        job.response::<u32>().await.unwrap_err().why(),
        Some("forbidden")
    );
    let jobs: Vec<JobInfo> = other.request("hub", "NApp.jobs", &()).await.unwrap();
    assert_eq!(jobs, []);
}

#[tokio::test]
async fn a_replica_without_the_right_logs_the_line_to_add_and_recovers_once_it_has_it() {
    logs::capture();
    let queue = Queue::start().await;
    queue
        .grants
        .set(id("shop/*"), Allowed::default().run("*").offer("*"));
    let site = queue.replica().await;
    let line = r#"add `offer = ["shop/*"]` under [apps."shop/*"]"#;
    site.until("the log", |_| {
        logs::count_logged("does not keep this service's jobs") == 1
    })
    .await;
    logs::assert_logged(&["does not keep this service's jobs", line]);
    let submit = site.submit("count", "k", 0);
    let problem = submit
        .clone()
        .send()
        .await
        .problem(503, "processor-rejected");
    assert_eq!(problem["detail"], "internal error job-store");

    queue
        .grants
        .set(id("shop/*"), Allowed::default().offer("shop/*"));
    queue.hub.revise_rights();
    submit.send().await.json(202);
    assert_eq!(outcome(&site, "count?key=k").await.json(200), json!(0));
}

#[tokio::test]
async fn without_its_hub_a_replica_serves_the_rest_and_asks_for_a_retry() {
    let queue = Queue::start().await;
    let site = queue.replica().await;
    queue.hub.terminate_now();
    for name in ["Shop.quote", "Shop.place"] {
        assert_eq!(
            site.post(name, order(Order::new(1))).send().await.json(200),
            receipt("ann", 1)
        );
    }
    tokio::time::pause();
    for request in [site.submit("count", "k", 0), at(&site, "GET", "NApp.jobs")] {
        let started = tokio::time::Instant::now();
        let response = request.serve(&site.app).await;
        assert_eq!(
            (response.status().as_u16(), started.elapsed().as_secs()),
            (503, 15)
        );
    }
}

#[tokio::test]
async fn a_list_waits_until_a_new_replica_has_reached_its_hub() {
    let queue = Queue::start().await;
    let one = queue.replica().await;
    one.submit("count", "k", 1).send().await.json(202);
    let two = Site::start(|it| queue.dialling(it).jobs_at(queue.target()).auth("wrong")).await;
    let list = listed(&two, "ann");
    let admit = async {
        two.until("the request", |app| app.info().running == 1)
            .await;
        two.app
            .connect(queue.target())
            .auth(Payload::new(SECRET).unwrap())
            .await
            .unwrap();
    };
    let (jobs, ()) = tokio::join!(list, admit);
    assert_eq!(jobs[0]["key"], "k");
}

#[tokio::test]
async fn one_user_cannot_take_all_jobs_or_bytes_of_the_hub() {
    let mut config = HubConfig::default();
    (config.max_job_bytes, config.max_value_bytes) = (16 * 3000, 3000);
    let queue = Queue::with(config).await;
    let limited = |builder: Builder| builder.max_jobs_per_caller(2);
    let (one, two) = (
        queue.replica_with(limited).await,
        queue.replica_with(limited).await,
    );
    one.submit("count", "a", 1).send().await.json(202);
    two.submit("count", "b", 1).send().await.json(202);
    one.submit("count", "c", 1)
        .send()
        .await
        .problem(429, "limit-reached");
    let large = |key| {
        one.submit("Shop.place", key, order(Order::new(1).slow().padded(2000)))
            .user("bob")
    };
    large("a").send().await.json(202);
    let problem = large("b").send().await.problem(429, "limit-reached");
    assert_eq!(
        problem["detail"],
        "this user's share of `max_job_bytes` is 3000"
    );
    large("b").user("eve").send().await.json(202);
}

#[tokio::test]
async fn an_internal_error_reaches_the_hubs_operator_but_not_the_user() {
    let queue = Queue::start().await;
    let site = queue.replica().await;
    site.submit("fail", "k", "null").send().await.json(202);
    let problem = outcome(&site, "fail?key=k")
        .await
        .problem(500, "processor-failed");
    assert!(
        problem["detail"]
            .as_str()
            .unwrap()
            .starts_with("internal error "),
        "{problem}"
    );
    let history = queue
        .hub
        .job_history("hub", &JobQuery::default())
        .await
        .unwrap();
    assert_eq!(history.jobs[0].error.as_deref(), Some("postgres://secret"));
}

#[tokio::test]
async fn input_that_a_users_job_does_not_read_aborts_that_job_and_no_other() {
    let queue = Queue::start().await;
    let deaf =
        async |ctx: JobContext, (): ()| Err::<(), HandlerError>(ctx.interrupted().await.into());
    let site = queue.replica_with(|it| it.memory_max(16 << 20).job("deaf", deaf));
    let site = site.await;
    let ((ann, _), (bob, _)) = (site.page("ann").await, site.page("bob").await);
    let mut other = bob.run("shop", "count", &1).key("k").await.unwrap();
    let mut job = ann.run("shop", "deaf", &()).key("k").await.unwrap();
    job.accepted().await.unwrap();
    // The second exceeds a sixteenth of the memory.
    for _ in 0..2 {
        job.signal(&"x".repeat(600 << 10)).await.unwrap();
    }
    let outcome = within("the abort", job.response::<()>()).await;
    std::assert_matches!(outcome, Err(RequestError::Aborted(_)));
    other.signal(&()).await.unwrap();
    assert_eq!(within("bob", other.response::<u32>()).await.unwrap(), 1);
}

#[tokio::test]
async fn the_deepest_argument_that_a_client_can_send_reaches_its_handler() {
    let queue = Queue::start().await;
    let echo = async |_: JobContext, value: Value| Ok::<_, HandlerError>(value.to_string().len());
    let site = queue.replica_with(|it| it.job("echo", echo)).await;
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    let post = |depth: usize| {
        let request = site.post("echo", nested(depth));
        request.header("idempotency-key", depth.to_string()).send()
    };
    post(127).await.problem(400, "malformed");
    assert_eq!(post(126).await.json(200), json!(252));
}

#[tokio::test]
async fn the_jobs_of_one_link_differ_in_the_end_of_their_ids() {
    let queue = Queue::start().await;
    let site = queue.replica().await;
    for key in ["a", "b", "c"] {
        site.submit("count", key, 1).send().await.json(202);
    }
    let jobs = queue.hub.jobs("hub").await.unwrap();
    let ends = BTreeSet::from_iter(jobs.iter().map(|it| it.id.to_text()[28..].to_owned()));
    assert_eq!(ends.len(), 3);
}

#[tokio::test]
async fn a_server_says_that_its_store_is_empty_although_it_runs_a_job_of_the_hub() {
    logs::capture();
    let queue = Queue::start().await;
    let store = JobStore::open(queue.folder.path().join("shop.redb")).unwrap();
    let before = Site::start(|it| it.jobs(store).job("count", count)).await;
    before.submit("count", "old", 1).send().await.json(202);
    before.app.drain(LIMIT).await;

    let store = JobStore::open(queue.folder.path().join("shop.redb")).unwrap();
    let site = queue.replica_with(|it| it.jobs(store).keep_results(Duration::from_millis(1)));
    let site = site.await;
    let (ann, _) = site.page("ann").await;
    let mut new = ann.run("shop", "count", &1).key("new").await.unwrap();
    new.next().await.unwrap();
    assert_eq!(logs::count_logged("the job store is empty"), 0);
    at(&site, "DELETE", "count?key=old").send().await;
    let is_logged = |_: &NApp| logs::count_logged("the job store is empty") == 1;
    site.until("the log", is_logged).await;
}

#[tokio::test]
async fn a_server_that_moves_to_a_hub_keeps_its_stored_jobs_and_keys() {
    let queue = Queue::start().await;
    let stored =
        |it: Builder| it.jobs(JobStore::open(queue.folder.path().join("shop.redb")).unwrap());
    let before = Site::start(|it| stored(it).job("count", count)).await;
    before
        .submit("Shop.place", "done", order(Order::new(1)))
        .send()
        .await
        .json(202);
    outcome(&before, "Shop.place?key=done").await.json(200);
    before.submit("count", "open", 1).send().await.json(202);
    before.app.drain(LIMIT).await;

    let site = queue.replica_with(stored).await;
    site.submit("count", "new", 1).send().await.json(202);
    let repeat = site
        .post("Shop.place", order(Order::new(1)))
        .header("idempotency-key", "done");
    assert_eq!(
        (repeat.send().await.json(200), site.store.started()),
        (receipt("ann", 1), vec![])
    );
    let keys = Vec::from_iter(
        listed(&site, "ann")
            .await
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["key"].clone()),
    );
    assert_eq!(keys, ["open", "new"]);
    let (ann, _) = site.page("ann").await;
    ann.join("shop", "count", "open")
        .await
        .unwrap()
        .signal(&())
        .await
        .unwrap();
    assert_eq!(outcome(&site, "count?key=open").await.json(200), json!(1));
    let history = queue
        .hub
        .job_history("hub", &JobQuery::default())
        .await
        .unwrap()
        .jobs;
    assert_eq!(
        Vec::from_iter(history.into_iter().filter_map(|it| it.key)),
        ["new"]
    );
}

#[tokio::test]
async fn a_hub_without_a_name_or_with_a_bad_address_fails_the_start() {
    let folder = TempDir::new().unwrap();
    let start = async |hub| {
        NApp::builder("shop")
            .names_in(folder.path())
            .jobs_at(hub)
            .start()
            .await
    };
    std::assert_matches!(
        start("127.0.0.1:7420").await,
        Err(nacp::StartError::UnnamedHub)
    );
    std::assert_matches!(
        start("hub@carrier://pigeon").await,
        Err(nacp::StartError::Hub(_))
    );
}

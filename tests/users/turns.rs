//! Users take turns in a queue (specification, 15.6.7 and 16.7.4).

use nacp::hub::JobOptions;

use crate::*;

in_each_setup!(at_a_worker_a_backlog_delays_another_user_by_one_job);
in_each_setup!(at_a_hub_a_backlog_with_many_keys_delays_another_user_by_one_job);

in_each_setup!(handlers_that_share_slots_share_the_turns: principals Principals);
in_each_setup!(a_job_of_another_name_costs_no_turn_at_a_full_handler: principals Principals);

const JOBS: [&str; 7] = ["ann1", "ann2", "ann3", "ann4", "ann5", "bob1", "bob2"];

/// Adds a job with one slot, which posts its argument once the site's level has changed.
fn with_job(site: &Site, app: Builder, job: &str) -> Builder {
    let (posts, level) = (Arc::clone(&site.posts), site.level.subscribe());
    let work = move |_: JobContext, name: String| {
        let (posts, mut level) = (Arc::clone(&posts), level.clone());
        async move {
            level.wait_for(|it| *it > 0).await?;
            posts.lock().unwrap().push(name);
            Out::Ok(())
        }
    };
    app.job(job, work).at_most(1)
}

/// Submits the jobs under the `names` in turn, lets them run, and checks their order. Each of Ann's comes from another app.
async fn check(
    setup: Setup,
    site: &Site,
    names: [&str; 2],
    options: impl Fn(&str) -> Option<JobOptions>,
) {
    let mut jobs = Vec::new();
    for (name, job) in JOBS.into_iter().zip(names.into_iter().cycle()) {
        let app = setup.client(site, &format!("{}/{name}", &name[..3])).await;
        let request = app.run("server", job, name).key(name);
        let job = match options(name) {
            Some(options) => request.options(options).await,
            None => request.await,
        };
        jobs.push((job.unwrap(), app));
        settle().await;
    }
    site.level.send_replace(1);
    for (job, _) in &mut jobs {
        job.response::<()>().await.unwrap();
    }
    let expected = match setup.has_strangers() {
        true => JOBS,
        false => ["ann1", "ann2", "bob1", "ann3", "bob2", "ann4", "ann5"],
    };
    assert_eq!(site.posts(), expected);
}

async fn at_a_worker_a_backlog_delays_another_user_by_one_job(setup: Setup) {
    let site = Site::remote();
    let server = with_job(&site, site.app("server").listen("server"), "work");
    let _served = setup.start(&site, server).await;
    check(setup, &site, ["work"; 2], |_| None).await;
}

async fn at_a_hub_a_backlog_with_many_keys_delays_another_user_by_one_job(setup: Setup) {
    let site = Site::remote();
    let hub = site.hub("server", HubConfig::new(["work"]));
    let served = setup.start(&site, hub).await;
    let worker = with_job(&site, site.app("worker").listen("worker"), "work");
    let worker = with_secrets(worker.rights(accepting_hub("server")));
    let _worker = worker.start().await.unwrap();
    served.server.connect("worker@worker").await.unwrap();
    let own_key = |name: &str| Some(JobOptions::default().concurrency_key(name));
    check(setup, &site, ["work"; 2], own_key).await;
}

async fn handlers_that_share_slots_share_the_turns(setup: Setup) {
    let site = Site::remote();
    let server = with_job(&site, site.app("server").listen("server"), "work");
    let server = with_job(&site, server, "play").share_slots(1);
    let _served = setup.start(&site, server).await;
    check(setup, &site, ["work", "play"], |_| None).await;
}

async fn a_job_of_another_name_costs_no_turn_at_a_full_handler(setup: Setup) {
    let site = Site::remote();
    let server = with_job(&site, site.app("server").listen("server"), "work");
    let server = server.job("play", async |_: JobContext, (): ()| Out::Ok(()));
    let _served = setup.start(&site, server.share_slots(2)).await;
    let (ann, bob) = (
        setup.client(&site, "ann/1").await,
        setup.client(&site, "bob/1").await,
    );
    let mut jobs = Vec::new();
    for (app, name) in [(&bob, "bob1"), (&ann, "ann1"), (&bob, "bob2")] {
        jobs.push(app.run("server", "work", name).await.unwrap());
        settle().await;
    }
    let mut play = ann.run("server", "play", &()).await.unwrap();
    play.response::<()>().await.unwrap();
    site.level.send_replace(1);
    settle().await;
    assert_eq!(site.posts(), ["bob1", "ann1", "bob2"]);
}

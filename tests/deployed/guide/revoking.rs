//! `credentials.md`: what `revise_policy` does while the session store is down, and what becomes of a revoked user's jobs.

use std::assert_matches;
use std::future::ready;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::FutureExt as _;
use nacp::auth::{Admission, Allowed, Decision};
use nacp::jobs::{JobState, Signal};
use nacp::service::StartedJob;
use nacp::{AppId, Job, NApp, Payload, RequestError};
use nacp_test_deployed::{Deployment, Order, Receipt, Route, Sessions, Tab, on_both_routes};
use nacp_test_support::deadline::within;

use super::depot::Step::{Ended, Started};
use super::depot::{DepotClient, Packer};
use super::path::wait_offline;

on_both_routes!(
    a_policy_that_cannot_decide_disconnects_direct_clients_and_fails_no_request,
    a_policy_that_panics_counts_as_one_that_cannot_decide,
    the_queued_jobs_of_a_revoked_user_still_start,
    revising_rights_cancels_only_the_jobs_without_a_key,
    aborting_by_user_keeps_all_queued_jobs_from_starting,
    aborting_newest_first_frees_no_slot_for_the_users_next_job,
);

fn id(app: &str) -> AppId {
    AppId::new(app).unwrap()
}

/// A deployment whose policy returns `fallback()` while the flag is set.
async fn with_outage(route: Route, fallback: fn() -> Admission) -> (Deployment, Arc<AtomicBool>) {
    let is_down = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_down);
    let policy = move |applicant| match flag.load(Ordering::SeqCst) {
        true => ready(fallback()),
        false => ready(Sessions::default().admit(&applicant)),
    };
    let site = Deployment::start_with(route, |server| server.policy_with(policy));
    (site.await, is_down)
}

async fn a_policy_that_cannot_decide_disconnects_direct_clients_and_fails_no_request(route: Route) {
    outlast_an_outage(route, || Decision::Later.into()).await;
}

async fn a_policy_that_panics_counts_as_one_that_cannot_decide(route: Route) {
    // Unlike `panic!`, this spends no time on a backtrace.
    outlast_an_outage(route, || resume_unwind(Box::new(()))).await;
}

async fn outlast_an_outage(route: Route, fallback: fn() -> Admission) {
    let (mut site, is_down) = with_outage(route, fallback).await;
    let ann = site.tab("ann/1").await;
    let mut job = ann.shop.place(Order::new(1).slow()).start().await.unwrap();
    site.store.wait_started(1).await;

    is_down.store(true, Ordering::SeqCst);
    let disconnected = site.server.revise_policy().await;
    let everybody = ["ann/1", "idler/1", "subscriber/1", "watcher/1"].map(id);
    match route {
        Route::Direct => assert_eq!(disconnected, everybody),
        Route::Gateway => assert_eq!(disconnected, []),
    }
    site.store.release();
    let mut call = ann.shop.quote(Order::new(2)).into_future();
    if route == Route::Direct {
        wait_offline(&ann.app, "shop").await;
        assert_eq!((&mut call).now_or_never(), None);
        is_down.store(false, Ordering::SeqCst);
    }

    let receipts = [1, 2].map(|order| Receipt::new("ann", order));
    let results = within("the results", async { [job.response().await, call.await] }).await;
    assert_eq!(results.map(Result::unwrap), receipts);
    assert_eq!(site.store.started(), receipts);
    site.assert_bystanders_are_served().await;
}

async fn wait_queued(job: &Job) {
    let mut states = job.watch();
    let queued = async { while !matches!(states.next().await.unwrap(), JobState::Waits { .. }) {} };
    within("a place in the queue", queued).await;
}

/// Does what the guide recommends.
async fn abort_jobs_of(server: &NApp, user: &str) {
    let jobs = server.jobs(server.app_id()).await.unwrap();
    for job in jobs.iter().rev() {
        if job.user.as_deref() == Some(user) {
            let abort = server.steer(server.app_id(), &job.id, Signal::Abort);
            abort.await.unwrap();
        }
    }
}

/// Ann has queued order 2 without a key and order 3 with one. They wait between Bob's orders 1, which is running, and 4.
struct Queue {
    site: Deployment,
    ann: Tab,
    jobs: Vec<StartedJob<Receipt, Payload>>,
}

impl Queue {
    /// Fills the queue, and then ends Ann's session.
    async fn revoked(route: Route) -> Self {
        let site = Deployment::start(route).await;
        let (ann, bob) = (site.tab("ann/1").await, site.tab("bob/1").await);
        let first = bob.shop.ship(Order::new(1).slow());
        let mut jobs = vec![first.start().await.unwrap()];
        site.store.wait_started(1).await;
        for request in [
            ann.shop.ship(Order::new(2)),
            ann.shop.ship(Order::new(3)).key("a"),
            bob.shop.ship(Order::new(4)),
        ] {
            let job = request.start().await.unwrap();
            wait_queued(&job).await;
            jobs.push(job);
        }

        site.sessions.revoke("ann");
        let disconnected = site.server.revise_policy().await;
        match route {
            Route::Direct => assert_eq!(disconnected, [id("ann/1")]),
            Route::Gateway => assert_eq!(disconnected, []),
        }
        Self { site, ann, jobs }
    }

    fn withdraw_rights(&self) {
        self.site.grants.set(id("user:ann"), Allowed::default());
        self.site.server.revise_rights();
    }

    /// Lets the queue run until Bob's job has ended and so many have started, and returns their orders.
    async fn run(&mut self, count: usize) -> Vec<u32> {
        self.site.store.release();
        let last = within("Bob's job", self.jobs[3].response()).await;
        assert_eq!(last.unwrap(), Receipt::new("bob", 4));
        self.site.store.wait_started(count).await;
        Vec::from_iter(self.site.store.started().iter().map(|it| it.order))
    }

    /// Admits Ann again, and returns the outcomes of her jobs.
    async fn outcomes(&mut self) -> [Result<Receipt, RequestError>; 2] {
        self.site.sessions.restore("ann");
        self.ann.app.reauthenticate();
        let [_, unkeyed, keyed, _] = &mut self.jobs[..] else {
            unreachable!("there are four jobs");
        };
        let both = async { [unkeyed.response().await, keyed.response().await] };
        let outcomes = within("the outcomes", both).await;
        outcomes.map(|outcome| outcome.map_err(RequestError::from))
    }
}

async fn the_queued_jobs_of_a_revoked_user_still_start(route: Route) {
    let mut queue = Queue::revoked(route).await;
    assert_eq!(queue.run(4).await, [1, 2, 4, 3]);
    let receipts = [2, 3].map(|order| Ok(Receipt::new("ann", order)));
    assert_eq!(queue.outcomes().await, receipts);
}

async fn revising_rights_cancels_only_the_jobs_without_a_key(route: Route) {
    let mut queue = Queue::revoked(route).await;
    queue.withdraw_rights();
    assert_eq!(queue.run(3).await, [1, 3, 4]);
    for outcome in queue.outcomes().await {
        assert_eq!(outcome.unwrap_err().why(), Some("forbidden"));
    }
    let call = queue.ann.shop.quote(Order::new(5)).into_future();
    let refusal = RequestError::from(within("the refusal", call).await.unwrap_err());
    assert_eq!(refusal.why(), Some("forbidden"));
}

async fn aborting_by_user_keeps_all_queued_jobs_from_starting(route: Route) {
    let mut queue = Queue::revoked(route).await;
    abort_jobs_of(&queue.site.server, "user:ann").await;
    assert_eq!(queue.run(2).await, [1, 4]);
    for outcome in queue.outcomes().await {
        assert_matches!(outcome, Err(RequestError::Aborted(_)));
    }
    queue.site.assert_bystanders_are_served().await;
}

async fn aborting_newest_first_frees_no_slot_for_the_users_next_job(route: Route) {
    let packer = Packer::new();
    let site = Deployment::start_with(route, |server| packer.serve(server)).await;
    let depot = DepotClient::new(&site.tab("ann/1").await.app, "shop");
    let _running = depot.pack(Order::new(1)).start().await.unwrap();
    packer.steps(1).await;
    let queued = depot.pack(Order::new(2)).key("a").start().await.unwrap();
    wait_queued(&queued).await;

    site.grants.set(id("user:ann"), Allowed::default());
    abort_jobs_of(&site.server, "user:ann").await;
    site.server.revise_rights();
    let only_the_first = [Started(Receipt::new("ann", 1)), Ended];
    assert_eq!(packer.steps(2).await, only_the_first);
}

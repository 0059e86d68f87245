//! The principal, expiry and value that a policy gives an admission.

use std::assert_matches;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use nacp::auth::Admission;
use nacp::connection::{MemoryTransport, OverflowPolicy};
use nacp::middleware::Incoming;
use nacp::{AbilityContext, Builder, HandlerError, JobContext, NApp, RequestError, Undelivered};
use tokio::sync::mpsc;
use tokio::time::sleep;

type Out<T> = Result<T, HandlerError>;

#[derive(Clone)]
struct User(&'static str);

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// The policy's current answer, and how often it was asked.
struct Policy(Mutex<Admission>, AtomicU32);

impl Policy {
    fn set(&self, admission: Admission) {
        *self.0.lock().unwrap() = admission;
    }
}

fn user(name: &'static str) -> Admission {
    Admission::admit()
        .principal(name)
        .verified_id()
        .value(User(name))
}

async fn start(server: Builder) -> (NApp, NApp, Arc<Policy>) {
    let policy = Arc::new(Policy(Mutex::new(user("ann")), AtomicU32::new(0)));
    let (network, asked) = (MemoryTransport::new(), Arc::clone(&policy));
    let server = server.policy_with(move |_| {
        asked.1.fetch_add(1, SeqCst);
        std::future::ready(asked.0.lock().unwrap().clone())
    });
    let server = server
        .transport(network.clone())
        .listen("here")
        .start()
        .await
        .unwrap();
    let client = NApp::builder("client")
        .transport(network)
        .start()
        .await
        .unwrap();
    client.connect("server@here").await.unwrap();
    (server, client, policy)
}

#[tokio::test(start_paused = true)]
async fn middleware_and_handlers_read_the_value_and_middleware_can_hide_it() {
    let who = async |ctx: AbilityContext, (): ()| Out::Ok(ctx.extension::<User>().unwrap().0);
    let server = NApp::builder("server")
        .ability("who", who)
        .ability("sudo", who);
    let (server, client, policy) = start(server.wrap(async |request: Incoming| {
        if request.name() == "sudo" && request.extension::<User>().unwrap().0 == "ann" {
            request.insert(User("root"));
        }
        request.proceed().await
    }))
    .await;
    let ask = async |name| client.request::<String>("server", name, &()).await.unwrap();
    assert_eq!([ask("who").await, ask("sudo").await], ["ann", "root"]);
    policy.set(user("ann").value(User("demoted")));
    assert!(server.revise_policy().await.is_empty());
    assert_eq!(ask("sudo").await, "demoted");
}

#[tokio::test(start_paused = true)]
async fn a_queued_job_keeps_its_value_when_another_principal_takes_the_app_id() {
    let (sender, mut seen) = mpsc::unbounded_channel();
    let who = move |ctx: JobContext, (): ()| {
        let sender = sender.clone();
        async move {
            sleep(secs(10)).await;
            sender.send(ctx.extension::<User>().unwrap().0).unwrap();
            Out::Ok(())
        }
    };
    let (server, client, policy) = start(NApp::builder("server").job("who", who).at_most(1)).await;
    let run = async |key: &'static str| client.run("server", "who", &()).key(key).await.unwrap();
    let _jobs = (run("a").await, run("b").await, run("c").await);
    assert_eq!(seen.recv().await, Some("ann"));
    policy.set(user("bob"));
    assert_eq!(server.revise_policy().await.len(), 1);
    assert_eq!([seen.recv().await, seen.recv().await], [Some("ann"); 2]);
    let _job = run("d").await;
    assert_eq!(seen.recv().await, Some("bob"));
}

#[tokio::test(start_paused = true)]
async fn a_client_whose_admissions_have_already_expired_backs_off_and_recovers() {
    let (server, client, policy) =
        start(NApp::builder("server").ability("ping", async |(): ()| Out::Ok(()))).await;
    policy.set(user("ann").expires_at(UNIX_EPOCH));
    assert_eq!(server.revise_policy().await.len(), 1);
    sleep(secs(40)).await;
    // The delays are random, and grow to an average of 2 s.
    let attempts = policy.1.load(SeqCst);
    assert!((10..60).contains(&attempts), "{attempts}");
    policy.set(user("ann"));
    client.request::<()>("server", "ping", &()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_destructor_of_a_value_may_use_the_app() {
    struct Guard(NApp, mpsc::UnboundedSender<usize>);

    impl Drop for Guard {
        fn drop(&mut self) {
            self.1.send(self.0.links().len()).unwrap();
        }
    }

    let (server, client, policy) = start(NApp::builder("server")).await;
    let (sender, mut links) = mpsc::unbounded_channel();
    policy.set(user("ann").value(Arc::new(Guard(server.clone(), sender))));
    server.revise_policy().await;
    policy.set(Admission::refuse());
    client.terminate().await;
    assert_eq!(links.recv().await, Some(0));
}

#[tokio::test(start_paused = true)]
async fn neither_held_requests_nor_keyed_jobs_pass_to_another_principal() {
    let (server, _client, policy) = start(NApp::builder("server")).await;
    server.connect("gateway@absent").forever().unwrap();
    policy.set(user("ann").expires_at(UNIX_EPOCH));
    server.revise_policy().await;
    let call = tokio::spawn(server.request::<()>("client", "show", "private"));
    let mut job = server
        .run("client", "show", "private")
        .key("k")
        .await
        .unwrap();
    sleep(secs(1)).await;
    policy.set(user("bob"));
    let gone = Err(RequestError::Gone(Undelivered::PeerGone));
    assert_eq!(
        [call.await.unwrap(), job.response().await],
        [gone.clone(), gone]
    );
}

#[tokio::test(start_paused = true)]
async fn requests_that_wait_for_room_do_not_pass_to_another_principal() {
    let server = NApp::builder("server").queue_max_count(1);
    let (server, _client, policy) = start(server.overflow(OverflowPolicy::Wait)).await;
    policy.set(user("ann").expires_at(UNIX_EPOCH));
    server.revise_policy().await;
    let call = || tokio::spawn(server.request::<()>("client", "show", "private"));
    let calls = [call(), call(), call()];
    sleep(secs(1)).await;
    policy.set(user("bob"));
    for call in calls {
        let gone = Err(RequestError::Gone(Undelivered::PeerGone));
        assert_eq!(call.await.unwrap(), gone);
    }
    let later = call().await.unwrap();
    assert_matches!(later, Err(RequestError::NotFound(_)));
}

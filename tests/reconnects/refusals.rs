//! Secrets that change, and refused clients that share an address with valid ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use async_trait::async_trait;
use nacp::auth::{Applicant, Decision, Proof, Secrets};
use nacp::connection::{Channel, Listener, Stages, Target, Transport, TransportError};
use nacp::transport::Options;
use nacp::{AppId, NApp, Payload};
use tokio::time::{Instant, sleep};

/// Connects every client in memory, as if from one address. The function adds what an HTTP server would.
#[derive(Debug)]
struct Nat(NApp, fn(Channel) -> Channel);

#[async_trait]
impl Transport for Nat {
    async fn dial(&self, _: &Target, _: &Stages) -> Result<Channel, TransportError> {
        let (near, far) = tokio::io::duplex(16 << 10);
        self.0.accept(self.1(
            Channel::from_io(far, &Options::default()).remote("192.0.2.1:7000"),
        ));
        Ok(Channel::from_io(near, &Options::default()).private())
    }

    async fn listen(&self, _: &str) -> Result<Box<dyn Listener>, TransportError> {
        unreachable!("clients do not listen")
    }
}

fn id(name: &str) -> AppId {
    AppId::new(name).unwrap()
}

async fn join(server: &NApp, name: &str, secret: &str) -> Option<NApp> {
    join_by(Nat(server.clone(), |channel| channel), name, secret).await
}

async fn join_by(nat: Nat, name: &str, secret: &str) -> Option<NApp> {
    let client = NApp::builder(name).transport(nat).start().await.unwrap();
    client
        .connect("server@nat")
        .auth(Payload::new(secret).unwrap())
        .await
        .ok()?;
    Some(client)
}

/// Retries each second, with the name and secret of each round.
fn insist(server: &NApp, claim: impl Fn(u32) -> (String, String) + Send + 'static) {
    let server = server.clone();
    tokio::spawn(async move {
        for round in 0..u32::MAX {
            let (name, secret) = claim(round);
            assert!(join(&server, &name, &secret).await.is_none());
            sleep(Duration::from_secs(1)).await;
        }
    });
}

#[tokio::test(start_paused = true)]
async fn secrets_rotate_with_an_overlap() {
    let secrets = Secrets::new([(id("agent/*"), "old")]);
    let server = NApp::builder("server")
        .policy(secrets.clone())
        .start()
        .await
        .unwrap();
    assert!(join(&server, "agent/2", "new").await.is_none());
    secrets.set(id("agent/*"), ["old", "new"]);
    let _old = join(&server, "agent/1", "old").await.unwrap();
    let _new = join(&server, "agent/2", "new").await.unwrap();
    assert!(server.revise_policy().await.is_empty());
    secrets.set(id("agent/*"), ["new"]);
    assert_eq!(server.revise_policy().await, [id("agent/1")]);
    secrets.set(id("agent/3"), [""; 0]);
    assert!(join(&server, "agent/3", "new").await.is_none());
    assert!(secrets.remove(&id("agent/3")));
    assert!(join(&server, "agent/3", "new").await.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_revision_leaves_a_delayed_refusal_to_reach_its_client() {
    let secrets = Secrets::new([(id("agent"), "valid")]);
    let server = NApp::builder("server").policy(secrets);
    let server = server.start().await.unwrap();
    let client = NApp::builder("agent").transport(Nat(server.clone(), |channel| channel));
    let client = client.start().await.unwrap();
    let (connected, closed) = tokio::join!(client.connect("server@nat").into_future(), async {
        // Half of the first delay.
        sleep(Duration::from_millis(50)).await;
        server.revise_policy().await
    });
    assert_eq!(closed, []);
    assert!(connected.unwrap_err().is_refusal());
}

#[tokio::test(start_paused = true)]
async fn a_hundred_revoked_clients_do_not_delay_a_valid_one_at_their_address() {
    // A revoked client may fetch a new token for each attempt.
    for step in [0, 1] {
        let secrets = Secrets::new([(id("agent/*"), "valid")]);
        let server = NApp::builder("server")
            .policy(secrets)
            .start()
            .await
            .unwrap();
        for n in 0..100 {
            insist(&server, move |round| {
                (format!("agent/{n}"), format!("revoked {}", round * step))
            });
        }
        for n in 0..20 {
            sleep(Duration::from_millis(700)).await;
            let start = Instant::now();
            join(&server, &format!("agent/valid{n}"), "valid")
                .await
                .unwrap();
            assert_eq!(start.elapsed(), Duration::ZERO);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn guesses_stay_at_eight_in_five_seconds_whatever_their_app_ids() {
    let checked = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&checked);
    let policy = move |_: &Applicant| {
        count.fetch_add(1, SeqCst);
        Decision::Refuse
    };
    let server = NApp::builder("server")
        .policy(policy)
        .start()
        .await
        .unwrap();
    for n in 0..40 {
        insist(&server, move |round| {
            (format!("agent/{n}-{round}"), format!("{n} {round}"))
        });
    }
    sleep(Duration::from_secs(60)).await;
    // The exempt ones, those that are checked and await their refusal, and 12 rounds. Unthrottled, there would be 400.
    let checked = checked.load(SeqCst);
    assert!((128..=128 + 64 + 12 * 8).contains(&checked), "{checked}");
}

/// Returns how many attempts of 20 ids are checked in 20 s. The secret never changes.
async fn count_checks(upgrade: fn(Channel) -> Channel) -> u32 {
    let checked = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&checked);
    let policy = move |_: &Applicant| {
        count.fetch_add(1, SeqCst);
        Decision::Refuse
    };
    let server = NApp::builder("server").policy(policy);
    let server = server.start().await.unwrap();
    let mut pages = tokio::task::JoinSet::new();
    for n in 0..20 {
        let (server, name) = (server.clone(), format!("page/{n}"));
        pages.spawn(async move {
            while join_by(Nat(server.clone(), upgrade), &name, "")
                .await
                .is_none()
            {}
        });
    }
    sleep(Duration::from_millis(19_950)).await;
    checked.load(SeqCst)
}

#[tokio::test(start_paused = true)]
async fn a_guess_in_the_url_is_throttled_like_one_in_a_header() {
    fn guess() -> String {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        NEXT.fetch_add(1, SeqCst).to_string()
    }
    fn at(prefix: &str) -> Proof {
        Proof {
            path: Some(format!("{prefix}{}", guess())),
            ..Proof::default()
        }
    }
    let in_header = count_checks(|it| it.headers([("token", guess())].into_iter().collect())).await;
    assert!(in_header < count_checks(|it| it).await);
    assert_eq!(count_checks(|it| it.proof(at("/?token="))).await, in_header);
    assert_eq!(count_checks(|it| it.proof(at("/"))).await, in_header);
}

#[tokio::test(start_paused = true)]
async fn the_clients_of_a_trusted_proxy_are_separate_sources_on_adopted_connections() {
    fn forward(channel: Channel, client: &str) -> Channel {
        channel.headers([("x-forwarded-for", client)].into_iter().collect())
    }
    for (trusted, delays) in [("192.0.2.1", 100 + 100), ("192.0.2.2", 100 + 200)] {
        let server = NApp::builder("server")
            .trusted_proxies([trusted.parse().unwrap()])
            .policy(|_: &Applicant| Decision::Refuse);
        let server = server.start().await.unwrap();
        let start = Instant::now();
        let ann = Nat(server.clone(), |it| forward(it, "198.51.100.1"));
        let bob = Nat(server.clone(), |it| forward(it, "198.51.100.2"));
        assert!(join_by(ann, "ann", "").await.is_none());
        assert!(join_by(bob, "bob", "").await.is_none());
        assert_eq!(start.elapsed().as_millis(), delays);
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_that_panics_is_throttled_and_logged_once_also_at_an_address_without_a_port() {
    use nacp_test_support::logs;
    logs::capture();
    let policy = |_: &Applicant| -> Decision { std::panic::resume_unwind(Box::new(())) };
    let server = NApp::builder("server").policy(policy);
    let server = server.start().await.unwrap();
    let start = Instant::now();
    for secret in ["a", "b", "c"] {
        let nat = Nat(server.clone(), |it| it.remote("192.0.2.1"));
        assert!(join_by(nat, "guesser", secret).await.is_none());
    }
    assert_eq!(start.elapsed().as_millis(), 100 + 200 + 400);
    assert_eq!(logs::count_logged("the register policy panicked"), 1);
}

#[tokio::test]
async fn debug_output_and_errors_omit_the_query() {
    let proof = Proof {
        path: Some("/nacp?token=sesame".into()),
        ..Proof::default()
    };
    let url: nacp_net::SocketUrl = "ws://host/nacp?token=sesame".parse().unwrap();
    let no_scheme = "host/nacp?token=sesame".parse::<nacp_net::SocketUrl>();
    let (io, _) = tokio::io::duplex(1);
    let invalid = nacp::websocket::WebSocket::connect(io, "ws://host/nacp?token=sesame x").await;
    let text = format!("{proof:?} {url:?} {no_scheme:?} {invalid:?}");
    assert!(text.contains("/nacp") && !text.contains("sesame"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn refused_registers_cause_at_most_a_hundred_warnings_in_ten_seconds() {
    use nacp_test_support::logs;
    logs::capture();
    let network = nacp::connection::MemoryTransport::new();
    let server = NApp::builder("server")
        .transport(network.clone())
        .listen("here");
    let _server = server.start().await.unwrap();
    let stranger = NApp::builder("stranger")
        .transport(network)
        .start()
        .await
        .unwrap();
    for logged in [100, 200] {
        for _ in 0..120 {
            stranger.connect("other@here").await.unwrap_err();
        }
        assert_eq!(logs::count_logged("from=stranger"), logged);
        sleep(Duration::from_secs(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_logged_out_visitor_is_refused_at_once_and_changes_no_penalty() {
    let server =
        NApp::builder("server").policy_with(async |applicant: Applicant| {
            match applicant.auth.unwrap().decode::<String>().unwrap().as_str() {
                "" => nacp::auth::Admission::logged_out(),
                _ => nacp::auth::Admission::refuse(),
            }
        });
    let server = server.start().await.unwrap();
    let delay = async |name: &str, secret| {
        let began = Instant::now();
        let client = NApp::builder(name).transport(Nat(server.clone(), |channel| channel));
        let client = client.auth(secret).start().await.unwrap();
        let error = client.connect("server@nat").await.unwrap_err();
        assert_eq!(error.to_string(), "cannot register: unauthorized");
        // Writes may be put off for a millisecond.
        began.elapsed().as_millis() / 100 * 100
    };
    let mut guesses = Vec::new();
    for round in 0..3 {
        // More than the 128 app ids that an address may have exempt.
        for visitor in 0..200 {
            assert_eq!(delay(&format!("visitor/{round}/{visitor}"), "").await, 0);
        }
        guesses.push(delay("eve", "guess").await);
    }
    assert_eq!(guesses, [100, 200, 400]);
}

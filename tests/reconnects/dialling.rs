//! `forever()`, and a change of network (specification, 4.1.8 and 4.7.7).

mod credentials;
#[cfg(feature = "ws")]
mod http;

use std::assert_matches;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use nacp::auth::{Allowed, Applicant, Decision, Grants};
use nacp::connection::{
    Channel, Listener, MemoryTransport, Stages, Target, Transport, TransportError,
};
use nacp::{AppId, Builder, ConnectError, HandlerError, JobContext, NApp, Payload};
use nacp_test_support::logs;
use tokio::time::{Instant, sleep, timeout};

const TARGET: &str = "server@here";
const UNAUTHORIZED: &str = "cannot register: unauthorized";
const HOUR: Duration = Duration::from_secs(3600);
const LONGEST_REDIAL: Duration = Duration::from_secs(4);

/// A network that records dials, with servers that record credentials.
#[derive(Debug, Clone, Default)]
struct Site {
    network: MemoryTransport,
    dials: Arc<Mutex<Vec<String>>>,
    presented: Arc<Mutex<Vec<String>>>,
    required: Arc<Mutex<Option<&'static str>>>,
}

#[async_trait]
impl Transport for Site {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        self.dials.lock().unwrap().push(target.address().to_owned());
        if target.address() == "public" {
            return Ok(Channel::from_io(
                tokio::io::duplex(1).0,
                &Default::default(),
            ));
        }
        self.network.dial(target, stages).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        self.network.listen(address).await
    }
}

impl Site {
    fn app(&self, name: &str) -> Builder {
        NApp::builder(name).transport(self.clone())
    }

    async fn agent(&self) -> NApp {
        self.app("agent").start().await.unwrap()
    }

    async fn server(&self) -> NApp {
        self.listener().start().await.unwrap()
    }

    fn listener(&self) -> Builder {
        let site = self.clone();
        let policy = move |applicant: &Applicant| {
            let given = applicant
                .auth
                .as_ref()
                .map_or_else(String::new, |it| it.decode().unwrap());
            let is_valid = site.required.lock().unwrap().is_none_or(|it| it == given);
            site.presented.lock().unwrap().push(given);
            if is_valid {
                Decision::Admit
            } else {
                Decision::Refuse
            }
        };
        self.app("server").listen("here").policy(policy)
    }

    fn require(&self, secret: Option<&'static str>) {
        *self.required.lock().unwrap() = secret;
    }

    async fn dials_in(&self, time: Duration) -> Vec<String> {
        self.dials.lock().unwrap().clear();
        sleep(time).await;
        self.dials.lock().unwrap().clone()
    }

    /// Closes every connection, and returns the credentials of the redials.
    async fn cut(&self) -> Vec<String> {
        sleep(2 * LONGEST_REDIAL).await;
        self.presented.lock().unwrap().clear();
        self.network.cut();
        sleep(Duration::from_millis(102)).await;
        self.presented.lock().unwrap().clone()
    }
}

/// Returns how long the server takes to come online.
async fn online(agent: &NApp) -> Duration {
    let (start, server) = (Instant::now(), AppId::new("server").unwrap());
    timeout(HOUR, agent.wait_online(&server))
        .await
        .unwrap()
        .unwrap();
    start.elapsed()
}

fn error(agent: &NApp) -> Option<String> {
    agent.connect_error("server").map(|it| it.to_string())
}

fn secret(text: &str) -> Payload {
    Payload::new(text).unwrap()
}

#[tokio::test(start_paused = true)]
async fn it_outlasts_a_late_start_and_deploys_until_a_disconnect() {
    for target in [TARGET, "here", "server@dead,here", "here,dead"] {
        let site = Site::default();
        let agent = site.agent().await;
        agent.connect(target).forever().unwrap();
        for _ in 0..3 {
            sleep(HOUR / 10).await;
            assert!(!agent.connect_error("server").unwrap().is_refusal());
            let server = site.server().await;
            assert!(online(&agent).await <= LONGEST_REDIAL);
            assert_eq!(error(&agent), None);
            server.drain(HOUR).await;
        }
        agent.disconnect("server").await.unwrap();
        assert_eq!(site.dials_in(HOUR).await, [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crowd_returns_within_the_longest_redial() {
    let (site, mut agents) = (Site::default(), Vec::new());
    let server = site.server().await;
    for n in 0..200 {
        let agent = site.app(&format!("agent-{n}")).start().await.unwrap();
        agent.connect(TARGET).forever().unwrap();
        online(&agent).await;
        agents.push(agent);
    }
    server.drain(HOUR).await;
    sleep(HOUR / 60).await;
    let (_server, start) = (site.server().await, Instant::now());
    for agent in &agents {
        online(agent).await;
    }
    assert!(start.elapsed() <= LONGEST_REDIAL);
}

#[tokio::test(start_paused = true)]
async fn refusals_back_off_are_logged_once_and_do_not_end_it() {
    logs::capture();
    let site = Site::default();
    let (server, agent) = (site.server().await, site.agent().await);
    agent.connect(TARGET).forever().unwrap();
    online(&agent).await;
    site.require(Some("new"));
    server.revise_policy().await;
    // The counts of the longest and of the shortest rests.
    assert!((12..=16).contains(&site.dials_in(HOUR).await.len()));
    assert_eq!(error(&agent).unwrap(), UNAUTHORIZED);
    assert_eq!(logs::count_logged("cannot connect yet"), 1);
    site.require(None);
    assert!(online(&agent).await <= HOUR / 4);
    assert_eq!(site.cut().await, [""]);
}

#[tokio::test(start_paused = true)]
async fn a_refusing_address_does_not_delay_another() {
    let site = Site::default();
    let (_server, agent) = (site.server().await, site.agent().await);
    site.require(Some("new"));
    agent.connect("server@here,there").forever().unwrap();
    let dials = site.dials_in(HOUR).await;
    assert!((12..=16).contains(&dials.iter().filter(|it| *it == "here").count()));
    assert_eq!(error(&agent).unwrap(), UNAUTHORIZED);
    let _other = site.app("server").listen("there").start().await.unwrap();
    assert!(online(&agent).await <= LONGEST_REDIAL);
}

#[tokio::test(start_paused = true)]
async fn a_new_credential_ends_the_wait_and_replaces_the_old_one() {
    for is_forever in [true, false] {
        let site = Site::default();
        let (_server, agent) = (site.server().await, site.agent().await);
        site.require(Some("new"));
        agent.connect(TARGET).auth(secret("old")).forever().unwrap();
        sleep(HOUR).await;
        let connect = agent.connect(TARGET).auth(secret("new"));
        if is_forever {
            connect.forever().unwrap();
        } else {
            connect.await.unwrap();
        }
        assert_eq!(online(&agent).await, Duration::ZERO);
        assert_eq!(site.cut().await, ["new"]);
    }
}

#[tokio::test(start_paused = true)]
async fn neither_a_plain_connect_nor_an_unnamed_target_takes_its_place() {
    let site = Site::default();
    let (_server, agent) = (site.server().await, site.agent().await);
    agent.connect(TARGET).auth(secret("own")).forever().unwrap();
    online(&agent).await;
    agent.connect(TARGET).await.unwrap();
    agent.connect("here").forever().unwrap();
    site.require(Some("other"));
    assert_eq!(site.cut().await, ["own"]);
    site.require(Some("own"));
    assert!(online(&agent).await <= Duration::from_secs(2));
}

#[tokio::test(start_paused = true)]
async fn an_unnamed_target_is_dialled_once_and_can_be_disconnected_while_refused() {
    let site = Site::default();
    let (_server, agent) = (site.server().await, site.agent().await);
    site.require(Some("new"));
    (0..3).for_each(|_| agent.connect("here").forever().unwrap());
    // One for the name, and one to register.
    assert_eq!(site.dials_in(Duration::from_millis(900)).await.len(), 2);
    agent.disconnect("server").await.unwrap();
    assert_eq!(site.dials_in(HOUR).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_error_stands_for_other_apps_until_the_target_is_known_to_be_no_gateway() {
    let site = Site::default();
    let agent = site.agent().await;
    agent.connect(TARGET).forever().unwrap();
    sleep(LONGEST_REDIAL).await;
    assert!(agent.connect_error("other").is_some());
    let server = site.server().await;
    online(&agent).await;
    server.drain(HOUR).await;
    sleep(2 * LONGEST_REDIAL).await;
    assert_eq!(
        ["server", "other"].map(|it| agent.connect_error(it).is_some()),
        [true, false]
    );
}

#[tokio::test(start_paused = true)]
async fn a_change_of_network_skips_every_backoff() {
    let site = Site::default();
    let start = async |name| site.app(name).start().await.unwrap();
    let agents = [
        start("plain").await,
        start("refused").await,
        start("trying").await,
    ];
    let server = site.server().await;
    agents[0].connect(TARGET).await.unwrap();
    site.require(Some("new"));
    agents[1].connect(TARGET).forever().unwrap();
    sleep(HOUR).await;
    server.drain(HOUR).await;
    tokio::spawn(agents[2].connect(TARGET).keep_trying().into_future());
    sleep(HOUR / 60).await;
    site.require(None);
    let _server = site.server().await;
    for agent in &agents {
        agent.network_changed();
        assert_eq!(online(agent).await, Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn it_fails_for_an_invalid_target_and_after_termination() {
    let app = NApp::builder("agent").start().await.unwrap();
    assert_matches!(
        app.connect("server@").forever(),
        Err(ConnectError::Target(_))
    );
    let invalid = app.connect("server@127.0.0.1:port").forever();
    assert_matches!(
        invalid,
        Err(ConnectError::Transport(TransportError::Address { .. }))
    );
    let agent = Site::default().agent().await;
    agent.connect("here").forever().unwrap();
    agent.terminate().await;
    assert_eq!(
        agent.connect(TARGET).forever().unwrap_err().to_string(),
        "cannot register: terminated"
    );
}

#[cfg(feature = "store")]
#[tokio::test]
async fn a_refusal_interrupts_the_attempts_of_a_hub() {
    let (site, folder) = (Site::default(), tempfile::tempdir().unwrap());
    let store = nacp::store::JobStore::open(folder.path().join("jobs")).unwrap();
    let hub = site
        .listener()
        .rights(Grants::new(Allowed::default().offer("work")))
        .hub(store, nacp::hub::HubConfig::new(["work"]))
        .start()
        .await
        .unwrap();
    let (sender, mut steps) = tokio::sync::mpsc::unbounded_channel();
    let work = move |ctx: JobContext, (): ()| {
        let sender = sender.clone();
        async move {
            sender.send("started")?;
            ctx.interrupted().await;
            Ok::<_, HandlerError>(sender.send("interrupted")?)
        }
    };
    let worker = site.app("worker").job("work", work).start().await.unwrap();
    worker.connect(TARGET).forever().unwrap();
    let _job = hub.run("server", "work", &()).key("k").await.unwrap();
    assert_eq!(timeout(HOUR / 60, steps.recv()).await, Ok(Some("started")));
    tokio::time::pause();
    site.require(Some("new"));
    hub.revise_policy().await;
    assert_eq!(
        timeout(LONGEST_REDIAL, steps.recv()).await,
        Ok(Some("interrupted"))
    );
}

#[tokio::test(start_paused = true)]
async fn an_app_redials_within_two_seconds_while_it_has_a_job_or_its_outcome() {
    for is_forever in [true, false] {
        let site = Site::default();
        let work = async |_: JobContext, (): ()| {
            sleep(HOUR / 6).await;
            Ok::<_, HandlerError>(())
        };
        let server = site.server().await;
        let agent = site.app("agent").job("work", work).start().await.unwrap();
        if is_forever {
            agent.connect(TARGET).forever().unwrap();
        } else {
            agent.connect(TARGET).await.unwrap();
        }
        online(&agent).await;
        let job = server.run("agent", "work", &()).key("k").await.unwrap();
        job.accepted().await.unwrap();
        server.terminate_now();
        // It runs for ten minutes, and its outcome is retained for a day, whose first and last minutes are sampled.
        let mut is_prompt = Vec::new();
        for skipped in [
            Duration::ZERO,
            Duration::ZERO,
            24 * HOUR - HOUR / 3,
            Duration::ZERO,
        ] {
            tokio::time::advance(skipped).await;
            let mut longest = 0;
            let mut quiet = 0;
            for _ in 0..5990 {
                let has_dialled = !site.dials_in(Duration::from_millis(100)).await.is_empty();
                quiet = if has_dialled { 0 } else { quiet + 1 };
                longest = longest.max(quiet);
            }
            is_prompt.push(longest <= 20);
        }
        assert_eq!(is_prompt, [true, true, true, false]);
    }
}

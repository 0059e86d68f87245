//! A hub, callers and workers in virtual time. The test itself plays each attempt's handler.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use nacp::auth::{Admission, Allowed, Applicant, Decision, Grants};
use nacp::connection::Reconnect;
use nacp::hub::{AttemptEnd, BulkAction, HubConfig, JobOptions, JobQuery, JobRecord, JobSelection};
use nacp::{Builder, HandlerError, Job, JobContext, NApp, RequestError};
use nacp_test_support::network::{Interface, Network};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::database::Database;

pub(crate) type Outcome = Result<(), Box<dyn std::error::Error>>;

/// A running handler of the job `work`, which maps a string to a string.
pub(crate) struct Attempt {
    ctx: JobContext,
    pub(crate) argument: String,
    outcome: oneshot::Sender<Result<String, HandlerError>>,
}

impl Attempt {
    /// Returns the attempt's number, and the checkpoint from which it starts.
    pub(crate) fn origin(&self) -> (u32, Option<u32>) {
        (self.attempt(), self.last_checkpoint().unwrap())
    }

    pub(crate) fn succeed(self, result: &str) {
        self.outcome.send(Ok(result.to_owned())).unwrap();
    }

    pub(crate) fn fail(self, error: &str) {
        self.fail_with(HandlerError::failed(error));
    }

    pub(crate) fn fail_with(self, error: HandlerError) {
        self.outcome.send(Err(error)).unwrap();
    }

    /// Waits for the interruption, and returns from the handler with it.
    pub(crate) async fn stop(self) {
        let reason = within(1, self.interrupted()).await;
        self.outcome.send(Err(reason.into())).unwrap();
    }
}

impl Deref for Attempt {
    type Target = JobContext;

    fn deref(&self) -> &JobContext {
        &self.ctx
    }
}

pub(crate) struct Cluster {
    pub(crate) network: Arc<Network>,
    pub(crate) database: Database,
    /// The configuration and permissions of hubs started from now on.
    pub(crate) config: HubConfig,
    pub(crate) grants: Grants,
    /// Whether they have a policy, which makes each app id a user. Otherwise all apps are the local user.
    pub(crate) has_users: bool,
    /// What callers and workers dial.
    pub(crate) target: &'static str,
    has_gateway: bool,
    apps: BTreeMap<String, NApp>,
    attempts: (
        mpsc::UnboundedSender<Attempt>,
        mpsc::UnboundedReceiver<Attempt>,
    ),
}

impl Cluster {
    pub(crate) async fn test(
        has_gateway: bool,
        test: impl AsyncFnOnce(&mut Self) -> Outcome,
    ) -> Outcome {
        let mut cluster = Self {
            network: Arc::default(),
            database: Database::default(),
            config: HubConfig::new(["work", "other"]),
            grants: Grants::new(Allowed::everything().offer("work")),
            has_users: false,
            target: if has_gateway {
                "gateway@gateway"
            } else {
                "hub@hub"
            },
            has_gateway,
            apps: BTreeMap::new(),
            attempts: mpsc::unbounded_channel(),
        };
        if has_gateway {
            cluster.gateway().await;
        }
        within(8 * 86_400, test(&mut cluster)).await
    }

    /// `host` is the app's name on the network.
    pub(crate) fn builder(&self, name: &str, host: &str) -> Builder {
        let interface = Interface {
            network: self.network.clone(),
            app: host.to_owned(),
        };
        NApp::builder(name)
            .transport(interface)
            .listen(host)
            .reconnect(Reconnect::after(Duration::from_millis(1)))
    }

    async fn launch(&mut self, builder: Builder, dials: bool) -> NApp {
        let app = builder.start().await.unwrap();
        if dials {
            tokio::spawn(app.connect(self.target).keep_trying().into_future());
        }
        self.apps
            .insert(app.app_id().as_str().to_owned(), app.clone());
        sleep(Duration::from_millis(100)).await;
        app
    }

    pub(crate) async fn gateway(&mut self) {
        self.launch(self.builder("gateway", "gateway").gateway(), false)
            .await;
    }

    pub(crate) async fn hub(&mut self) -> NApp {
        self.hub_with(|builder| builder).await
    }

    pub(crate) async fn hub_with(&mut self, configure: impl FnOnce(Builder) -> Builder) -> NApp {
        let mut builder = self.builder("hub", "hub");
        if self.has_users {
            builder = builder.policy(|_: &Applicant| Decision::Admit);
        }
        let builder = configure(builder).rights(self.grants.clone());
        self.launch(
            builder.hub(self.database.open(), self.config.clone()),
            self.has_gateway,
        )
        .await
    }

    pub(crate) async fn caller(&mut self, name: &str) -> NApp {
        self.launch(self.builder(name, name), true).await
    }

    /// Starts a worker with one slot.
    pub(crate) async fn worker(&mut self, name: &str) -> NApp {
        self.worker_with(name, |builder| builder.at_most(1)).await
    }

    pub(crate) async fn worker_with(
        &mut self,
        name: &str,
        configure: impl FnOnce(Builder) -> Builder,
    ) -> NApp {
        let attempts = self.attempts.0.clone();
        let builder =
            self.builder(name, name)
                .job("work", move |ctx: JobContext, argument: String| {
                    let (outcome, returned) = oneshot::channel();
                    attempts
                        .send(Attempt {
                            ctx,
                            argument,
                            outcome,
                        })
                        .unwrap();
                    async { returned.await? }
                });
        self.launch(configure(builder), true).await
    }

    /// Starts the hub and returns a caller named `caller`.
    pub(crate) async fn start(&mut self) -> NApp {
        self.hub().await;
        self.caller("caller").await
    }

    /// Like [`start`](Self::start), with the job `k` running on the worker `a`, and its checkpoint 1 committed.
    pub(crate) async fn running(&mut self) -> (NApp, Job, Attempt) {
        let caller = self.start().await;
        self.worker("a").await;
        let job = submit(&caller, "k").await;
        let attempt = self.attempt(1).await;
        within(1, attempt.checkpoint(&1)).await.unwrap();
        (caller, job, attempt)
    }

    /// Returns the next attempt, which must start within `seconds`.
    #[track_caller]
    pub(crate) fn attempt(&mut self, seconds: u64) -> impl Future<Output = Attempt> {
        within(seconds, async { self.attempts.1.recv().await.unwrap() })
    }

    #[track_caller]
    pub(crate) fn no_attempt(&mut self, seconds: u64) -> impl Future<Output = ()> {
        waits(seconds, self.attempts.1.recv())
    }

    /// Stops an app without another write to its store or its connections.
    pub(crate) async fn crash(&mut self, name: &str) {
        self.network.mute(name);
        self.network.isolate(name);
        if name == "hub" {
            self.database.take_over();
        }
        self.apps.remove(name).unwrap().terminate_now();
        sleep(Duration::from_millis(10)).await;
        self.network.heal(name);
    }

    pub(crate) async fn restart_hub(&mut self) {
        self.crash("hub").await;
        self.hub().await;
    }

    pub(crate) fn app(&self, name: &str) -> NApp {
        self.apps[name].clone()
    }

    pub(crate) async fn record(&self, key: &str) -> JobRecord {
        let mut query = JobQuery::default();
        query.key = Some(key.to_owned());
        let page = within(1, self.apps["hub"].job_history("hub", &query)).await;
        let [record] = page.unwrap().jobs.try_into().unwrap();
        record
    }

    pub(crate) async fn wait_reason(&self, key: &str) -> String {
        self.record(key).await.wait_reason.unwrap_or_default()
    }

    /// Returns the format of the store.
    pub(crate) fn format(&self) -> serde_json::Value {
        let meta = nacp::Payload::from_received(self.database.get(b"HM").unwrap());
        meta.unwrap().decode::<serde_json::Value>().unwrap()["format"].take()
    }

    pub(crate) async fn ends(&self, key: &str) -> Vec<AttemptEnd> {
        self.record(key)
            .await
            .attempts
            .iter()
            .map(|attempt| attempt.end.unwrap())
            .collect()
    }
}

/// Makes the app `tenant` a user of its own, and leaves the others the local user.
pub(crate) fn with_tenant(hub: Builder) -> Builder {
    hub.policy(|applicant: &Applicant| match applicant.app.as_str() {
        "tenant" => Admission::admit(),
        _ => Admission::local(),
    })
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Advances virtual time.
pub(crate) async fn pass(seconds: u64) {
    sleep(secs(seconds)).await;
}

#[track_caller]
pub(crate) fn within<F: IntoFuture>(seconds: u64, future: F) -> impl Future<Output = F::Output> {
    let at = std::panic::Location::caller();
    async move {
        timeout(secs(seconds), future)
            .await
            .unwrap_or_else(|_| panic!("{at}: still pending after {seconds} s"))
    }
}

#[track_caller]
pub(crate) fn waits(seconds: u64, future: impl Future) -> impl Future<Output = ()> {
    let at = std::panic::Location::caller();
    async move {
        assert!(
            timeout(secs(seconds), future).await.is_err(),
            "{at}: completed within {seconds} s"
        )
    }
}

/// Sends a job whose argument is its key.
pub(crate) async fn send(caller: &NApp, key: &str) -> Job {
    caller.run("hub", "work", key).key(key).await.unwrap()
}

/// Submits a job whose argument is its key, without keeping a request open.
pub(crate) async fn add(caller: &NApp, key: &str, options: JobOptions) -> Result<(), RequestError> {
    let mut jobs = caller.submitter("hub", "work", options);
    jobs.push(Some(key), key).await?;
    within(1, jobs.flush()).await.map(drop)
}

/// Applies an action to all jobs, and returns how many it has applied to and skipped.
pub(crate) async fn apply_to_all(app: &NApp, action: BulkAction) -> [u64; 2] {
    let mut selection = JobSelection::new(&JobQuery::default(), action);
    within(1, app.apply_selection("hub", &mut selection))
        .await
        .unwrap();
    [selection.applied(), selection.skipped()]
}

/// Like [`send`], and waits until the hub has accepted the job.
pub(crate) async fn submit(caller: &NApp, key: &str) -> Job {
    let job = send(caller, key).await;
    within(1, job.accepted()).await.unwrap();
    job
}

#[track_caller]
pub(crate) fn result(mut job: Job) -> impl Future<Output = Result<String, RequestError>> {
    within(10, async move { job.response().await })
}

pub(crate) async fn join(caller: &NApp, key: &str) -> Result<String, RequestError> {
    result(caller.join("hub", "work", key).await?).await
}

/// Returns the `kind` in a failure's payload.
pub(crate) fn kind(error: &RequestError) -> serde_json::Value {
    error
        .rejection()
        .unwrap()
        .payload
        .decode::<serde_json::Value>()
        .unwrap()["kind"]
        .take()
}

macro_rules! assert_fails {
    ($result:expr, $variant:ident) => {
        match $result {
            Err(error @ nacp::RequestError::$variant { .. }) => error,
            other => panic!("expected {}, got {other:?}", stringify!($variant)),
        }
    };
}

/// Makes each function a test with and without a gateway. A function that is not listed is reported as dead code.
macro_rules! in_each_topology {
    ($($name:ident,)+) => {$(
        mod $name {
            use crate::cluster::{Cluster, Outcome};

            #[tokio::test(start_paused = true)]
            async fn direct() -> Outcome {
                Cluster::test(false, super::$name).await
            }

            #[tokio::test(start_paused = true)]
            async fn gateway() -> Outcome {
                Cluster::test(true, super::$name).await
            }
        }
    )+};
}

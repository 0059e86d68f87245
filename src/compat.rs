//! The deprecated API of 0.1, implemented on the current one.
#![expect(deprecated, reason = "deprecated items refer to each other")]

use std::fmt;

use std::pin::Pin;

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use nacp_proto::{AppId, Payload, PayloadError};
use nacp_runtime::cooperate_on_error;

use serde::Serialize;
use subtle::ConstantTimeEq;

use crate::{
    Applicant, Builder, Channel, Connect, Decision, HandlerError, IntoJob, Job, JobContext,
    JobResponse, NApp, RegisterPolicy, RequestError, SendError, Sockets, StartError, Subscription,
};

pub use nacp_link::NodeSnapshot;
pub use nacp_runtime::Jitter;

// Rust can neither alias a trait nor deprecate a re-export, so this name causes no warning.
pub use crate::JobHandler as EventHandler;

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `JobContext`")]
pub type EventContext = JobContext;

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `Sockets`")]
pub type TcpTransport = Sockets;

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "no function returns this type")]
pub type Sending = Pin<Box<dyn Future<Output = Result<(), SendError>> + Send + Sync>>;

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `IntoJob`")]
pub trait IntoEvent<Shape>: Send + Sync + 'static {
    fn into_event(self) -> impl EventHandler;
}

impl<Shape, T: IntoJob<Shape>> IntoEvent<Shape> for T {
    fn into_event(self) -> impl EventHandler {
        self.into_job()
    }
}

impl Builder {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `job`")]
    pub fn event<Shape>(self, name: &str, closure: impl IntoEvent<Shape>) -> Self {
        self.job_with(name, closure.into_event())
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `job_raw`")]
    pub fn event_raw<F, Fut>(self, name: &str, closure: F) -> Self
    where
        F: Fn(JobContext, Payload) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
    {
        self.job_raw(name, closure)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `job_with`")]
    pub fn event_with(self, name: &str, handler: impl EventHandler) -> Self {
        self.job_with(name, handler)
    }

    /// Limits how long `terminate` waits for peers.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `response_timeout`")]
    pub fn terminate_timeout(self, timeout: Duration) -> Self {
        self.config(|config| config.terminate_timeout(timeout))
    }

    /// Makes instance and message ids reproducible, for tests.
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "peers cannot detect the restart of an app with a fixed seed"
    )]
    pub fn seed(mut self, seed: [u8; 32]) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Lets remote apps subscribe to reports about this app's traffic, except those about notifies.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "listen locally and emit an event of your own")]
    pub fn expose_internal_events(mut self) -> Self {
        self.on_start = Some(forward_reports);
        self.config(|config| config.expose_internal_events(true))
    }
}

fn forward_reports(app: &NApp) {
    for pattern in [
        "nact:peer:*",
        "nacp:inbound:*",
        "nacp:outbound:*",
        "nacp:internal:*:*",
    ] {
        let unowned = app.to_unowned();
        let listening = app.listen(pattern, move |event| {
            let value = event.payload();
            // Forwarding a report about a notify would cause the next one.
            if value.report().is_some_and(|report| !report.is_of_notify()) {
                unowned
                    .driver()
                    .forward(event.name(), || value.to_payload());
            }
        });
        listening.expect("the patterns are valid");
    }
}

#[doc(hidden)]
impl From<PayloadError> for StartError {
    fn from(error: PayloadError) -> Self {
        Self::Auth(error)
    }
}

impl NApp {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `info`")]
    pub fn snapshot(&self) -> NodeSnapshot {
        let mut snapshot = self.driver().snapshot();
        snapshot.blocked = self.links().iter().map(|link| link.blocked).sum();
        snapshot
    }
}

impl JobContext {
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "use `progress_and_wait`, or `progress`, which does not wait"
    )]
    pub async fn process<T: Serialize + ?Sized>(&self, item: &T) -> Result<(), SendError> {
        self.progress_and_wait(item).await
    }

    /// Sends the payload's bytes without encoding them again.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `progress_and_wait`")]
    pub async fn process_raw(&self, payload: Payload) -> Result<(), SendError> {
        self.send_progress(payload).await
    }
}

impl Job {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `split` and `JobResponse::response_raw`")]
    pub async fn response_raw(&mut self) -> Result<Payload, RequestError> {
        self.result().await
    }
}

impl JobResponse {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `send` with `Signal::Normal`")]
    pub async fn signal<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), SendError> {
        self.send(cooperate_on_error(self.input(value)).await?)
            .await
    }
}

impl Subscription {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `Notification::from`")]
    pub fn app(&self) -> &AppId {
        self.source().0
    }

    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "keep the pattern that you passed to `subscribe`"
    )]
    pub fn pattern(&self) -> &str {
        self.source().1
    }
}

impl Connect {
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "connect to `APP@ADDRESS`, or use `Target::expect`"
    )]
    pub fn expect(mut self, app: AppId) -> Self {
        self.target = self.target.map(|target| target.expect(app));
        self
    }

    /// Uses an established connection instead of the first dial.
    ///
    /// Name the app in the target: discovering its name uses up one connection, and the next one is dialled.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "implement `Transport`")]
    pub fn over(mut self, channel: impl Into<Channel>) -> Self {
        self.dial.set_channel(channel.into());
        self
    }
}

/// Admits every connection that presents one secret, as a string or as bytes, under any app id.
///
/// As in 0.1, a gateway that this app dialled or that knows the secret vouches for the apps behind it.
#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `Secrets`, which has one secret per app")]
#[derive(Clone)]
pub struct SharedSecret(Box<[u8]>);

impl SharedSecret {
    pub fn new(secret: impl AsRef<[u8]>) -> Self {
        Self(secret.as_ref().into())
    }

    fn matches(&self, auth: &Payload) -> bool {
        let text = || auth.decode::<String>().ok().map(Bytes::from);
        let given = auth.as_byte_string().or_else(text);
        given.is_some_and(|given| given.ct_eq(&self.0).into())
    }
}

#[async_trait]
impl RegisterPolicy for SharedSecret {
    async fn decide(&self, applicant: &Applicant) -> Decision {
        let knows_secret = applicant
            .auth
            .as_ref()
            .is_some_and(|auth| self.matches(auth));
        if knows_secret && applicant.is_gateway {
            Decision::AdmitAsGateway
        } else if knows_secret || applicant.gateway.is_some() {
            Decision::Admit
        } else {
            Decision::Refuse
        }
    }
}

impl fmt::Debug for SharedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedSecret(..)")
    }
}

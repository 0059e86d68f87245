use std::fmt;
use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use nacp_link::DialError;
use nacp_proto::{AppId, Payload};
use nacp_transport_tcp::Fault;
use thiserror::Error;

use crate::driver::{Attempt, Backoff, Core};
use crate::{Channel, ConnectStage, Reconnect, Stages, Target, TargetError, TransportError};

/// Why an app did not come online.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The target makes no sense.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// There is no connection, or it broke before the register was answered.
    #[error(transparent)]
    Transport(TransportError),
    /// Others could read the credential on its way. Dial `tls://…` or a Unix socket, or say
    /// [`expose_auth`](crate::Builder::expose_auth).
    #[error(
        "others could read the credential on its way: use `tls://`, a unix socket or `expose_auth`"
    )]
    Exposed,
    /// The connection was closed before the register was answered, for a fault of the other side: it
    /// does not speak the protocol, or not this version of it.
    #[error(
        "the other side does not speak the protocol: {reason} (do its addresses begin with `tls://` or `ws://`?)"
    )]
    Fault {
        /// The fault, by [its name on the wire](https://github.com/nacp-rs/nacp/blob/main/docs/protocol.md#2-nact-framing).
        reason: &'static str,
    },
    /// The register was refused, or not answered.
    #[error("cannot register: {0}{why}", why = explained(.0))]
    Register(DialError),
}

/// What its reason means to whoever meets it for the first time.
fn explained(error: &DialError) -> &'static str {
    match error.as_str() {
        "appId-in-use" => " (another app of this name is connected there)",
        "malformed" => " (is that its own name?)",
        _ => "",
    }
}

/// Failures that are told while an app is waited for.
const MOST_TOLD: usize = 16;

/// A wish to have an app online. Await it; it completes with the app's name once the app is.
///
/// One attempt is made at each address of the target, until one succeeds, or one under way is joined; if that is at another
/// address and fails, an own one follows. Afterwards the link is kept as [`Reconnect`] says. An app that has a connection
/// already completes it at once.
///
/// # Cancel safety
///
/// An attempt that has begun goes on, and the app is kept online if it succeeds.
#[must_use = "nothing is done before it is awaited"]
pub struct Connect {
    core: Arc<Core>,
    pub(crate) target: Result<Target, TargetError>,
    /// An established connection to use instead of the first dial.
    pub(crate) channel: Mutex<Option<Channel>>,
    auth: Option<Payload>,
    reconnect: Reconnect,
    stages: Stages,
    keeps_trying: bool,
}

impl Connect {
    pub(crate) fn new(core: Arc<Core>, target: Result<Target, TargetError>) -> Self {
        Self {
            target,
            auth: core.parts.auth.clone(),
            reconnect: core.parts.reconnect,
            stages: Stages::default(),
            keeps_trying: false,
            channel: Mutex::default(),
            core,
        }
    }

    /// The credential for the other side's policy, in place of the builder's. It is never sent to a
    /// target without an app, nor when the link to whoever answered there is made again.
    pub fn auth(mut self, auth: Payload) -> Self {
        self.auth = Some(auth);
        self
    }

    /// How the app is kept online, in place of the builder's way.
    pub fn reconnect(mut self, reconnect: Reconnect) -> Self {
        self.reconnect = reconnect;
        self
    }

    /// Calls `listener` with each stage of this attempt at the moment when it is reached, on whatever thread that happens;
    /// it should be brief. An attempt that is joined tells nothing.
    pub fn on_stage(mut self, listener: impl Fn(ConnectStage) + Send + Sync + 'static) -> Self {
        self.stages = Stages::new(listener);
        self
    }

    /// Waits for an app that is not up yet, or cannot be reached now: tries again, after at most 100 ms, then up to every
    /// 4 s, until the app is online or says what waiting does not heal, as [`Reconnect`] lists. What only a change of the
    /// configuration heals ends it at once, if there is no other address: a certificate that is not trusted, or an address that can
    /// never be dialled. Each other failure is told `tracing` once, as a warning; one of them is that another app of this name is
    /// connected there.
    pub const fn keep_trying(mut self) -> Self {
        self.keeps_trying = true;
        self
    }

    async fn online(self) -> Result<AppId, ConnectError> {
        let mut target = self.target?;
        // Whoever answered at an address alone has only said who it is.
        let auth = self.auth.filter(|_| target.app().is_some());
        let mut backoff = Backoff::new(Reconnect::default());
        let mut told = Vec::new();
        loop {
            let attempt = |target| {
                let mut channel = self.channel.lock().unwrap_or_else(PoisonError::into_inner);
                Attempt::new(target, auth.clone(), self.reconnect, self.stages.clone())
                    .over(channel.take())
            };
            match self.core.connect(&mut target, attempt).await {
                Err(error)
                    if self.keeps_trying
                        && !error.is_wrong()
                        && !(target.addresses().len() == 1 && error.is_settled())
                        && backoff.may_heal(&error) =>
                {
                    let why = error.to_string();
                    if told.len() < MOST_TOLD && !told.contains(&why) {
                        tracing::warn!(%target, %error, "cannot connect yet");
                        told.push(why);
                    }
                    backoff.wait().await;
                    target.rotate(1);
                }
                ended => return ended,
            }
        }
    }
}

impl From<Fault> for ConnectError {
    fn from(fault: Fault) -> Self {
        let reason = fault.reason();
        if let Fault::Io(error) = fault {
            Self::Transport(error.into())
        } else {
            Self::Fault { reason }
        }
    }
}

impl ConnectError {
    /// Whether it was asked for the wrong thing, or nobody can ask any more.
    pub(crate) fn is_wrong(&self) -> bool {
        match self {
            Self::Target(_) | Self::Exposed => true,
            Self::Register(error) => {
                matches!(error.as_str(), "expect-mismatch" | "terminated")
            }
            Self::Transport(_) | Self::Fault { .. } => false,
        }
    }

    /// Whether no connection comes about before somebody changes something.
    fn is_settled(&self) -> bool {
        matches!(self, Self::Transport(error) if error.is_permanent())
    }
}

impl IntoFuture for Connect {
    type Output = Result<AppId, ConnectError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.online())
    }
}

impl fmt::Debug for Connect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connect")
            .field("target", &self.target)
            .finish_non_exhaustive()
    }
}

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use nacp_proto::{AppId, Payload};
use nacp_runtime::{Dial, Driver};

use crate::{ConnectError, ConnectStage, Reconnect, Stages, Target, TargetError};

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
    driver: Arc<Driver>,
    pub(crate) target: Result<Target, TargetError>,
    pub(crate) dial: Dial,
}

impl Connect {
    pub(crate) fn new(driver: Arc<Driver>, target: Result<Target, TargetError>) -> Self {
        Self {
            target,
            dial: driver.dial_options(),
            driver,
        }
    }

    /// The credential for the other side's policy, in place of the builder's. It is never sent to a
    /// target without an app, nor when the link to whoever answered there is made again.
    pub fn auth(mut self, auth: Payload) -> Self {
        self.dial.auth = Some(auth);
        self
    }

    /// How the app is kept online, in place of the builder's way.
    pub fn reconnect(mut self, reconnect: Reconnect) -> Self {
        self.dial.reconnect = reconnect;
        self
    }

    /// Calls `listener` with each stage of this attempt at the moment when it is reached, on whatever thread that happens;
    /// it should be brief. An attempt that is joined tells nothing.
    pub fn on_stage(mut self, listener: impl Fn(ConnectStage) + Send + Sync + 'static) -> Self {
        self.dial.stages = Stages::new(listener);
        self
    }

    /// Reports this attempt to `stages`, replacing a listener set with [`on_stage`](Self::on_stage).
    pub fn stages(mut self, stages: Stages) -> Self {
        self.dial.stages = stages;
        self
    }

    /// Waits for an app that is not up yet, or cannot be reached now: tries again, after at most 100 ms, then up to every
    /// 4 s, until the app is online or says what waiting does not heal, as [`Reconnect`] lists. What only a change of the
    /// configuration heals ends it at once, if there is no other address: a certificate that is not trusted, or an address that can
    /// never be dialled. Each other failure is told `tracing` once, as a warning; one of them is that another app of this name is
    /// connected there.
    pub const fn keep_trying(mut self) -> Self {
        self.dial.keeps_trying = true;
        self
    }
}

impl IntoFuture for Connect {
    type Output = Result<AppId, ConnectError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.driver.connect(self.target?, self.dial).await })
    }
}

impl fmt::Debug for Connect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connect")
            .field("target", &self.target)
            .finish_non_exhaustive()
    }
}

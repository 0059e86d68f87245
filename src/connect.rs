use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use nacp_proto::{AppId, Payload};
use nacp_runtime::{Dial, Driver, cooperate_on_error};

use crate::{ConnectError, ConnectStage, Reconnect, Stages, Target, TargetError};

/// A connection attempt, returned by [`NApp::connect`](crate::NApp::connect). Resolves to the
/// peer's id once it is online, immediately if it is already connected.
///
/// Each address of the target is tried once, until one succeeds. An attempt already in progress is
/// joined; if it used a different address and fails, this one follows. [`Reconnect`] then maintains
/// the link.
///
/// # Cancel safety
///
/// Dropping the future does not stop an attempt in progress. If it succeeds, the link is
/// maintained.
#[must_use = "connection attempts do nothing unless awaited"]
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

    /// Overrides the builder's credential. A credential is never sent to a target without an app
    /// id, not even on reconnect.
    pub fn auth(mut self, auth: Payload) -> Self {
        self.dial.auth = Some(auth);
        self
    }

    /// Sends HTTP headers with each WebSocket handshake, including those of reconnects. Other transports ignore them.
    ///
    /// They count as credentials: over `ws://` beyond loopback the attempt fails with [`ConnectError::Exposed`], unless
    /// [`expose_auth`](crate::Builder::expose_auth) is set. To replace an expired token, connect again while the link is offline.
    ///
    /// ```
    /// # async fn example(app: nacp::NApp, token: &str) -> Result<(), Box<dyn std::error::Error>> {
    /// let headers = nacp::RequestHeaders::new().with("Authorization", format!("Bearer {token}"))?;
    /// app.connect("host@wss://example.org/nacp").http_headers(headers).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "ws")]
    pub fn http_headers(mut self, headers: crate::RequestHeaders) -> Self {
        self.target = self.target.map(|target| target.http_headers(headers));
        self
    }

    /// Overrides the builder's reconnect policy.
    pub fn reconnect(mut self, reconnect: Reconnect) -> Self {
        self.dial.reconnect = reconnect;
        self
    }

    /// Calls `listener` as the attempt reaches each stage. It may run on any thread and must not
    /// block. It is not called when an attempt in progress is joined.
    pub fn on_stage(mut self, listener: impl Fn(ConnectStage) + Send + Sync + 'static) -> Self {
        self.dial.stages = Stages::new(listener);
        self
    }

    /// Reports this attempt to `stages`, replacing a listener set with [`on_stage`](Self::on_stage).
    pub fn stages(mut self, stages: Stages) -> Self {
        self.dial.stages = stages;
        self
    }

    /// Retries until the app is online or refuses permanently (see [`Reconnect`]), with exponential
    /// backoff from at most 100 ms up to 4 s.
    ///
    /// An untrusted certificate or an invalid address fails immediately unless the target has another address. An address for
    /// which a proxy has refused the password is not tried again, and the connect fails once none is left. Every other failure,
    /// including an app id that is in use, is retried and logged once as a warning.
    #[doc(alias = "retry")]
    pub const fn keep_trying(mut self) -> Self {
        self.dial.keeps_trying = true;
        self
    }
}

impl IntoFuture for Connect {
    type Output = Result<AppId, ConnectError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            self.driver
                .connect(cooperate_on_error(self.target).await?, self.dial)
                .await
        })
    }
}

impl fmt::Debug for Connect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connect")
            .field("target", &self.target)
            .finish_non_exhaustive()
    }
}

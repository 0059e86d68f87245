use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use nacp_proto::{AppId, Payload};
use nacp_runtime::{Dial, Driver, Supplier, cooperate_on_error};
use serde::Serialize;

use crate::ConnectError;
use crate::connection::{ConnectStage, Reconnect, Stages, Target, TargetError};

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
#[must_use = "connection attempts do nothing without `.await` or `forever`"]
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
        (self.dial.auth, self.dial.auth_with) = (Some(auth), None);
        self
    }

    /// Overrides the builder's credential with a function: see [`Builder::auth_with`](crate::Builder::auth_with).
    pub fn auth_with<F, T, E>(mut self, credential: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Serialize,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        self.dial.auth_with = Some(auth_supplier(credential));
        self
    }

    /// Sends HTTP headers with each WebSocket handshake and each request of Streamable HTTP, also after reconnects. Other transports
    /// ignore them.
    ///
    /// They count as credentials: over `ws://` or `http://` beyond loopback the attempt fails with [`ConnectError::Exposed`], unless
    /// [`expose_auth`](crate::Builder::expose_auth) is set. For a token that expires, use [`http_headers_with`](Self::http_headers_with).
    ///
    /// ```
    /// # async fn example(app: nacp::NApp, token: &str) -> Result<(), Box<dyn std::error::Error>> {
    /// let headers = nacp::connection::RequestHeaders::new().with("Authorization", format!("Bearer {token}"))?;
    /// app.connect("host@wss://example.org/nacp").http_headers(headers).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "ws")]
    pub fn http_headers(mut self, headers: crate::connection::RequestHeaders) -> Self {
        self.target = self.target.map(|target| target.http_headers(headers));
        self.dial.http_headers_with = None;
        self
    }

    /// Replaces [`http_headers`](Self::http_headers) with a function that is called before each attempt, including reconnects.
    ///
    /// Its failures are handled as those of [`Builder::auth_with`](crate::Builder::auth_with).
    #[cfg(feature = "ws")]
    pub fn http_headers_with<F, E>(
        mut self,
        headers: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<crate::connection::RequestHeaders, E>> + Send + 'static,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        self.dial.http_headers_with = Some(Supplier::new(move |target: Target| {
            let headers = headers();
            async move { Ok(target.http_headers(headers.await.map_err(E::into)?)) }
        }));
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

    /// Looks for the successor of a [draining](crate::NApp::drain) peer without waiting for that peer to exit. Use it with
    /// [`forever`](Self::forever) if a new server is up before the old one has stopped, as behind a proxy.
    ///
    /// Once the drain has refused or interrupted a request, and only watches, resumable downloads and subscriptions are open in
    /// either direction, this app closes the connection and dials again. If it reaches the same process, the link continues, and the
    /// next such try waits from 250 ms to 4 s. Requests that are made in between wait for the connection, within their timeouts.
    ///
    /// The old server sees an ordinary outage, in which its overflow policy applies, and cannot call this app once it has moved.
    /// The option has no effect if reconnecting is off, or if either side is a gateway.
    pub const fn leave_on_drain(mut self) -> Self {
        self.dial.leaves_on_drain = true;
        self
    }

    /// Dials in the background, and redials until [`disconnect`](crate::NApp::disconnect) or termination. Returns at once.
    ///
    /// Calls, jobs, streams and subscribes wait for the peer, and for any app if the peer is a gateway or has yet to come online.
    /// Those that a peer has not started when it shuts down go to its successor, and subscriptions are renewed. A request waits for
    /// its timeout, or else the grace period, and then fails with [`Unreachable`](crate::RequestError::Unreachable). A keyed job is
    /// limited only by its timeout and `max_away`. Each argument stays in memory until the response.
    ///
    /// A request without a key still fails with [`Gone`](crate::RequestError::Gone) if the peer crashes after acknowledging it, or if
    /// it crosses the shutdown of a foreign peer.
    ///
    /// An unreachable peer is retried with the delays of [`Reconnect`], even if that is `OFF`. After a
    /// [refusal](ConnectError::is_refusal), the delay for that address grows from 1 s to 15 minutes. An address for which a proxy
    /// has refused the password is not tried again. Each distinct error is logged once per outage, and
    /// [`NApp::connect_error`](crate::NApp::connect_error) returns the last.
    ///
    /// Another `forever` for the same app replaces this one and dials at once, so call it when you have a new credential. A plain
    /// connect does not end it. A target without an app id keeps the first name that its peer gives, and `disconnect` finds it only
    /// from then on.
    ///
    /// ```
    /// # fn example(app: nacp::NApp) -> Result<(), nacp::ConnectError> {
    /// app.connect("control@10.0.0.1:7420").forever()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails only if the target or one of its addresses is invalid, or this app has terminated.
    pub fn forever(self) -> Result<(), ConnectError> {
        self.driver.connect_forever(self.target?, self.dial)
    }
}

pub(crate) fn auth_supplier<F, T, E>(
    credential: impl Fn() -> F + Send + Sync + 'static,
) -> Supplier<Payload>
where
    F: Future<Output = Result<T, E>> + Send + 'static,
    T: Serialize,
    E: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    Supplier::new(move |_| {
        let credential = credential();
        async move { Ok(Payload::new(&credential.await.map_err(E::into)?)?) }
    })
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

use std::fmt;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use nacp_proto::{AppId, Body, Decoded, Inbound, Outcome, PeerInfo, Text};
use nacp_transport_tcp::{Address, Sender};

/// A stage of a connection attempt, in order unless noted. An attempt that needs several connections repeats the stages for each.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum ConnectStage {
    /// Dialling has started.
    Dialling,
    /// The host name was resolved. Transports without host names skip this stage.
    Resolved {
        /// Its addresses, in the order in which they are tried.
        addrs: Vec<SocketAddr>,
    },
    /// The connection is established.
    Connected {
        /// The peer's address, if the transport knows it.
        remote: Option<String>,
        /// The local IP address and port, if the transport has them.
        local: Option<SocketAddr>,
        /// A handle whose [`Sender::close`] breaks the connection, for testing reconnects.
        sender: Sender,
    },
    /// The register has been sent.
    Registering,
    /// The peer acknowledged the register.
    Acknowledged,
    /// The peer responded to the register.
    Answered {
        /// The app that responded.
        app: AppId,
        /// The peer's description of itself, or its `whyNotOk` if it refused.
        answer: Result<PeerInfo, Text>,
    },
    /// Before `Resolved`: the connection goes through an HTTP proxy, so it is the proxy's name that is resolved.
    Proxied {
        /// Its host and port.
        proxy: Address,
    },
    /// Before `Connected`: the proxy has opened the tunnel.
    Tunnelled,
}

/// A callback for the stages of a connection attempt. See `nacp::Connect::on_stage`.
#[derive(Clone, Default)]
pub struct Stages {
    on_stage: Option<Listener<ConnectStage>>,
    on_response: Option<Listener<Inbound>>,
    on_failure: Option<Arc<Mutex<Option<OnFailure>>>>,
}

type OnFailure = Box<dyn FnOnce() + Send>;

type Listener<T> = Arc<dyn Fn(T) + Send + Sync>;

impl Stages {
    /// Calls `listener` with each stage.
    pub fn new(listener: impl Fn(ConnectStage) + Send + Sync + 'static) -> Self {
        Self {
            on_stage: Some(Arc::new(listener)),
            ..Self::default()
        }
    }

    /// Also calls `listener` with the raw response to the register, for diagnostic tools.
    #[must_use]
    pub fn on_response(mut self, listener: impl Fn(Inbound) + Send + Sync + 'static) -> Self {
        self.on_response = Some(Arc::new(listener));
        self
    }

    /// Reports a stage. `stage` is evaluated only if there is a callback.
    pub fn tell(&self, stage: impl FnOnce() -> ConnectStage) {
        if let Some(listener) = &self.on_stage {
            // A panic in the callback must not break the connection.
            let _ = catch_unwind(AssertUnwindSafe(|| listener(stage())));
        }
    }

    /// Calls `callback` if this attempt fails, while dialling or registering, so that a transport can prefer another server next
    /// time. It replaces the attempt's previous callback, and must not block.
    pub fn on_failure(&self, callback: impl FnOnce() + Send + 'static) {
        self.replace_on_failure(Some(Box::new(callback)));
    }

    /// Returns a copy for one attempt, whose owner reports its failure with [`failed`](Self::failed).
    /// A driver passes it to the transport. Its clones share one [failure callback](Self::on_failure).
    #[must_use]
    pub fn for_attempt(&self) -> Self {
        Self {
            on_failure: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// Runs the failure callback of this [attempt](Self::for_attempt), at most once. A panic in it is caught.
    pub fn failed(&self) {
        if let Some(callback) = self.replace_on_failure(None) {
            let _ = catch_unwind(AssertUnwindSafe(callback));
        }
    }

    fn replace_on_failure(&self, callback: Option<OnFailure>) -> Option<OnFailure> {
        std::mem::replace(&mut *self.on_failure.as_ref()?.lock().ok()?, callback)
    }

    /// Reports the stages implied by the peer's first messages, and drops the callback after the register response.
    #[inline]
    pub fn observe(&mut self, messages: &[Inbound]) {
        if self.on_stage.is_none() && self.on_response.is_none() {
            return;
        }
        for inbound in messages {
            let Decoded::Message(message) = &inbound.decoded else {
                continue;
            };
            if matches!(message.body, Body::Ack { .. }) {
                self.tell(|| ConnectStage::Acknowledged);
            }
            if let Body::Response(response) = &message.body {
                self.tell(|| ConnectStage::Answered {
                    app: message.from.clone(),
                    answer: match &response.outcome {
                        Outcome::Ok => {
                            Ok(PeerInfo::from_payload(&response.payload).unwrap_or_default())
                        }
                        Outcome::NotOk { why } => Err(why.clone().unwrap_or_default()),
                    },
                });
                if let Some(listener) = std::mem::take(self).on_response {
                    let _ = catch_unwind(AssertUnwindSafe(|| listener(inbound.clone())));
                }
                return;
            }
        }
    }
}

impl fmt::Debug for Stages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stages").finish_non_exhaustive()
    }
}

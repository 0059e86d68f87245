use std::fmt;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use nacp_proto::{AppId, Body, Decoded, Inbound, Outcome, PeerInfo, Text};
use nacp_transport_tcp::Sender;

/// What an attempt to connect has come to, in the order in which it happens. An attempt may need several connections;
/// each begins anew.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum ConnectStage {
    /// A connection is to be made.
    Dialling,
    /// The name of the other side is resolved. Only of transports that have names.
    Resolved {
        /// Its addresses, in the order in which they are tried.
        addrs: Vec<SocketAddr>,
    },
    /// There is a connection.
    Connected {
        /// The other end, if the transport knows.
        remote: Option<String>,
        /// This end, if it has an address of the internet.
        local: Option<SocketAddr>,
        /// The way to cut the connection under the node, by [`Sender::close`], for whoever tests how links come back.
        sender: Sender,
    },
    /// The register has been sent.
    Registering,
    /// The other side has acknowledged the register.
    Acknowledged,
    /// The other side has answered the register.
    Answered {
        /// Who answered.
        app: AppId,
        /// What it tells of itself; its `whyNotOk` if it refused.
        answer: Result<PeerInfo, Text>,
    },
}

/// Hears of the stages of an attempt: see `nacp::Connect::on_stage`.
#[derive(Clone, Default)]
pub struct Stages(Option<Arc<dyn Fn(ConnectStage) + Send + Sync>>);

impl Stages {
    /// Calls `listener` with each stage.
    pub fn new(listener: impl Fn(ConnectStage) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(listener)))
    }

    /// Tells a stage, if anybody wants to hear it. For transports.
    pub fn tell(&self, stage: impl FnOnce() -> ConnectStage) {
        if let Some(listener) = &self.0 {
            // A panic is its own affair, not that of the connection.
            let _ = catch_unwind(AssertUnwindSafe(|| listener(stage())));
        }
    }

    /// Tells what the first messages of the other side mean. Behind the answer there is nothing more to hear.
    #[inline]
    pub fn observe(&mut self, messages: &[Inbound]) {
        if self.0.is_none() {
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
                self.0 = None;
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

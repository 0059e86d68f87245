//! One attempt to bring an app online.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use nacp_link::DialError;
use nacp_net::{Channel, Stages, Target};
use nacp_proto::Payload;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::connect_error::ConnectError;
use crate::mutex::Mutex;
use crate::reconnect::Reconnect;

/// The options of [`Driver::connect`](crate::Driver::connect).
#[derive(Default)]
#[non_exhaustive]
pub struct Dial {
    /// The credential for the peer's policy. It is sent only to a target that names its app.
    pub auth: Option<Payload>,
    /// How the app is kept online afterwards.
    pub reconnect: Reconnect,
    /// Observes the stages of each attempt.
    pub stages: Stages,
    /// Whether to retry with backoff until the app is online or the error is permanent.
    pub keeps_trying: bool,
    channel: Mutex<Option<Box<Channel>>>,
}

impl Dial {
    /// Uses an established connection instead of the first dial.
    pub fn set_channel(&mut self, channel: Channel) {
        self.channel = Mutex::new(Some(Box::new(channel)));
    }
}

impl fmt::Debug for Dial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dial")
            .field("reconnect", &self.reconnect)
            .finish_non_exhaustive()
    }
}

/// An attempt at one address. It may take several connections in turn, and lives while its outcome is awaited.
pub(crate) struct Attempt {
    pub(crate) target: Target,
    pub(crate) auth: Option<Payload>,
    pub(crate) reconnect: Reconnect,
    pub(crate) stages: Stages,
    channel: Mutex<Option<Box<Channel>>>,
    has_registered: AtomicBool,
    /// Why the last connection failed, if that is known.
    fault: Mutex<Option<ConnectError>>,
    pub(crate) settled: CancellationToken,
    _settle: DropGuard,
}

impl Attempt {
    pub(crate) fn new(target: &Target, dial: &Dial) -> Self {
        let settled = CancellationToken::new();
        Self {
            target: target.clone(),
            // An app that is known only by its own word must not get a credential.
            auth: dial.auth.clone().filter(|_| target.app().is_some()),
            reconnect: dial.reconnect,
            stages: dial.stages.for_attempt(),
            channel: Mutex::new(dial.channel.lock().take()),
            has_registered: AtomicBool::new(false),
            fault: Mutex::default(),
            _settle: settled.clone().drop_guard(),
            settled,
        }
    }

    /// Returns the options with which the reconnect task repeats this attempt.
    pub(crate) fn redial(&self) -> Dial {
        Dial {
            auth: self.auth.clone(),
            reconnect: Reconnect::OFF,
            ..Dial::default()
        }
    }

    pub(crate) fn handle_registered(&self) {
        self.has_registered.store(true, Ordering::Relaxed);
    }

    /// Returns whether the app has accepted this attempt's own register. An attempt also succeeds if the app comes online on
    /// another connection.
    pub(crate) fn has_registered(&self) -> bool {
        self.has_registered.load(Ordering::Relaxed)
    }

    pub(crate) fn take_channel(&self) -> Option<Channel> {
        self.channel.lock().take().map(|channel| *channel)
    }

    pub(crate) fn failed(&self, fault: ConnectError) {
        *self.fault.lock() = Some(fault);
    }

    /// Returns whether the outcome of one attempt holds for the other.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.target == other.target && self.auth == other.auth
    }

    pub(crate) fn error(&self, error: DialError) -> ConnectError {
        match self.fault.lock().take() {
            Some(fault) if error == DialError::TransportClosed => fault,
            Some(_) | None => ConnectError::Register(error),
        }
    }
}

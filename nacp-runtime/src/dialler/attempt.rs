//! One attempt to bring an app online.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use nacp_link::DialError;
use nacp_net::{Stages, Target};
use nacp_proto::Payload;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::standing_target::Forever;
use super::supplier::Supplier;
use crate::dialler::reconnect::Reconnect;
use crate::error::connect::ConnectError;
use crate::sync::mutex::Mutex;

/// The options of [`Driver::connect`](crate::Driver::connect).
#[derive(Default)]
#[non_exhaustive]
pub struct Dial {
    /// The credential for the peer's policy. It is sent only to a target that names its app.
    pub auth: Option<Payload>,
    /// Replaces `auth` before each attempt.
    pub auth_with: Option<Supplier<Payload>>,
    /// Returns its target with new HTTP headers, before each attempt.
    pub http_headers_with: Option<Supplier<Target>>,
    /// How the app is kept online afterwards.
    pub reconnect: Reconnect,
    /// Observes the stages of each attempt.
    pub stages: Stages,
    /// Whether to retry with backoff until the app is online or the error is permanent.
    pub keeps_trying: bool,
    /// Whether to redial early if the app drains. It has no effect unless the app is kept online afterwards.
    pub leaves_on_drain: bool,
    pub(crate) forever: Option<Arc<Forever>>,
}

impl fmt::Debug for Dial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dial")
            .field("reconnect", &self.reconnect)
            .finish_non_exhaustive()
    }
}

/// Where `auth` and the HTTP headers come from.
#[derive(Clone, Copy)]
pub(crate) struct Credentials([Origin; 2]);

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Origin {
    None,
    Fixed,
    Function,
}

impl Credentials {
    pub(crate) fn of(target: &Target, dial: &Dial) -> Self {
        let auth = (dial.auth.is_some(), dial.auth_with.is_some());
        let headers = (target.has_http_headers(), dial.http_headers_with.is_some());
        Self([auth, headers].map(|kind| match kind {
            (_, true) => Origin::Function,
            (true, false) => Origin::Fixed,
            (false, false) => Origin::None,
        }))
    }

    /// Returns whether these can replace `other` without losing a credential or its renewal.
    pub(crate) fn cover(self, other: Self) -> bool {
        self.0.iter().zip(&other.0).all(|(own, other)| own >= other)
    }
}

/// An attempt at one address. It may take several connections in turn, and lives while its outcome is awaited.
pub(crate) struct Attempt {
    pub(crate) target: Target,
    pub(crate) auth: Option<Payload>,
    pub(crate) auth_with: Option<Supplier<Payload>>,
    http_headers_with: Option<Supplier<Target>>,
    pub(crate) forever: Option<Arc<Forever>>,
    pub(crate) reconnect: Reconnect,
    pub(crate) leaves_on_drain: bool,
    pub(crate) stages: Stages,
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
            auth_with: dial.auth_with.clone().filter(|_| target.app().is_some()),
            http_headers_with: dial.http_headers_with.clone(),
            forever: dial.forever.clone(),
            reconnect: dial.reconnect,
            leaves_on_drain: dial.leaves_on_drain,
            stages: dial.stages.for_attempt(),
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
            auth_with: self.auth_with.clone(),
            http_headers_with: self.http_headers_with.clone(),
            reconnect: Reconnect::OFF,
            leaves_on_drain: self.leaves_on_drain,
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

use std::io;
use std::ops::{Deref, DerefMut};

use nacp::StartError;
use nacp::connection::TransportError;
use serde::Serialize;

use crate::error::exit::Exit;
use crate::error::password::masked;
use crate::error::reasons::{self, Met};

/// The stage at which an app behind a gateway is first reached.
pub(crate) const INTRODUCE: &str = "introduce";

/// Why a command did not do what it was asked for: a sentence for people, a word for scripts, and
/// what to try.
///
/// Small, because it is the rare half of every result.
#[derive(Debug, Clone, Serialize)]
#[serde(transparent)]
pub(crate) struct Failure(Box<Details>);

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Details {
    #[serde(skip)]
    pub(crate) exit: Exit,
    /// Whether people have read it.
    #[serde(skip)]
    pub(crate) is_told: bool,
    /// Whether a connect must not be repeated, although its reason suggests an outage. A proxy could lock the account, for one.
    #[serde(skip)]
    pub(crate) needs_other_settings: bool,
    /// What was being done.
    pub(crate) stage: &'static str,
    /// The specification's word where there is one.
    pub(crate) reason: String,
    pub(crate) message: String,
    /// What came with the peer's no.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payload: Option<serde_json::Value>,
    /// What the reason means, and when it goes away by itself; of a refusal.
    #[serde(flatten)]
    pub(crate) explained: Option<Explained>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hint: Option<String>,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct Explained {
    pub(crate) meaning: &'static str,
    pub(crate) heals: &'static str,
}

impl Failure {
    /// A failure with the hint that belongs to its reason, if there is one.
    pub(crate) fn new(
        exit: Exit,
        stage: &'static str,
        reason: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        let reason = reason.into();
        let known = reasons::find(&reason).filter(|known| known.met != Met::Here);
        let hint = known.map(|known| known.advice.to_owned());
        Self(Box::new(Details {
            exit,
            is_told: false,
            needs_other_settings: false,
            stage,
            reason,
            message: masked(message.into()),
            payload: None,
            explained: None,
            hint,
        }))
    }

    /// Adds the explanation of the reason code, if there is one.
    #[must_use]
    pub(crate) fn explained(mut self) -> Self {
        self.explained = reasons::find(&self.reason).map(|known| Explained {
            meaning: known.meaning,
            heals: known.heals,
        });
        self
    }

    #[must_use]
    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(masked(hint.into()));
        self
    }

    /// What kind of no the peer's was, if it says so.
    pub(crate) fn kind(&self) -> Option<&str> {
        self.payload.as_ref()?.get("kind")?.as_str()
    }

    /// Whether the request and its job disagree about streams. Only the message tells that from a missing feature of a hub.
    pub(crate) fn is_about_streams(&self) -> bool {
        self.kind() == Some("unsupported") && self.message.contains(" stream")
    }

    /// Whether it would be no use to try again.
    pub(crate) fn ends_everything(&self) -> bool {
        matches!(self.exit, Exit::Usage | Exit::Local | Exit::Interrupted)
    }

    /// Returns whether a first connect would fail in the same way again.
    #[cfg(any(feature = "mcp", feature = "server"))]
    pub(crate) fn is_permanent(&self) -> bool {
        const REASONS: [&str; 6] = [
            "unauthorized",
            "version-mismatch",
            "expect-mismatch",
            "unknown-issuer",
            "other-name",
            "distrusted",
        ];
        self.ends_everything()
            || self.needs_other_settings
            // An app behind a gateway is asked again at each introduction.
            || (REASONS.contains(&self.reason.as_str()) && self.stage != INTRODUCE)
    }

    /// What the user asked for cannot be.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(Exit::Usage, "usage", "usage", message)
    }

    /// Something of this machine is in the way: a file, a port, a pipe.
    pub(crate) fn local(stage: &'static str, message: impl Into<String>) -> Self {
        Self::new(Exit::Local, stage, "local", message)
    }

    pub(crate) fn interrupted(stage: &'static str) -> Self {
        Self::new(Exit::Interrupted, stage, "interrupted", "interrupted")
    }

    pub(crate) fn timed_out(stage: &'static str, message: impl Into<String>) -> Self {
        Self::new(Exit::TimedOut, stage, "timeout", message)
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        let failure = |stage| Self::local(stage, error.to_string());
        let StartError::Listen { address, why } = &error else {
            return failure(if matches!(error, StartError::Jobs(_)) {
                "store"
            } else {
                "start"
            });
        };
        if let TransportError::Io(cause) = why
            && matches!(
                cause.kind(),
                io::ErrorKind::AddrInUse | io::ErrorKind::AddrNotAvailable
            )
            && !address.starts_with("unix:")
        {
            return failure("listen").hint(PORT_HINT);
        }
        failure("listen")
    }
}

const PORT_HINT: &str =
    "the port may be in use, or the address may not be local; port 0 picks a free port";

impl Deref for Failure {
    type Target = Details;

    fn deref(&self) -> &Details {
        &self.0
    }
}

impl DerefMut for Failure {
    fn deref_mut(&mut self) -> &mut Details {
        &mut self.0
    }
}

/// What ends a command early.
#[derive(Debug)]
pub(crate) enum Stop {
    Failed(Failure),
    /// As [`Failed`](Self::Failed), and standard output has its document already.
    Told(Failure),
    /// Standard output takes nothing more.
    Output(io::Error),
    /// The output is complete; exit with this code from another convention, such as Nagios's.
    Status(u8),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

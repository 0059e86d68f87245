//! Errors as plain data, from which the package raises its own exceptions.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::OnceLock;

use nacp::events::SubscribeError;
use nacp::hub::{JobResult, ScheduleError};
use nacp::jobs::{CheckpointError, Interrupted};
use nacp::proto::{PayloadError, PayloadReadError};
use nacp::{
    AppIdError, ConnectError, HandlerError, Rejection, RequestError, SendError, StartError,
    Undelivered,
};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyType;
use serde::{Deserialize, Serialize};

/// The package's exception classes, by name. They have no constructors in Python.
static CLASSES: OnceLock<HashMap<String, Py<PyType>>> = OnceLock::new();

#[pyfunction]
pub(crate) fn set_error_classes(classes: HashMap<String, Py<PyType>>) {
    let _ = CLASSES.set(classes);
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Failure {
    class: &'static str,
    reason: String,
    message: String,
}

impl Failure {
    pub(crate) fn new(class: &'static str, reason: &str, message: impl Display) -> Self {
        Self {
            class,
            reason: reason.to_owned(),
            message: message.to_string(),
        }
    }

    /// The caller has passed something that no retry can fix.
    pub(crate) fn invalid(message: impl Display) -> Self {
        Self::new("ValueError", "", message)
    }

    pub(crate) fn closed() -> Self {
        Self::new("Closed", "terminated", "the app has been closed")
    }

    /// Returns the error that joining a job would give.
    pub(crate) fn of_outcome(job: &JobResult) -> Option<Self> {
        let (why, payload) = job.why.as_deref().zip(job.result.clone())?;
        Some(RequestError::from(Rejection::from(HandlerError::custom(why, payload))).into())
    }

    /// Says how many jobs an operation had dealt with when it failed.
    pub(crate) fn after(mut self, jobs: u64) -> Self {
        if jobs > 0 {
            self.message = format!("{} (after {jobs} jobs)", self.message);
        }
        self
    }

    pub(crate) fn with_note(mut self, note: impl Display) -> Self {
        self.message = format!("{} ({note})", self.message);
        self
    }

    pub(crate) fn is_undelivered(&self, reason: Undelivered) -> bool {
        self.class == "Undelivered" && self.reason == reason.as_str()
    }

    pub(crate) fn is_forbidden(&self) -> bool {
        self.class == "Refused" && self.reason == "forbidden"
    }

    /// Returns whether it is how a job has ended.
    pub(crate) fn is_outcome(&self) -> bool {
        matches!(self.class, "Failed" | "Aborted")
    }

    fn undelivered(reason: Undelivered, message: impl Display) -> Self {
        match reason {
            Undelivered::Terminated => Self::closed(),
            Undelivered::Timeout => Self::new(
                "Timeout",
                reason.as_str(),
                format!("{message}; it may have been handled"),
            ),
            Undelivered::Unreachable => Self::new("Timeout", reason.as_str(), message),
            Undelivered::SelfAddressed => Self::new(
                "NotFound",
                "not-found",
                "this app's own hub has no such job",
            ),
            Undelivered::Refused => Self::new("Refused", reason.as_str(), message),
            _ => Self::new("Undelivered", reason.as_str(), message),
        }
    }
}

impl From<Failure> for PyErr {
    fn from(failure: Failure) -> Self {
        let Some(class) = CLASSES.get().and_then(|classes| classes.get(failure.class)) else {
            return PyValueError::new_err(failure.message);
        };
        // Only a call from Python converts a failure, so this thread is attached already.
        Python::attach(|py| {
            Self::from_type(class.bind(py).clone(), (failure.message, failure.reason))
        })
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        #[derive(Default, Deserialize)]
        struct Details {
            kind: Option<String>,
        }
        if let Some(reason) = error.undelivered() {
            return Self::undelivered(reason, error);
        }
        let Some(rejection) = error.rejection() else {
            return Self::invalid(error);
        };
        let Details { kind } = rejection.payload.decode().unwrap_or_default();
        let class = match error {
            _ if kind.as_deref() == Some("bad-argument") => "BadArgument",
            RequestError::NotFound(_) => "NotFound",
            RequestError::Refused(_) => "Refused",
            RequestError::Aborted(_) => "Aborted",
            // Its reason and its message tell the two apart.
            RequestError::Expired(_) | RequestError::UnknownHere(_) => "Expired",
            _ => "Failed",
        };
        let reason = kind.as_deref().or(error.why());
        Self::new(class, reason.unwrap_or_default(), rejection)
    }
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Undelivered(reason) => Self::undelivered(reason, error),
            _ => Self::invalid(error),
        }
    }
}

impl From<SubscribeError> for Failure {
    fn from(error: SubscribeError) -> Self {
        match &error {
            SubscribeError::Undelivered(reason) => Self::undelivered(*reason, error),
            SubscribeError::Unreachable(_) => Self::undelivered(Undelivered::Unreachable, error),
            SubscribeError::Rejected { why } => {
                Self::new("Refused", why.as_deref().unwrap_or_default(), &error)
            }
            _ => Self::invalid(error),
        }
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let reason = match &error {
            ConnectError::Target(_) => return Self::invalid(error),
            ConnectError::Register(refusal) => refusal.as_str(),
            ConnectError::Fault { reason } => reason,
            ConnectError::Exposed => "exposed",
            _ => "unreachable",
        };
        match std::error::Error::source(&error) {
            Some(cause) => Self::new("ConnectError", reason, format!("{error}: {cause}")),
            None => Self::new("ConnectError", reason, &error),
        }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Open { address } => Self::invalid(format!(
                "refusing to listen on `{address}` without authentication: pass `secrets` or a `tls` with a CA, or use loopback"
            )),
            StartError::App(_) | StartError::DuplicateHandler(_) | StartError::Schedule(_) => {
                Self::invalid(error)
            }
            _ => Self::new("StartError", "start", error),
        }
    }
}

impl From<CheckpointError> for Failure {
    fn from(error: CheckpointError) -> Self {
        Self::new("Refused", "checkpoint", error)
    }
}

impl From<Interrupted> for Failure {
    fn from(reason: Interrupted) -> Self {
        match reason {
            Interrupted::Cancelled(cause) => Self::new("Interrupted", cause.as_str(), reason),
            _ => Self::new("Interrupted", "aborted", "the job was aborted"),
        }
    }
}

macro_rules! invalid {
    ($($error:ty),+) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Self::invalid(error)
            }
        }
    )+};
}

invalid!(AppIdError, PayloadError, PayloadReadError, ScheduleError);

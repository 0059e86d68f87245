//! The errors of a run, and the responses that they become.

use std::io;
use std::process::ExitStatus;

use nacp::jobs::Interrupted;
use nacp::{HandlerError, Payload};
use serde_json::json;
use thiserror::Error;

use crate::value::ValueError;
use crate::value::template::ExpandError;

/// Why a run has no result.
#[derive(Debug, Error)]
pub(super) enum AttemptError {
    #[error(transparent)]
    Argument(#[from] ExpandError),
    #[error("cannot run the command: {0}")]
    Io(#[from] io::Error),
    /// A fault of this machine, which must not fail one queued job after another.
    #[error("cannot start the command on this machine: {0}")]
    Unavailable(io::Error),
    /// The program's exit says nothing about the job, since a signal may have caused it.
    #[error("the worker's machine or service is shutting down")]
    #[cfg_attr(windows, expect(dead_code, reason = "only a supervisor reports it"))]
    Shutdown,
    #[error("the command ended ({status}){}", .last_line.as_ref().map_or_default(|line| format!(": {line}")))]
    Failed {
        status: ExitStatus,
        last_line: Option<String>,
    },
    #[error("standard output exceeds {} MiB; write large results to a file, or start the worker with --stdout log", .limit >> 20)]
    TooLarge { limit: usize },
    #[error("standard output is not one JSON value: {0}")]
    NotJson(#[from] serde_json::Error),
    #[error("cannot encode the result: {0}")]
    Result(#[from] ValueError),
    #[error(transparent)]
    Interrupted(#[from] Interrupted),
}

impl AttemptError {
    /// Classifies an error from before the program's start. An oversized argument or a NUL in a key fails on every machine.
    pub(super) fn at_start(self) -> Self {
        use io::ErrorKind::{ArgumentListTooLong, InvalidInput};
        let Self::Io(error) = self else { return self };
        if matches!(error.kind(), ArgumentListTooLong | InvalidInput) {
            Self::Io(error)
        } else {
            Self::Unavailable(error)
        }
    }

    pub(super) fn to_response(&self) -> HandlerError {
        let error = self.to_string();
        let refusal = if let Self::Argument(_) = self {
            // A hub does not retry this kind.
            json!({"error": error, "kind": "bad-argument"})
        } else if let Self::Shutdown = self {
            json!({"error": error, "isUnavailable": true, "hasStarted": true})
        } else if let Self::Unavailable(_) = self {
            json!({"error": error, "isUnavailable": true})
        } else {
            return HandlerError::failed(error);
        };
        Payload::new(&refusal).map_or_else(HandlerError::from, |payload| {
            HandlerError::custom("processor-rejected", payload)
        })
    }
}

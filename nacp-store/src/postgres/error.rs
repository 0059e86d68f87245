use std::error::Error as _;
use std::{fmt, io};

use thiserror::Error;
use tokio::time::error::Elapsed;
use tokio_postgres::error::{DbError, Severity, SqlState};

use crate::storage::WriteError;

/// An error from [`PostgresStore::connect`](crate::PostgresStore::connect).
#[derive(Debug, Clone, Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct ConnectStoreError {
    /// The category of the cause.
    pub kind: ConnectStoreErrorKind,
    message: String,
}

/// The category of a [`ConnectStoreError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectStoreErrorKind {
    /// The URL is invalid, or a file that it names cannot be used.
    InvalidSettings,
    /// The server is unreachable, starting, overloaded or read-only. Retrying may help.
    Unavailable,
    /// Authentication or certificate verification failed, the database or a privilege is missing, or the
    /// server is a transaction pooler.
    Refused,
    /// The server is too old, or a later release created the tables.
    UnsupportedVersion,
}

impl ConnectStoreError {
    pub(super) fn new(server: impl fmt::Display, fault: &Fault) -> Self {
        Self {
            kind: fault.kind(),
            message: format!("cannot open the jobs in {server}: {fault}"),
        }
    }
}

/// The cause of an error, without the server's name.
#[derive(Debug, Error)]
pub(super) enum Fault {
    #[error("{0}")]
    Settings(String),
    #[error("the server is too old: use PostgreSQL 14 or later")]
    OldServer,
    #[error("the tables have version {0}, which needs a later release of nacp")]
    Version(i64),
    #[error("the table nacp_meta is damaged: restore a backup")]
    Damaged,
    #[error("{}", describe(.0))]
    Driver(#[from] tokio_postgres::Error),
    #[error("the server did not respond in time")]
    Timeout(#[from] Elapsed),
    /// No host could be used. The message has each one's cause.
    #[error("{1}")]
    Hosts(ConnectStoreErrorKind, String),
    #[error(
        "the server is a transaction pooler: connect directly, or through a pool in session mode"
    )]
    Pooler,
    #[error("the server is read-only")]
    ReadOnly,
    #[error("the connection was lost")]
    Retired,
    #[error("the wait for a synchronous replica was cancelled")]
    Unreplicated,
    #[error(
        "the store went back in time, as after a restore or the promotion of a lagging replica; the hub must load it again"
    )]
    Rewound,
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl Fault {
    /// Combines the failures of all hosts. One that retrying cannot cure decides the kind, so that a host that is down does not
    /// hide a wrong password.
    pub(super) fn of_hosts(failures: Vec<(String, Self)>) -> Self {
        let failures = match <[_; 1]>::try_from(failures) {
            Ok([(_, fault)]) => return fault,
            Err(failures) => failures,
        };
        let mut kinds = failures.iter().map(|(_, fault)| fault.kind());
        let kind = kinds.find(|kind| *kind != ConnectStoreErrorKind::Unavailable);
        let causes: Vec<_> = failures
            .iter()
            .map(|(host, fault)| format!("{host}: {fault}"))
            .collect();
        Self::Hosts(
            kind.unwrap_or(ConnectStoreErrorKind::Unavailable),
            causes.join("; "),
        )
    }

    fn kind(&self) -> ConnectStoreErrorKind {
        match self {
            Self::Settings(_) => ConnectStoreErrorKind::InvalidSettings,
            Self::OldServer | Self::Version(_) => ConnectStoreErrorKind::UnsupportedVersion,
            Self::Driver(error) if is_transient(error) => ConnectStoreErrorKind::Unavailable,
            Self::Timeout(_)
            | Self::Write(_)
            | Self::ReadOnly
            | Self::Retired
            | Self::Rewound
            | Self::Unreplicated => ConnectStoreErrorKind::Unavailable,
            Self::Driver(_) | Self::Damaged | Self::Pooler => ConnectStoreErrorKind::Refused,
            Self::Hosts(kind, _) => *kind,
        }
    }

    /// Returns whether the server reported that it rolled the statement back. A fatal error, in contrast, can follow the commit.
    pub(super) fn is_rollback(&self) -> bool {
        matches!(self, Self::Driver(error)
            if error.as_db_error().and_then(DbError::parsed_severity) == Some(Severity::Error))
    }

    pub(super) fn is_lock_timeout(&self) -> bool {
        matches!(self, Self::Driver(error) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE))
    }

    /// Returns whether the handle must stop using the store.
    pub(super) const fn is_fencing(&self) -> bool {
        matches!(self, Self::Write(WriteError::Fenced) | Self::Rewound)
    }
}

pub(super) fn invalid(message: impl Into<String>) -> Fault {
    Fault::Settings(message.into())
}

/// Leaves out the details of a server error, which can quote job data.
pub(super) fn describe(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => error.message().to_owned(),
        (None, Some(source)) => format!("{error}: {source}"),
        (None, None) => error.to_string(),
    }
}

fn is_transient(error: &tokio_postgres::Error) -> bool {
    if let Some(state) = error.code() {
        // Connection exception, insufficient resources, operator intervention.
        return matches!(state.code().get(..2), Some("08" | "53" | "57"))
            || *state == SqlState::LOCK_NOT_AVAILABLE;
    }
    // rustls reports a rejected certificate as invalid data.
    let source = error
        .source()
        .and_then(|source| source.downcast_ref::<io::Error>());
    error.is_closed() || source.is_some_and(|source| source.kind() != io::ErrorKind::InvalidData)
}

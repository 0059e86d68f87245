//! What commands share to reach an app: targets, contexts, dialling, probes, calls and jobs.

pub(crate) mod audience;
pub(crate) mod call;
pub(crate) mod config;
#[cfg(unix)]
pub(crate) mod descriptors;
pub(crate) mod dial;
pub(crate) mod flood;
pub(crate) mod job_key;
pub(crate) mod jobs;
pub(crate) mod numbered;
pub(crate) mod offers;
pub(crate) mod options;
pub(crate) mod probe;
pub(crate) mod target;
pub(crate) mod tls;
#[cfg(feature = "validation")]
mod validation;
pub(crate) mod words;

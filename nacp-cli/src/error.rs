//! Failures, exit codes and reasons.

pub(crate) mod exit;
pub(crate) mod failure;
pub(crate) mod features;
pub(crate) mod password;
pub(crate) mod reasons;

//! Limits that the worker and its supervisors share.

use std::time::Duration;

/// A machine's shutdown signals the program, its supervisor and the worker in no fixed order. This is how far apart they may be.
pub(super) const SHUTDOWN_LAG: Duration = Duration::from_secs(1);

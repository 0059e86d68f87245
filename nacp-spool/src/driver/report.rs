//! Turns the engine's notices into warnings, logs and metrics (specification, 19.4.4).

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use nacp::NApp;
use serde::{Deserialize, Serialize};

use crate::effect::Notice;
use crate::record::Destination;
use crate::status::Status;

/// A spool that evicts for a week must not fill the device with its log. The next line counts what was left out.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The value of the local event [`Warning::EVENT`]. Remote apps cannot subscribe to it.
///
/// ```
/// # fn example(app: nacp::NApp) -> Result<(), nacp::events::ListenError> {
/// use nacp_spool::Warning;
///
/// app.listen(Warning::EVENT, |event| {
///     if let Ok(warning) = event.payload().decode::<Warning>() {
///         eprintln!("{}: {}", warning.reason, warning.count);
///     }
/// })?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Warning {
    /// What has happened. Later releases may add reasons.
    ///
    /// | Reason | Meaning |
    /// | --- | --- |
    /// | `dead-letter` | A call has become a dead letter. |
    /// | `evicted` | Records or dead letters have been evicted. |
    /// | `damaged` | Records could not be read back, or their file has vanished. They are lost. A power cut can also leave such a gap among sends that had not returned. |
    /// | `torn` | At the open, a file ended in an incomplete record. That is usual after a power cut. |
    /// | `full` | Sends have begun to wait for room, or to be refused. It is repeated once the destination has been half empty. |
    /// | `other-user` | Records wait, because the destination knows the app as another user than theirs. |
    /// | `storage` | The disk has failed. |
    pub reason: String,
    /// The spool's path.
    pub path: String,
    /// The [`Destination`], if one is concerned and known.
    pub destination: Option<String>,
    /// The number of evicted, damaged or waiting records, or of torn files. Otherwise 1.
    pub count: u64,
    /// The id of the dead letter.
    pub id: Option<String>,
    /// The error of the dead letter or of the disk.
    pub error: Option<String>,
}

impl Warning {
    /// The name of the event. Listen before the spool is opened, to get the warnings of its recovery too.
    pub const EVENT: &str = "nacp:internal:spool:warning";
}

pub(super) struct Reporter {
    app: NApp,
    path: String,
    /// For each reason, when it may be logged again, and the count since it last was.
    logged: HashMap<&'static str, (Instant, u64)>,
    #[cfg(feature = "metrics")]
    metrics: super::metrics::Metrics,
}

impl Reporter {
    pub(super) fn new(app: &NApp, path: &Path) -> Self {
        let path = path.display().to_string();
        Self {
            #[cfg(feature = "metrics")]
            metrics: super::metrics::Metrics::new(app.app_id(), &path),
            app: app.clone(),
            path,
            logged: HashMap::new(),
        }
    }

    pub(super) fn report(&mut self, now: Instant, to: Option<&Destination>, notice: &Notice) {
        let (reason, message, count) = describe(notice);
        #[cfg(feature = "metrics")]
        self.metrics.count(reason, count);
        let (id, error) = match notice {
            Notice::DeadLetter(id, error) => (Some(id.to_string()), Some(error.to_string())),
            Notice::Retrying(error) => (None, Some(error.to_string())),
            Notice::Storage(error) => (None, Some(error.to_string())),
            Notice::Evicted(_)
            | Notice::Damaged(_)
            | Notice::Torn(_)
            | Notice::Full
            | Notice::Waiting(_) => (None, None),
        };
        let warning = Warning {
            reason: reason.to_owned(),
            path: self.path.clone(),
            destination: to.map(Destination::to_string),
            count,
            id,
            error,
        };
        self.log(now, reason, message, &warning);
        // A retry loses nothing, and an outage would give one for each probe.
        if !matches!(notice, Notice::Retrying(_)) {
            drop(self.app.emit(Warning::EVENT, &warning));
        }
    }

    fn log(&mut self, now: Instant, reason: &'static str, message: &str, warning: &Warning) {
        let (due, unlogged) = self.logged.entry(reason).or_insert((now, 0));
        *unlogged = unlogged.saturating_add(warning.count);
        if *due <= now {
            *due = now + LOG_INTERVAL;
            tracing::warn!(
                path = warning.path,
                destination = warning.destination,
                count = std::mem::take(unlogged),
                id = warning.id,
                error = warning.error,
                "{message}"
            );
        }
    }

    #[cfg(feature = "metrics")]
    pub(super) fn publish(&mut self, status: &Status) {
        self.metrics.publish(status);
    }

    #[cfg(not(feature = "metrics"))]
    pub(super) const fn publish(&mut self, _: &Status) {}
}

/// Returns the reason, the log's message and the count.
const fn describe(notice: &Notice) -> (&'static str, &'static str, u64) {
    match *notice {
        Notice::DeadLetter(..) => ("dead-letter", "a spooled call has become a dead letter", 1),
        Notice::Evicted(count) => (
            "evicted",
            "the spool is full, and has evicted records",
            count,
        ),
        Notice::Damaged(count) => ("damaged", "the spool has skipped damaged records", count),
        Notice::Torn(count) => ("torn", "the spool has discarded an incomplete write", count),
        Notice::Full => ("full", "the spool is full, so sends wait or are refused", 1),
        Notice::Waiting(count) => (
            "other-user",
            "spooled calls wait, because they were made by another user, or before the user was known: if they belong to the device, \
             open the spool with `.any_user()`",
            count,
        ),
        Notice::Storage(_) => ("storage", "the spool's disk has failed", 1),
        Notice::Retrying(_) => ("retry", "a spooled call has failed, and will be retried", 1),
    }
}

//! What a shutdown has left undone (specification, 12.6).

use nacp_proto::AppId;
use serde::Serialize;

/// The most app ids in a log line.
const LOGGED_APPS: usize = 5;

/// What a graceful shutdown has left undone. It is also logged as a warning.
///
/// Calls, signals and responses are not listed, because their caller gets an error.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Leftovers {
    /// The apps that may have missed events: some were still queued, or the app has not confirmed the last ones that were sent.
    pub subscribers: Vec<AppId>,
    /// The events that were still queued for those apps. Events that were in transit are not counted.
    pub events: u64,
    /// The jobs that were refused or may be lost after their handles were dropped, since the app started.
    pub jobs: u64,
    /// The handlers that were still running when the limit of a drain expired.
    pub handlers: usize,
}

impl Leftovers {
    /// Returns whether nothing is left.
    pub const fn is_empty(&self) -> bool {
        self.subscribers.is_empty() && self.jobs == 0 && self.handlers == 0
    }

    pub(crate) fn add_subscriber(&mut self, app: &AppId, queued: u64) {
        self.subscribers.push(app.clone());
        self.events += queued;
    }

    pub(crate) fn log_events(&self) {
        let (apps, queued) = (self.subscribers.len(), self.events);
        if apps > 0 {
            let first = self.subscribers.iter().take(LOGGED_APPS);
            let first = Vec::from_iter(first.map(AppId::as_str)).join(", ");
            tracing::warn!(
                apps,
                first,
                queued,
                "closed links before their subscribers had confirmed every event"
            );
        }
    }
}

//! Asks a hub why the job of a call does not start.

use std::time::Duration;

use nacp::AppId;
use nacp::hub::{JobQuery, JobRecord};
use tokio::time::Instant;

use crate::client::dial::Session;
use crate::client::jobs::scheduling;
use crate::error::exit::Exit;

/// A shorter wait needs no explanation, and so costs the hub no query.
const PATIENCE: Duration = Duration::from_secs(2);

const INTERVAL: Duration = Duration::from_secs(10);

/// The hub announces that a job waits, but the reason is only in its record.
#[derive(Default)]
pub(super) struct Inquiry {
    due: Option<Instant>,
    /// The last reason that has been reported.
    reason: Option<String>,
    /// Whether the app is not a hub, or withholds the record.
    is_futile: bool,
}

impl Inquiry {
    /// Returns when to read the record next.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due.filter(|_| !self.is_futile)
    }

    pub(super) fn set_waiting(&mut self, is_waiting: bool) {
        if is_waiting {
            self.due.get_or_insert_with(|| Instant::now() + PATIENCE);
        } else {
            (self.due, self.reason) = (None, None);
        }
    }

    pub(super) async fn read(
        &mut self,
        (session, hub): (&Session, &AppId),
        (name, key): (&str, Option<&str>),
        deadline: Instant,
    ) -> Option<JobRecord> {
        self.due = Some(Instant::now() + INTERVAL);
        self.is_futile |= key.is_none();
        let mut query = JobQuery::default();
        (query.name, query.key) = (Some(name.to_owned()), Some(key?.to_owned()));
        let page = session.node.job_history(hub, &query);
        let page = session.answer("call", deadline, page).await;
        self.is_futile |= page.as_ref().is_err_and(|it| it.exit == Exit::SaidNo);
        // For an operator, the jobs of several users can match.
        let [job] = page.ok()?.jobs.try_into().ok()?;
        Some(job)
    }

    pub(super) fn is_news(&self, job: &JobRecord) -> bool {
        self.reason != job.wait_reason
    }

    /// Returns why the job waits, which then is no news.
    pub(super) fn report(&mut self, job: &JobRecord) -> Option<String> {
        self.reason.clone_from(&job.wait_reason);
        scheduling::why(job)
    }
}

//! Shows the progress of a batch until its jobs have finished.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget};
use nacp::hub::JobQuery;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::SubmitArgs;
use super::roster::Review;
use crate::client::jobs::batch::{Counts, OUTCOME_LOST, jobs};
use crate::client::jobs::history::{History, UNFINISHED};
use crate::client::jobs::waiting::{self, BUSY_WORKERS, DELAY};
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;
use crate::ui::meter::{Meter, live_text};
use crate::ui::output::Notes;

/// The pause between polls doubles from the first value to the second, so that a short batch ends promptly.
const POLL: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(250)];

/// How long a batch may stand still before the hub is asked why.
const STALL: Duration = Duration::from_secs(1);

/// The interval between progress lines where there is no bar.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// The jobs of one name in a batch.
pub(super) struct Awaited<'a> {
    batch: &'a str,
    name: &'a str,
    /// `None` if the command has submitted nothing, and only waits.
    own: Option<Review>,
    /// The most jobs that the batch has had.
    most: u64,
    /// The batch that the command's jobs wait for.
    after: Option<&'a str>,
    /// Whether the command has submitted an empty batch that waits. That has one job, until the wait ends in success.
    has_placeholder: bool,
    /// Whether the hub had the batch at the last poll.
    exists: bool,
    /// The failures that it has lost: the fewest during the wait, and now.
    lost_errors: [u64; 2],
}

impl<'a> Awaited<'a> {
    pub(super) fn new(
        batch: &'a str,
        name: &'a str,
        own: Option<Review>,
        args: &'a SubmitArgs,
    ) -> Self {
        let after = args.scheduling.awaited_batch();
        let has_placeholder = args.allow_empty && own.is_none() && after.is_some();
        Self {
            batch,
            name,
            own,
            most: 0,
            after,
            has_placeholder,
            exists: false,
            lost_errors: [u64::MAX, 0],
        }
    }

    /// Keeps `counts` current until no job is unfinished.
    pub(super) async fn wait(
        &mut self,
        history: &History<'_>,
        counts: &mut Counts,
        notes: Notes,
    ) -> Result<(), Failure> {
        let (mut view, mut pause) = (View::new(notes), POLL[0]);
        let (mut changed, mut asked, mut obstacle) = (Instant::now(), Instant::now(), None);
        loop {
            let batches = history.batches(Some(self.batch)).await?;
            let part = batches.iter().find(|batch| batch.job == self.name);
            let before = std::mem::replace(counts, part.map_or_default(Counts::from));
            let lost_errors = part.map_or(0, |batch| batch.lost_unsuccessful);
            self.lost_errors = [self.lost_errors[0].min(lost_errors), lost_errors];
            self.exists = part.is_some();
            self.most = self.most.max(counts.total());
            let is_done = match &mut self.own {
                _ if counts.unfinished() > 0 => false,
                Some(own) => own.advance(history, self.name).await?,
                None => true,
            };
            if is_done {
                return Ok(());
            }
            let now = Instant::now();
            if counts.finished() != before.finished() {
                (changed, obstacle) = (now, None);
            } else if history.plan.is_limited && now - changed > history.plan.timeout {
                let message = format!("no job has finished within {:?}", history.plan.timeout);
                return Err(Failure::timed_out("submit", message).hint("increase --timeout"));
            } else if now - changed.max(asked) > STALL {
                (asked, obstacle) = (now, self.obstacle(history).await);
            }
            view.show(counts, obstacle.as_deref(), now);
            sleep(pause).await;
            pause = POLL[1].min(pause * 2);
        }
    }

    /// Returns why no job starts, if this app may know.
    async fn obstacle(&self, history: &History<'_>) -> Option<String> {
        let mut query = JobQuery::default();
        (query.batch, query.name) = (Some(self.batch.to_owned()), Some(self.name.to_owned()));
        query.stages = UNFINISHED.to_vec();
        let newest = history.list(query, 1).await.ok()?.pop()?;
        match newest.wait_reason.as_deref()? {
            // Busy workers make progress, and the counts show delays.
            BUSY_WORKERS | DELAY => None,
            reason => Some(escaped(waiting::phrase(reason, newest.after.as_deref()))),
        }
    }

    /// Fails unless each of the command's jobs has its result at the hub, and no other has failed.
    pub(super) fn check(&self, counts: &Counts, notes: Notes) -> Result<(), Failure> {
        let batch = escaped(self.batch);
        let (missing, unsuccessful) = match &self.own {
            Some(own) => (own.missing, own.unsuccessful),
            None if self.has_placeholder => (self.lost_errors[1].max((!self.exists).into()), 0),
            None => (self.lost_errors[1].max(self.most - counts.total()), 0),
        };
        let lost = missing.max(self.lost_errors[1].saturating_sub(self.lost_errors[0]));
        // A key can be on several lines, so the batch's count is the better one unless the jobs have left it.
        let errors = if counts.errors() > 0 {
            counts.errors()
        } else {
            unsuccessful
        };
        if lost > 0 {
            let message = format!(
                "the hub no longer has {}: expired, deleted or lost in a restore",
                jobs(lost)
            );
            return Err(Failure::new(Exit::SaidNo, "submit", OUTCOME_LOST, message)
                .hint("repeating the command runs those jobs again"));
        }
        if let Some(evicted @ 1..) = self.own.as_ref().map(|own| own.evicted) {
            let message = format!(
                "{} succeeded, but the hub has evicted the results",
                jobs(evicted)
            );
            let failure = Failure::new(Exit::SaidNo, "submit", OUTCOME_LOST, message);
            return Err(failure.hint(format!(
                "raise the hub's max-results or max-result-bytes; to run those jobs again, first free their keys, \
                 as `nacp-cli delete --batch {batch}` does for all of the batch"
            )));
        }
        if self.lost_errors[1] > 0 {
            notes.warning(format_args!("batch {batch} has lost {} that had not succeeded, so --after it fails until those are submitted again", jobs(self.lost_errors[1])));
        }
        if errors == 0 {
            return Ok(());
        }
        let message = format!(
            "{errors} of {} did not succeed",
            jobs(counts.total().max(errors))
        );
        let failure = Failure::new(Exit::SaidNo, "submit", "processor-failed", message);
        let order = self
            .after
            .map(|after| format!("; if batch {} has failed, retry it first", escaped(after)));
        Err(failure.hint(format!(
            "`nacp-cli results --batch {batch} --stage failed,aborted` shows the errors, and \
             `nacp-cli retry --batch {batch}` runs those jobs again{}",
            order.unwrap_or_default()
        )))
    }
}

/// A bar on a terminal, and otherwise a line now and then.
struct View {
    notes: Notes,
    bar: Option<ProgressBar>,
    meter: Meter,
    printed: (Instant, Option<String>),
}

impl View {
    fn new(notes: Notes) -> Self {
        let bar = || live_text(ProgressDrawTarget::stderr(), "{wide_msg}");
        Self {
            notes,
            bar: notes.has_progress().then(bar),
            meter: Meter::default(),
            printed: (Instant::now(), None),
        }
    }

    fn show(&mut self, counts: &Counts, obstacle: Option<&str>, now: Instant) {
        let progress = json!({"done": counts.finished(), "total": counts.total()});
        let bar = self.meter.render(&progress, now.into_std(), 20);
        let numbers = [
            (counts.failed, "failed"),
            (counts.aborted, "aborted"),
            (counts.delayed, "delayed"),
            (counts.paused, "paused"),
        ];
        let numbers = numbers.into_iter().filter(|(count, _)| *count > 0);
        let parts = numbers.map(|(count, stage)| format!("{count} {stage}"));
        let parts = (bar.into_iter().chain(parts)).chain(obstacle.map(str::to_owned));
        let text = parts.collect::<Vec<_>>().join(", ");
        let is_news = obstacle.is_some() && obstacle != self.printed.1.as_deref();
        if let Some(bar) = &self.bar {
            bar.set_message(text);
        } else if is_news || now - self.printed.0 >= LINE_INTERVAL {
            self.notes.note(text);
            self.printed = (now, obstacle.map(str::to_owned));
        }
    }
}

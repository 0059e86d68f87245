//! Sends the jobs of a source to the hub, and relates its responses to their lines.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use nacp::RequestError;
use nacp::hub::Submitter;
use serde::Serialize;
use tokio::time::Instant;

use super::roster::Roster;
use super::source::{Entry, Source};
use crate::client::dial::wait_until;
use crate::client::jobs::batch::jobs;
use crate::client::jobs::history::History;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;
use crate::ui::output::Notes;
use crate::value::items::Place;
use crate::value::shown;

/// How long a job from a slow pipe waits for others to share its request.
const LINGER: Duration = Duration::from_millis(100);

/// What the hub has confirmed.
#[derive(Debug, Default, Serialize)]
pub(super) struct Tally {
    pub(super) created: u64,
    pub(super) existing: u64,
    conflicts: u64,
    first_conflicts: Vec<Conflict>,
}

#[derive(Debug, Serialize)]
struct Conflict {
    line: u64,
    key: String,
    #[serde(skip)]
    place: Place,
}

impl Tally {
    /// Returns the number of lines whose jobs the hub has.
    pub(super) const fn stored(&self) -> u64 {
        self.created + self.existing
    }

    pub(super) fn check_conflicts(&self, notes: Notes) -> Result<(), Failure> {
        for Conflict { place, key, .. } in &self.first_conflicts {
            let key = escaped(key);
            notes.line(format_args!(
                "{place}: the key {key} is in use with another argument, or by an evicted result"
            ));
        }
        if self.conflicts == 0 {
            return Ok(());
        }
        let message = format!("{} not submitted for a key in use", jobs(self.conflicts));
        Err(Failure::new(Exit::SaidNo, "submit", "key-in-use", message)
            .hint("change --job-key, or remove the earlier job with `nacp-cli delete KEY`"))
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} created, {} existing", self.created, self.existing)?;
        match self.conflicts {
            0 => Ok(()),
            conflicts => write!(f, ", {conflicts} in conflict"),
        }
    }
}

/// Submits everything up to the end of the source or its first fault. `tally` is current even if this is cancelled.
pub(super) async fn run(
    history: &History<'_>,
    submitter: Submitter,
    source: Source,
    tally: &mut Tally,
    roster: Option<&mut Roster>,
    notes: Notes,
) -> Result<(), Failure> {
    let mut feed = source.feed(notes);
    let mut upload = Upload {
        history,
        submitter,
        unconfirmed: VecDeque::new(),
        due: None,
        first_delay: Some(notes),
        tally,
        roster,
    };
    loop {
        let entries = tokio::select! {
            biased;
            entries = feed.next() => entries,
            () = wait_until(upload.due) => {
                upload.flush().await?;
                continue;
            }
        };
        if entries.is_empty() {
            return upload.flush().await;
        }
        for entry in entries {
            match entry {
                Ok(entry) => upload.push(entry).await?,
                // A flush without jobs could make an empty batch, which has succeeded.
                Err(failure) if upload.unconfirmed.is_empty() => return Err(failure),
                Err(failure) => return upload.flush().await.and(Err(failure)),
            }
        }
    }
}

struct Upload<'a> {
    history: &'a History<'a>,
    submitter: Submitter,
    unconfirmed: VecDeque<Place>,
    /// When to flush if the input pauses.
    due: Option<Instant>,
    /// Where to say, once, that the hub makes the jobs wait.
    first_delay: Option<Notes>,
    tally: &'a mut Tally,
    roster: Option<&'a mut Roster>,
}

impl Upload<'_> {
    async fn push(&mut self, entry: Entry) -> Result<(), Failure> {
        self.unconfirmed.push_back(entry.place);
        if let Some(key) = &entry.concurrency_key {
            self.submitter.set_concurrency_key(key);
        }
        let (key, argument) = (entry.key.as_deref(), &entry.argument);
        let key = self
            .send(async |to| to.push_raw(key, argument.clone()).await)
            .await?;
        if let Some(roster) = &mut self.roster {
            roster.push(&key)?;
        }
        self.due.get_or_insert_with(|| Instant::now() + LINGER);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Failure> {
        self.send(async |to| to.flush().await.map(drop)).await
    }

    /// Repeats a step for as long as the hub accepts some jobs, however slowly its queue makes room.
    async fn send<T>(
        &mut self,
        step: impl AsyncFn(&mut Submitter) -> Result<T, RequestError>,
    ) -> Result<T, Failure> {
        loop {
            let before = self.submitter.report().total();
            let attempt = async || match step(&mut self.submitter).await {
                Err(_) if self.submitter.report().total() > before => Ok(None),
                Err(error) => {
                    let refusal = error.rejection().map(|it| shown(&it.payload));
                    if refusal.is_some_and(|it| it["isUnavailable"] == true)
                        && let Some(notes) = self.first_delay.take()
                    {
                        notes.note(format_args!("waiting: {}", escaped(error.to_string())));
                    }
                    Err(error)
                }
                Ok(value) => Ok(Some(value)),
            };
            let result = self.history.persist(attempt).await;
            if let Some(value) = self.settle(result)? {
                return Ok(value);
            }
        }
    }

    /// Takes over what the hub has confirmed, and names the line that it has refused.
    fn settle<T>(&mut self, result: Result<T, Failure>) -> Result<T, Failure> {
        let (report, tally) = (self.submitter.report(), &mut *self.tally);
        let first = tally.stored() + tally.conflicts;
        for (position, key) in &report.first_conflicts[tally.first_conflicts.len()..] {
            let place = self.unconfirmed[(position - first) as usize];
            let (line, key) = (place.line, key.clone());
            tally.first_conflicts.push(Conflict { line, key, place });
        }
        if report.total() > first {
            self.unconfirmed.drain(..(report.total() - first) as usize);
            self.due = None;
        }
        (tally.created, tally.existing) = (report.created, report.existing);
        tally.conflicts = report.conflicts;
        result.map_err(|mut failure| {
            // A refusal of the first job usually concerns them all.
            let is_specific = report.total() > 0 || failure.reason == "limit-reached";
            if let Some(place) = self.unconfirmed.front()
                && failure.exit == Exit::SaidNo
                && is_specific
            {
                failure.message = format!("{place}: {}", failure.message);
            }
            failure
        })
    }
}

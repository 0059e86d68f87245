//! What waits for a commit or for a read.

use nacp_jobs::ResultPage;
use nacp_jobs::ids::{JobId, ReaderId};
use nacp_jobs::io::Io;
use nacp_jobs::owner::controls::{Operator, PendingControl};
use nacp_jobs::owner::log::{Log, MAX_BYTES};
use nacp_jobs::owner::record::Verdict;
use nacp_jobs::wire::encode;
use nacp_link::{Answer, Requested, RunningId};
use nacp_proto::{AppId, Payload, Text};

use crate::attempts::{Draft, Mark};
use crate::catalog::Vacancy;
use crate::deferred::Lane;
use crate::scheduler::Limiter;

/// What follows a commit.
#[derive(Debug)]
pub(crate) enum AfterCommit {
    Accept(JobId),
    Abort(JobId),
    /// An existing job has joined a batch that may have lost its key.
    Rejoin(JobId, Text),
    Forget(Box<Vacancy>),
    /// The starts and reservations up to this mark are stored.
    Start(Mark),
    /// A start that counts against a rate, and when it was assigned.
    Paced(Box<Limiter>, u64),
    /// With the attempt number.
    Overdue(JobId, u32),
    /// With the verdict that the job had been given, which an abort can still change.
    Finish(JobId, Verdict, Answer),
    Respond(Operator, Answer),
    /// With the report that has brought it, and when.
    Checkpoint(JobId, RunningId, u64),
    Control(JobId, PendingControl),
    /// An attempt key that a worker may forget, with the job name if the attempt may still be running.
    Release(AppId, Text, Option<Text>),
}

impl AfterCommit {
    /// Returns whether these accept jobs, and otherwise only respond, as to `NApp.enqueue`.
    pub(crate) fn only_accept(commits: &[Self]) -> bool {
        let mut others = commits.iter().filter(|it| !matches!(it, Self::Respond(..)));
        let is_accept = |it: &Self| matches!(it, Self::Accept(_));
        others.next().is_some_and(is_accept) && others.all(is_accept)
    }
}

/// What a read is for.
#[derive(Debug)]
pub(crate) enum Read {
    Inputs {
        job: JobId,
        number: u32,
        /// Whether the job [moves](super::storage::Store::relocate) with them.
        moves: bool,
    },
    /// The inputs of a job that is reserved under this mark.
    Reserved {
        job: JobId,
        mark: Mark,
        moves: bool,
    },
    Outcome {
        reader: ReaderId,
        job: JobId,
        why: Option<Text>,
        parts: u64,
    },
    Log(Box<LogReader>),
    Page(Box<PageReader>),
    /// The records of archived jobs, and the lane that waits for them.
    Records(Vec<JobId>, Option<Lane>),
    /// The log that a report appends to.
    Report(JobId, u32, Box<Requested>),
    /// Nothing waits for it any more.
    Abandoned,
}

impl Read {
    /// Abandons a read that an operator waits for.
    pub(crate) fn take_operator(&mut self) -> Option<Operator> {
        let operator = match self {
            Self::Log(reader) => reader.operator.clone(),
            Self::Page(reader) => reader.operator.clone(),
            Self::Inputs { .. }
            | Self::Reserved { .. }
            | Self::Outcome { .. }
            | Self::Records(..)
            | Self::Report(..)
            | Self::Abandoned => return None,
        };
        *self = Self::Abandoned;
        Some(operator)
    }
}

/// A page of results that waits for its values.
#[derive(Debug)]
pub(crate) struct PageReader {
    pub(crate) operator: Operator,
    pub(crate) app: AppId,
    pub(crate) is_outsider: bool,
    pub(crate) page: ResultPage,
}

impl PageReader {
    pub(crate) fn respond(mut self, io: &mut Io, values: Vec<Option<Payload>>) {
        let mut values = values.into_iter();
        for job in &mut self.page.jobs {
            (job.argument, job.result) = (values.next().flatten(), values.next().flatten());
            job.why.take_if(|_| job.result.is_none());
            if self.is_outsider && job.why.is_some() {
                job.result = job.result.take().map(nacp_jobs::failure::for_outsider);
            }
        }
        self.operator.respond(io, Answer::ok(encode(&self.page)));
    }
}

/// A request for a log, which waits for the stored text.
#[derive(Debug)]
pub(crate) struct LogReader {
    pub(crate) operator: Operator,
    pub(crate) offset: u64,
    pub(crate) is_finished: bool,
    /// `None` if the job has no attempt.
    pub(crate) draft: Option<Draft>,
}

impl LogReader {
    pub(crate) fn respond(self, io: &mut Io, mut log: Log) {
        let is_running = self.draft.is_some();
        let draft = self.draft.unwrap_or_default();
        log.append(0, &draft.text);
        log.trim();
        let mut page = log.read(self.offset, self.is_finished);
        page.redrawn = draft.redrawn;
        // The reader has seen a draft that a restart has lost. The worker will report that text, so it must not be read twice.
        if is_running && (1..=MAX_BYTES as u64).contains(&self.offset.saturating_sub(page.end)) {
            (page.start, page.end) = (self.offset, self.offset);
        }
        self.operator.respond(io, Answer::ok(encode(&page)));
    }
}

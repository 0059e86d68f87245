//! The job handler, and the events that a worker prints.

use std::io;

use async_trait::async_trait;
use nacp::{HandlerError, Interrupted, JobContext, JobHandler, Payload};
use serde::Serialize;
use tokio::sync::{mpsc, watch};

use super::attempt;
use super::error::AttemptError;
use super::program::Program;
use crate::escape::escaped;
use crate::output::Output;

pub(super) struct Handler {
    pub(super) program: Program,
    pub(super) running: watch::Sender<usize>,
    /// Events are dropped while this is full, so that blocked output never stalls a job.
    pub(super) events: mpsc::Sender<Event>,
}

#[async_trait]
impl JobHandler for Handler {
    async fn run(&self, ctx: JobContext, argument: Payload) -> Result<Payload, HandlerError> {
        let job = || Attempt {
            name: self.program.job.clone(),
            key: ctx.key().map(str::to_owned),
            attempt: ctx.attempt(),
        };
        self.running.send_modify(|count| *count += 1);
        let _ = self.events.try_send(Event::Started(job()));
        let result = attempt::run(&self.program, &ctx, &argument).await;
        let (outcome, error) = match &result {
            Ok(_) => ("succeeded", None),
            Err(AttemptError::Interrupted(Interrupted::Aborted)) => ("aborted", None),
            Err(AttemptError::Interrupted(_)) => ("stopped", None),
            Err(error @ AttemptError::Unavailable(_)) => ("declined", Some(error.to_string())),
            Err(error) => ("failed", Some(error.to_string())),
        };
        let _ = self.events.try_send(Event::Finished {
            job: job(),
            outcome,
            error,
        });
        self.running.send_modify(|count| *count -= 1);
        result.map_err(|error| error.to_response())
    }
}

#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Event {
    Listening {
        target: String,
    },
    Connected {
        own: String,
        app: String,
    },
    Started(Attempt),
    Finished {
        #[serde(flatten)]
        job: Attempt,
        outcome: &'static str,
        error: Option<String>,
    },
}

#[derive(Debug, Serialize)]
pub(super) struct Attempt {
    name: String,
    key: Option<String>,
    attempt: u32,
}

impl Event {
    pub(super) fn print(&self, output: &mut Output) -> io::Result<()> {
        match self {
            Self::Listening { target } => output.human(target)?,
            Self::Connected { own, app } => {
                output.word(escaped(format!("{own} is connected to {app}")))?
            }
            Self::Started(job) => output.word(job.describe("started"))?,
            Self::Finished {
                job,
                outcome,
                error: None,
            } => output.word(job.describe(outcome))?,
            Self::Finished {
                job,
                outcome,
                error: Some(error),
            } => output.human(job.describe(&format!("{outcome}: {error}")))?,
        }
        output.record("work-event", self)
    }
}

impl Attempt {
    fn describe(&self, what: &str) -> String {
        let title = crate::cmd::jobs::title(&self.name, self.key.as_deref());
        format!("{title}: attempt {} {}", self.attempt, escaped(what))
    }
}

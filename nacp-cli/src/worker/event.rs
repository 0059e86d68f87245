//! The events that a worker prints.

use std::io;

use serde::Serialize;
use tokio::sync::mpsc;

use crate::escape::escaped;
use crate::ui::output::Output;

const MAX_PENDING_EVENTS: usize = 1024;

/// The queue through which handlers reach the output.
#[derive(Debug, Clone)]
pub(super) struct Events(mpsc::Sender<Event>);

impl Events {
    /// Runs `work`, and prints the events that it sends.
    pub(super) async fn print_during<T>(
        output: &mut Output,
        work: impl AsyncFnOnce(&Self) -> T,
    ) -> io::Result<T> {
        let (sender, mut pending) = mpsc::channel(MAX_PENDING_EVENTS);
        let events = Self(sender);
        let mut work = std::pin::pin!(work(&events));
        loop {
            tokio::select! {
                Some(event) = pending.recv() => event.print(output)?,
                result = &mut work => {
                    while let Ok(event) = pending.try_recv() {
                        event.print(output)?;
                    }
                    return Ok(result);
                }
            }
        }
    }

    /// Queues an event, or drops it if the queue is full.
    pub(super) fn send(&self, event: Event) {
        let _ = self.0.try_send(event);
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
    pub(super) name: String,
    pub(super) key: Option<String>,
    pub(super) attempt: u32,
}

impl Event {
    fn print(&self, output: &mut Output) -> io::Result<()> {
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
        let title = crate::client::jobs::title(&self.name, self.key.as_deref());
        format!("{title}: attempt {} {}", self.attempt, escaped(what))
    }
}

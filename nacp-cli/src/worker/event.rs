//! The events that a worker prints.

use std::io;
use std::time::Duration;

use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::client::dial::wait_until;
use crate::escape::escaped;
use crate::ui::output::Output;

const MAX_PENDING_EVENTS: usize = 1024;

/// How long the events of jobs wait for `connected`. Behind a gateway, a worker can get jobs while its target is down.
const MAX_HOLD: Duration = Duration::from_secs(5);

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
        let mut printer = Printer {
            output,
            held: Some(Vec::new()),
            deadline: None,
        };
        loop {
            tokio::select! {
                Some(event) = pending.recv() => printer.print(event)?,
                () = wait_until(printer.deadline) => printer.release()?,
                result = &mut work => {
                    while let Ok(event) = pending.try_recv() {
                        printer.print(event)?;
                    }
                    printer.release()?;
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

/// Prints `connected` or `listening` first, although a waiting job can start before the worker has checked its connection.
struct Printer<'a> {
    output: &'a mut Output,
    /// The events of such jobs; `None` once anything has been printed.
    held: Option<Vec<Event>>,
    deadline: Option<Instant>,
}

impl Printer<'_> {
    fn print(&mut self, event: Event) -> io::Result<()> {
        let (Some(held), Event::Started(_) | Event::Finished { .. }) = (&mut self.held, &event)
        else {
            event.print(self.output)?;
            return self.release();
        };
        held.push(event);
        if held.len() == MAX_PENDING_EVENTS {
            return self.release();
        }
        self.deadline
            .get_or_insert_with(|| Instant::now() + MAX_HOLD);
        Ok(())
    }

    fn release(&mut self) -> io::Result<()> {
        self.deadline = None;
        let held = self.held.take().unwrap_or_default();
        held.iter().try_for_each(|event| event.print(self.output))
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

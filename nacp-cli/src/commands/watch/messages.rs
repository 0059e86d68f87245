//! `watch --messages`: the receiving end of the keys of `serve --watch`.

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::sync::{Mutex, PoisonError};

use nacp::events::Subscription;
use nacp::monitor::Report;
use nacp::proto::{AppId, MessageId};
use nacp::transport::deadline::timeout_at;
use nacp::{Builder, HandlerError, NApp};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::client::dial::not_subscribed;
use crate::client::numbered::{ABILITY, EVENT, number};
use crate::error::failure::Failure;
use crate::ui::output::Output;

/// The most requests that wait to be printed, and the most whose ids are remembered.
const CAPACITY: usize = 1024;

/// The numbered messages that arrive.
pub(super) struct Messages {
    sender: mpsc::Sender<Arrival>,
    requests: mpsc::Receiver<Arrival>,
    notifies: Option<Subscription>,
}

#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Arrival {
    /// The handler has run.
    Request {
        number: u64,
    },
    /// A request has come with an id that was seen before. Whether the handler runs again is up to the library.
    Duplicate {
        number: u64,
    },
    Notify {
        number: u64,
        missed: Option<u64>,
    },
}

#[derive(Serialize)]
struct Line<'a> {
    time: &'a str,
    #[serde(flatten)]
    arrival: &'a Arrival,
}

impl Messages {
    pub(super) fn new() -> Self {
        let (sender, requests) = mpsc::channel(CAPACITY);
        Self {
            sender,
            requests,
            notifies: None,
        }
    }

    /// Adds the ability that the requests call.
    pub(super) fn add_to(&self, builder: Builder) -> Builder {
        let handle = async |sender: mpsc::Sender<Arrival>, number: u64| {
            // It fails only while the command ends.
            let _ = sender.send(Arrival::Request { number }).await;
            Ok::<_, HandlerError>(())
        };
        builder.ability(ABILITY, (self.sender.clone(), handle))
    }

    /// Starts to look for duplicates, and subscribes to the notifies.
    pub(super) async fn listen(
        &mut self,
        node: &NApp,
        peer: &AppId,
        deadline: Instant,
    ) -> Result<(), Failure> {
        let (sender, seen) = (self.sender.clone(), Mutex::new(VecDeque::new()));
        // This event precedes the library's deduplication.
        let listening = node.listen("nacp:inbound:request", move |event| {
            let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(Report::Inbound { subject, .. }) = event.payload().report()
                && let Some(number) = subject.body.as_ref().and_then(number)
                && is_repeated(&subject.envelope.id, &mut seen)
                && sender.try_send(Arrival::Duplicate { number }).is_err()
            {
                tracing::warn!(number, "a duplicate came too fast to be shown");
            }
        });
        listening.map_err(|error| Failure::local("start", error.to_string()))?;
        let subscribing = node.subscribe(peer, EVENT);
        let late = |_| Failure::timed_out("subscribe", "no response to the subscribe");
        let subscribed = timeout_at(deadline, subscribing).await.map_err(late)?;
        self.notifies = Some(subscribed.map_err(|error| not_subscribed("subscribe", &error))?);
        Ok(())
    }

    /// Cancel safe.
    pub(super) async fn next(&mut self) -> Arrival {
        tokio::select! {
            biased;
            Some(request) = self.requests.recv() => request,
            Some(notify) = next_notify(&mut self.notifies) => notify,
            else => pending().await,
        }
    }
}

impl Arrival {
    pub(super) fn print(&self, time: &str, output: &mut Output) -> io::Result<()> {
        let text = match self {
            Self::Request { number } => format!("request {number} handled"),
            Self::Duplicate { number } => format!("request {number} arrived again"),
            Self::Notify {
                number,
                missed: Some(missed @ 1..),
            } => format!("notify {number} arrived, {missed} missed"),
            Self::Notify { number, .. } => format!("notify {number} arrived"),
        };
        output.human(format_args!("{time} {text}"))?;
        let arrival = self;
        output.record("watch-message", Line { time, arrival })
    }
}

fn is_repeated(id: &MessageId, seen: &mut VecDeque<MessageId>) -> bool {
    let is_repeated = seen.contains(id);
    if !is_repeated {
        seen.truncate(CAPACITY - 1);
        seen.push_front(id.clone());
    }
    is_repeated
}

async fn next_notify(notifies: &mut Option<Subscription>) -> Option<Arrival> {
    loop {
        let notify = notifies.as_mut()?.next().await?;
        if let Ok(number) = notify.payload.decode() {
            let missed = notify.missed;
            return Some(Arrival::Notify { number, missed });
        }
    }
}

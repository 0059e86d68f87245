use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use nacp::NApp;
use nacp::link::{MessageReport, Reason};
use nacp::monitor::{LinkState, Report};
use tokio::sync::mpsc;

use super::record::{Message, Record};
use crate::client::numbered::number;
use crate::error::failure::Failure;

/// Changes of state come from the bus too, because a `LinkWatch` could overtake the warning that explains one.
const EVENTS: [&str; 4] = [
    Report::APP,
    Report::REGISTER_WARNING,
    MessageReport::AckWarning.as_str(),
    MessageReport::BacklogWarning.as_str(),
];

/// The most reports that wait to be printed.
const CAPACITY: usize = 2048;

/// The places that only changes of state may take, so that a flood of warnings hides none.
const RESERVED: usize = CAPACITY / 2;

/// The server's link changes and warnings, in order.
pub(super) struct Reports {
    records: mpsc::Receiver<Record>,
    missed: Arc<AtomicU64>,
}

impl Reports {
    pub(super) fn listen(node: &NApp) -> Result<Self, Failure> {
        let (sender, records) = mpsc::channel(CAPACITY);
        let missed = Arc::new(AtomicU64::new(0));
        for name in EVENTS {
            let (sender, missed) = (sender.clone(), Arc::clone(&missed));
            let listening = node.listen(name, move |event| {
                if let Some(record) = event.payload().report().and_then(record)
                    && !offer(record, &sender)
                {
                    missed.fetch_add(1, Ordering::Relaxed);
                }
            });
            listening.map_err(|error| Failure::local("start", error.to_string()))?;
        }
        Ok(Self { records, missed })
    }

    /// Returns `None` once the app has ended. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Record> {
        self.records.recv().await
    }

    /// Returns how many reports have been dropped since the last call.
    pub(super) fn take_missed(&self) -> u64 {
        self.missed.swap(0, Ordering::Relaxed)
    }
}

/// Returns whether there was room for the record.
fn offer(record: Record, sender: &mpsc::Sender<Record>) -> bool {
    let has_room = matches!(record, Record::Link { .. }) || sender.capacity() > RESERVED;
    has_room && sender.try_send(record).is_ok()
}

fn record(report: &Report) -> Option<Record> {
    if let Report::App {
        app,
        reason,
        cause,
        resumed,
        ..
    } = report
    {
        let is_online = *reason == Reason::Bound;
        return Some(Record::Link {
            app: app.as_str().to_owned(),
            state: if is_online {
                LinkState::Online.as_str()
            } else {
                reason.as_str()
            },
            resumed: *resumed,
            cause: cause.as_str(),
        });
    }
    warning(report)
}

fn warning(report: &Report) -> Option<Record> {
    let (app, reason, message) = if let Report::RegisterWarning { app, reason } = report {
        (app, reason, None)
    } else if let Report::Message {
        subject, reason, ..
    } = report
    {
        let message = Message {
            type_name: subject.type_name.to_string(),
            number: subject.body.as_ref().and_then(number),
        };
        (&subject.envelope.to, reason, Some(message))
    } else {
        return None;
    };
    Some(Record::Warning {
        app: app.as_str().to_owned(),
        name: report.name().to_string(),
        reason: reason.as_str(),
        message,
    })
}

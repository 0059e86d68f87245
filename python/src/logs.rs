//! Queues an app's warnings and errors for Python's `logging`.

use std::fmt::{self, Write as _};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use pyo3::prelude::*;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use crate::host::Local;
use crate::lock;

/// Further records are dropped until Python has read some.
const CAPACITY: usize = 1024;

/// Whether it is an error, and the text.
type Line = (bool, String);

#[pyclass(frozen)]
pub(crate) struct Logs(Local<Mutex<Receiver<Line>>>);

impl Logs {
    pub(crate) fn new() -> (Self, Dispatch) {
        let (sender, receiver) = sync_channel(CAPACITY);
        (
            Self(Local::new(Mutex::new(receiver))),
            Dispatch::new(Queue(sender)),
        )
    }
}

#[pymethods]
impl Logs {
    /// Waits for a record without the GIL. Returns `None` once the app has ended.
    fn next(&self, py: Python<'_>) -> PyResult<Option<Line>> {
        let lines = self.0.get()?;
        Ok(py.detach(|| lock(lines).recv().ok()))
    }
}

struct Queue(SyncSender<Line>);

impl Subscriber for Queue {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= Level::WARN
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        let _ = self
            .0
            .try_send((*event.metadata().level() == Level::ERROR, text));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

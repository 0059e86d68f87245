//! A stream of events or link changes.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::{BoxStream, unfold};
use nacp::Payload;
use nacp::events::{StreamEnd, SubscribeError, Subscription};
use pyo3::IntoPyObjectExt as _;
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::failure::Failure;
use crate::host::{Host, Local};
use crate::pending::{Answer, Object, Output, Pending};

struct Items(Mutex<BoxStream<'static, Answer>>);

impl Object for Items {
    fn wrap(self: Arc<Self>, py: Python<'_>, host: Arc<Host>) -> PyResult<Py<PyAny>> {
        Stream(Local::new((self, host))).into_py_any(py)
    }
}

pub(crate) fn of(items: impl futures_util::Stream<Item = Answer> + Send + 'static) -> Output {
    Output::Object(Arc::new(Items(Mutex::new(items.fuse().boxed()))))
}

/// A subscription that its peer has ended fails, so that a loop over it does not end as if all were well.
pub(crate) fn of_events(subscription: Subscription) -> Output {
    of(unfold(subscription, async |mut events| {
        let answer = match events.next().await {
            Some(event) => Payload::new(&(&event.name, &event.from, event.missed))
                .map(|about| Output::Item(about, event.payload))
                .map_err(Failure::from),
            None => Err(match events.ended()? {
                StreamEnd::Undelivered(reason) => SubscribeError::Undelivered(reason).into(),
                StreamEnd::Refused { why } => SubscribeError::Rejected { why }.into(),
                _ => return None,
            }),
        };
        Some((answer, events))
    }))
}

/// Dropping it and its operations ends the subscription.
#[pyclass(frozen)]
pub(crate) struct Stream(Local<(Arc<Items>, Arc<Host>)>);

#[pymethods]
impl Stream {
    /// Returns the next item, or `None` at the end.
    fn next(&self) -> PyResult<Pending> {
        let (items, host) = self.0.get()?;
        let items = Arc::clone(items);
        Ok(host.spawn(async move {
            items
                .0
                .lock()
                .await
                .next()
                .await
                .unwrap_or(Ok(Output::None))
        })?)
    }
}

//! The caller's handle to a job.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};

use nacp::Payload;
use nacp::jobs::{JobItem, JobItems, JobResponse, JobWatch, Signal};
use pyo3::IntoPyObjectExt as _;
use pyo3::prelude::*;
use tokio::sync::{Mutex as AsyncMutex, RwLock};

use crate::codec::payload;
use crate::failure::Failure;
use crate::host::{Host, Local};
use crate::lock;
use crate::pending::{Answer, Object, Output, Pending, value};
use crate::sizes::Sent;

/// The newest items that stay readable while the result is awaited.
const MAX_UNREAD: usize = 1024;

/// With the outcome, which can be taken only once. It is locked for writing only after the job has ended.
type Response = RwLock<(JobResponse, Option<Answer>)>;

pub(crate) struct JobState {
    items: AsyncMutex<JobItems>,
    unread: Mutex<VecDeque<JobItem>>,
    response: Arc<Response>,
    key: Option<String>,
    is_created: Option<bool>,
    argument: Sent,
}

impl JobState {
    pub(crate) async fn new(
        job: nacp::Job,
        argument: Sent,
        awaits_acceptance: bool,
    ) -> Result<Arc<Self>, Failure> {
        let is_refused = awaits_acceptance && job.accepted().await.is_err();
        let (key, is_created) = (job.key().map(String::from), job.is_created());
        let (items, response) = job.split();
        let state = Arc::new(Self {
            items: AsyncMutex::new(items),
            unread: Mutex::default(),
            response: Arc::new(RwLock::new((response, None))),
            key,
            is_created,
            argument,
        });
        if is_refused && let Err(failure) = state.result().await
            // A retained failure is not accepted either, and belongs to the handle.
            && !failure.is_outcome()
        {
            return Err(failure);
        }
        Ok(state)
    }

    /// Reads the items meanwhile, since an unread part would hold the job up.
    async fn result(&self) -> Answer {
        loop {
            let mut items = self.items.lock().await;
            let Some(item) = items.next().await else {
                break;
            };
            let mut unread = lock(&self.unread);
            unread.push_back(item);
            if let Some(dropped) = (unread.len() > MAX_UNREAD)
                .then(|| unread.pop_front())
                .flatten()
            {
                let next = &mut unread[0];
                next.missed = next
                    .missed
                    .zip(dropped.missed)
                    .map(|(own, earlier)| own + earlier + 1);
            }
        }
        let (response, outcome) = &mut *self.response.write().await;
        if let Some(outcome) = outcome {
            return outcome.clone();
        }
        let result = response.response_raw().await;
        outcome
            .insert(result.map(Output::Value).map_err(Failure::from))
            .clone()
    }

    async fn next_item(&self) -> Option<JobItem> {
        let buffered = || lock(&self.unread).pop_front();
        if let Some(item) = buffered() {
            return Some(item);
        }
        let mut items = self.items.lock().await;
        match buffered() {
            Some(item) => Some(item),
            None => items.next().await,
        }
    }

    async fn watch(&self) -> JobWatch {
        self.response.read().await.0.watch()
    }
}

impl Object for JobState {
    fn wrap(self: Arc<Self>, py: Python<'_>, host: Arc<Host>) -> PyResult<Py<PyAny>> {
        Job(Local::new(Handle {
            job: Some(self),
            host,
        }))
        .into_py_any(py)
    }
}

pub(crate) fn signal(kind: &str, input: Option<&[u8]>) -> Result<Signal, Failure> {
    match (kind, input) {
        ("pause", None) => Ok(Signal::Pause),
        ("resume", None) => Ok(Signal::Resume),
        ("abort", None) => Ok(Signal::Abort),
        ("input", Some(input)) => Ok(Signal::Normal(payload(input)?)),
        _ => Err(Failure::invalid(format!("no such signal: {kind}"))),
    }
}

#[pyclass(frozen)]
pub(crate) struct Job(Local<Handle>);

struct Handle {
    job: Option<Arc<JobState>>,
    host: Arc<Host>,
}

/// The library logs a loss that nobody has read when the handle is dropped, and a Python thread has no log of its own.
impl Drop for Handle {
    fn drop(&mut self) {
        let job = self.job.take();
        let _ = self.host.enter(|_| drop(job));
    }
}

impl Job {
    fn job(&self) -> Result<&Arc<JobState>, Failure> {
        self.0.get()?.job.as_ref().ok_or_else(Failure::closed)
    }

    fn spawn<F>(&self, operation: impl FnOnce(Arc<JobState>) -> F) -> PyResult<Pending>
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        Ok(self
            .0
            .get()?
            .host
            .spawn(operation(Arc::clone(self.job()?)))?)
    }
}

#[pymethods]
impl Job {
    #[getter]
    fn key(&self) -> PyResult<Option<String>> {
        Ok(self.job()?.key.clone())
    }

    #[getter]
    fn is_created(&self) -> PyResult<Option<bool>> {
        Ok(self.job()?.is_created)
    }

    /// Whether a wait for the result has ended with it.
    #[getter]
    fn is_read(&self) -> PyResult<bool> {
        let response = self.job()?.response.try_read();
        Ok(response.is_ok_and(|response| response.1.is_some()))
    }

    /// Returns whether the job is accepted before it ends. It does not hold the items, whose unread parts would block the job.
    fn accepted(&self) -> PyResult<Pending> {
        self.spawn(|job| {
            let response = Arc::clone(&job.response).read_owned();
            async move { value(&response.await.0.accepted().await.is_ok()) }
        })
    }

    fn claim(&self) -> PyResult<Claim> {
        Ok(Claim(Local::new(Claimed {
            job: Arc::downgrade(self.job()?),
            response: Arc::downgrade(&self.job()?.response),
            held: Mutex::default(),
            host: Arc::clone(&self.0.get()?.host),
        })))
    }

    fn result(&self) -> PyResult<Pending> {
        let app = self.0.get()?.host.app()?;
        self.spawn(|job| async move {
            let result = job.result().await;
            result.map_err(|it| job.argument.explain(&app, it))
        })
    }

    /// Returns the next progress update or part, or `None` once the job has ended.
    fn next(&self) -> PyResult<Pending> {
        self.spawn(|job| async move {
            let Some(item) = job.next_item().await else {
                return Ok(Output::None);
            };
            let about = (item.is_part, item.missed, item.part_number, item.is_repeat);
            Ok(Output::Item(Payload::new(&about)?, item.payload))
        })
    }

    fn state(&self) -> PyResult<Pending> {
        self.spawn(|job| async move { value(&job.watch().await.next().await) })
    }

    fn signal(&self, kind: &str, input: Option<&[u8]>) -> PyResult<Pending> {
        let (signal, app) = (signal(kind, input)?, self.0.get()?.host.app()?);
        let sent = Sent {
            to: self.job()?.argument.to.clone(),
            what: "input",
            bytes: input.map_or(0, <[u8]>::len),
        };
        self.spawn(|job| async move {
            let result = job.response.read().await.0.send(signal).await;
            result.map_err(|it| sent.explain(&app, it))?;
            Ok(Output::None)
        })
    }
}

/// Lets Python report a job's loss itself. The library counts only the jobs that nobody holds.
#[pyclass(frozen)]
pub(crate) struct Claim(Local<Claimed>);

struct Claimed {
    job: Weak<JobState>,
    response: Weak<Response>,
    held: Mutex<Option<Arc<Response>>>,
    host: Arc<Host>,
}

/// As for a [`Handle`].
impl Drop for Claimed {
    fn drop(&mut self) {
        if let Some(response) = lock(&self.held).take() {
            let _ = self.host.enter(|_| drop(response));
        }
    }
}

#[pymethods]
impl Claim {
    /// Returns the job if it has a handle. Python clears its own weak references earlier, and may run finalizers in between.
    fn job(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        let claimed = self.0.get()?;
        let job = claimed.job.upgrade();
        job.map(|job| job.wrap(py, Arc::clone(&claimed.host)))
            .transpose()
    }

    /// Holds the job for as long as this object lives, if its acceptance is still awaited or it has a handle.
    fn hold(&self) -> PyResult<()> {
        let claimed = self.0.get()?;
        *lock(&claimed.held) = claimed.response.upgrade();
        Ok(())
    }
}

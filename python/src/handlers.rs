//! Passes requests to Python, and their outcomes back.

use std::error::Error;
use std::sync::{Arc, Mutex};

use ciborium::Value;
use nacp::jobs::Signal;
use nacp::{AbilityContext, HandlerError, Headers, JobContext, Payload};
use pyo3::IntoPyObjectExt as _;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot};

use crate::codec::payload;
use crate::failure::Failure;
use crate::host::{Host, Local};
use crate::lock;
use crate::pending::{Answer, Object, Output, Pending};

enum Context {
    Ability(AbilityContext),
    Job(JobContext),
}

/// Evaluates an expression with either kind of context.
macro_rules! either {
    ($request:expr, $ctx:ident => $expression:expr) => {
        match &$request.context {
            Context::Ability($ctx) => $expression,
            Context::Job($ctx) => $expression,
        }
    };
}

struct Request {
    name: Arc<str>,
    context: Context,
    argument: Payload,
    outcome: Mutex<Option<oneshot::Sender<Result<Payload, HandlerError>>>>,
}

impl Object for Request {
    fn wrap(self: Arc<Self>, py: Python<'_>, host: Arc<Host>) -> PyResult<Py<PyAny>> {
        Call(Local::new((self, host))).into_py_any(py)
    }
}

/// The requests that wait for one group of Python threads. The slots of jobs and the app's request limits bound it.
#[pyclass(frozen)]
pub(crate) struct Inbox {
    state: Local<InboxState>,
    /// How many of its jobs can run at once, if that is less than their own limits allow.
    pub(crate) shared_slots: Option<usize>,
}

struct InboxState {
    sender: mpsc::UnboundedSender<Arc<Request>>,
    receiver: Arc<AsyncMutex<mpsc::UnboundedReceiver<Arc<Request>>>>,
    host: Arc<Host>,
}

impl Inbox {
    pub(crate) fn new(host: &Arc<Host>, shared_slots: Option<usize>) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        let state = Local::new(InboxState {
            sender,
            receiver: Arc::new(AsyncMutex::new(receiver)),
            host: Arc::clone(host),
        });
        Self {
            state,
            shared_slots,
        }
    }

    pub(crate) fn handler(&self, name: &str) -> Result<Handler, Failure> {
        Ok(Handler {
            name: name.into(),
            inbox: self.state.get()?.sender.clone(),
        })
    }
}

#[pymethods]
impl Inbox {
    /// Returns the next [`Call`].
    fn next(&self) -> PyResult<Pending> {
        let InboxState { receiver, host, .. } = self.state.get()?;
        let receiver = Arc::clone(receiver);
        Ok(host.spawn(async move {
            let request = receiver.lock().await.recv().await;
            Ok(Output::Object(request.ok_or_else(Failure::closed)?))
        })?)
    }
}

pub(crate) struct Handler {
    name: Arc<str>,
    inbox: mpsc::UnboundedSender<Arc<Request>>,
}

impl Handler {
    /// Adds this to a set, as a job if it has slots, and otherwise as an ability.
    pub(crate) fn register(self, all: nacp::Handlers, slots: Option<usize>) -> nacp::Handlers {
        let (name, handler) = (Arc::clone(&self.name), Arc::new(self));
        let pass = move |context, argument| Arc::clone(&handler).pass(context, argument);
        match slots {
            Some(slots) => all
                .job_raw(&name, move |ctx, argument| {
                    pass(Context::Job(ctx), argument)
                })
                .at_most(slots),
            None => all.ability_raw(&name, move |ctx, argument| {
                pass(Context::Ability(ctx), argument)
            }),
        }
    }

    async fn pass(
        self: Arc<Self>,
        context: Context,
        argument: Payload,
    ) -> Result<Payload, HandlerError> {
        let (sender, outcome) = oneshot::channel();
        // If this fails, so does the wait for the outcome.
        let _ = self.inbox.send(Arc::new(Request {
            name: Arc::clone(&self.name),
            context,
            argument,
            outcome: Mutex::new(Some(sender)),
        }));
        outcome
            .await
            .map_err(|_| HandlerError::failed("the handler ended without an outcome"))?
    }
}

/// A request that a Python handler serves.
#[pyclass(frozen)]
pub(crate) struct Call(Local<(Arc<Request>, Arc<Host>)>);

impl Call {
    fn request(&self) -> Result<&Request, Failure> {
        Ok(&self.0.get()?.0)
    }

    fn job(&self) -> Result<(&JobContext, &Arc<Host>), Failure> {
        let (request, host) = self.0.get()?;
        match &request.context {
            Context::Job(ctx) => Ok((ctx, host)),
            Context::Ability(_) => Err(Failure::invalid("only a job can do this")),
        }
    }

    fn spawn<F>(&self, operation: impl FnOnce(JobContext) -> F) -> PyResult<Pending>
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        let (ctx, host) = self.job()?;
        Ok(host.spawn(operation(ctx.clone()))?)
    }

    fn finish(&self, outcome: Result<Payload, HandlerError>) -> PyResult<()> {
        if let Some(sender) = lock(&self.request()?.outcome).take() {
            let _ = sender.send(outcome);
        }
        Ok(())
    }
}

/// The name, whether it is a job, the caller, the headers, the key and the attempt number.
type About = (String, bool, String, Headers, Option<String>, u32);

#[pymethods]
impl Call {
    fn about(&self) -> PyResult<About> {
        let request = self.request()?;
        let (caller, headers) = either!(request, ctx => (ctx.caller().as_str(), ctx.headers()));
        let job = self.job().ok().map(|(ctx, _)| ctx);
        Ok((
            request.name.to_string(),
            job.is_some(),
            caller.to_owned(),
            headers.clone(),
            job.and_then(JobContext::key).map(str::to_owned),
            job.map_or(1, JobContext::attempt),
        ))
    }

    fn argument<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(PyBytes::new(py, self.request()?.argument.as_cbor()))
    }

    fn last_checkpoint<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyBytes>>> {
        let checkpoint = self
            .job()?
            .0
            .last_checkpoint::<Payload>()
            .map_err(Failure::from)?;
        Ok(checkpoint.map(|it| PyBytes::new(py, it.as_cbor())))
    }

    /// Fails if the handler should stop.
    fn check(&self) -> PyResult<()> {
        Ok(either!(self.request()?, ctx => ctx.check()).map_err(Failure::from)?)
    }

    /// Fails once the handler should stop.
    fn interrupted(&self) -> PyResult<Pending> {
        let (request, host) = self.0.get()?;
        let request = Arc::clone(request);
        Ok(host
            .spawn(async move { Err(either!(request, ctx => ctx.interrupted().await).into()) })?)
    }

    fn progress(&self, update: &[u8]) -> PyResult<()> {
        let ((ctx, host), update) = (self.job()?, payload(update)?);
        Ok(host
            .enter(|_| ctx.progress(&update))?
            .map_err(Failure::from)?)
    }

    fn log(&self, text: &str) -> PyResult<()> {
        let (ctx, host) = self.job()?;
        Ok(host.enter(|_| ctx.log(text))?)
    }

    fn emit(&self, name: &str, value: &[u8]) -> PyResult<()> {
        let (host, value) = (&self.0.get()?.1, payload(value)?);
        let app = host.app()?;
        host.enter(|_| app.emit_raw(name, value))?;
        Ok(())
    }

    fn checkpoint(&self, state: &[u8]) -> PyResult<Pending> {
        let state = payload(state)?;
        self.spawn(|ctx| async move { unless_interrupted(&ctx, ctx.checkpoint(&state).await) })
    }

    fn part(&self, part: &[u8]) -> PyResult<Pending> {
        let part = payload(part)?;
        self.spawn(|ctx| async move { unless_interrupted(&ctx, ctx.part(&part).await) })
    }

    fn pause_point(&self) -> PyResult<Pending> {
        self.spawn(|ctx| async move {
            ctx.pause_point().await?;
            Ok(Output::None)
        })
    }

    /// Returns the next input, or `None` for a pause or a resume. It outlives a wait that has timed out, so it must not pause the job.
    fn receive(&self) -> PyResult<Pending> {
        self.spawn(|ctx| async move {
            match ctx.next_signal().await {
                Some(Signal::Normal(input)) => Ok(Output::Value(input)),
                Some(_) => Ok(Output::None),
                None => Err(ctx.interrupted().await.into()),
            }
        })
    }

    fn succeed(&self, result: &[u8]) -> PyResult<()> {
        self.finish(Ok(payload(result)?))
    }

    fn fail(&self, kind: &str, message: String) -> PyResult<()> {
        self.finish(Err(match kind {
            "bad-argument" => HandlerError::bad_argument(&message),
            "permanent" => HandlerError::permanent(message),
            "unavailable" => unavailable(message, false),
            "handed-back" => unavailable(message, true),
            // Logs the text under the id that an outsider gets in its place.
            "raised" => (self.0.get()?.1)
                .enter(|_| Box::<dyn Error + Send + Sync>::from(message).into())
                .unwrap_or_else(|_| HandlerError::failed("the worker has stopped")),
            _ => HandlerError::failed(message),
        }))
    }
}

/// A refusal that concerns this worker, so that the job goes to another at no cost (specification, 15.3.11).
fn unavailable(error: String, has_started: bool) -> HandlerError {
    let refusal = Value::Map(vec![
        ("error".into(), error.into()),
        ("isUnavailable".into(), true.into()),
        ("hasStarted".into(), has_started.into()),
    ]);
    Payload::new(&refusal).map_or_else(HandlerError::from, |payload| {
        HandlerError::custom("processor-rejected", payload)
    })
}

/// A handler that is being stopped should unwind, and not treat the consequence as an error of its own.
fn unless_interrupted(ctx: &JobContext, result: Result<(), impl Into<Failure>>) -> Answer {
    result.map(|()| Output::None).map_err(|error| {
        ctx.check()
            .err()
            .map_or_else(|| error.into(), Failure::from)
    })
}

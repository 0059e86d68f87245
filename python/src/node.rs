//! An app: its start, its connections, its calls and its end.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use nacp::hub::JobOptions;
use nacp::{AppId, ConnectError, Headers, NApp, Payload, RequestError};
use pyo3::prelude::*;
use serde::{Deserialize, Serialize};

use crate::codec::{payload, read};
use crate::failure::Failure;
use crate::handlers::Inbox;
use crate::host::{Host, Local};
use crate::hub::Hub;
use crate::job::JobState;
use crate::logs::Logs;
use crate::pending::{Answer, Output, Pending, value};
use crate::settings::Settings;
use crate::sizes::{Receiver, Sent};
use crate::{reach, stream};

/// The options of a call or a job.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    /// `None` for any worker.
    to: Option<AppId>,
    name: String,
    key: Option<String>,
    /// Whether the package has made the key up, so that the job may run without it if permissions refuse it.
    #[serde(default)]
    is_key_optional: bool,
    #[serde(default)]
    is_idempotent: bool,
    timeout: Option<u64>,
    headers: Option<Headers>,
    options: Option<JobOptions>,
}

impl Request {
    fn sent(&self, argument: &[u8]) -> Sent {
        Sent {
            to: Receiver::new(self.to.as_ref(), &self.name),
            what: "argument",
            bytes: argument.len(),
        }
    }
}

/// Applies the options that every kind of request has.
macro_rules! with_options {
    ($builder:expr, $request:ident) => {{
        let mut builder = $builder.headers($request.headers.take().unwrap_or_default());
        if $request.is_idempotent {
            builder = builder.idempotent();
        }
        match $request.timeout {
            Some(ms) => builder.timeout(Duration::from_millis(ms)),
            None => builder,
        }
    }};
}

#[derive(Serialize)]
struct Link<'a> {
    app: &'a AppId,
    state: &'static str,
    is_gateway: bool,
    jobs: Vec<&'a str>,
    abilities: Vec<&'a str>,
}

#[pyclass(frozen)]
pub(crate) struct Node {
    host: Local<Arc<Host>>,
    #[pyo3(get)]
    logs: Py<Logs>,
}

impl Node {
    fn spawn<F>(&self, operation: impl FnOnce(NApp) -> F) -> PyResult<Pending>
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        let host = self.host.get()?;
        Ok(host.spawn(operation(host.app()?))?)
    }
}

#[pymethods]
impl Node {
    #[new]
    fn new(py: Python<'_>) -> PyResult<Self> {
        let (logs, dispatch) = Logs::new();
        Ok(Self {
            host: Local::new(Host::new(dispatch)?),
            logs: Py::new(py, logs)?,
        })
    }

    fn inbox(&self, shared_slots: Option<usize>) -> PyResult<Inbox> {
        Ok(Inbox::new(self.host.get()?, shared_slots))
    }

    /// A handler is its name, its description, its slots unless it is an ability, and where its requests go. Returns the app's
    /// id and its addresses. Only one inbox may have shared slots.
    fn start(&self, settings: &[u8], handlers: Vec<Offer<'_>>) -> PyResult<Pending> {
        let (settings, host): (Settings, _) = (read(settings)?, self.host.get()?);
        let shared_slots = |(.., inbox): &Offer<'_>| inbox.shared_slots;
        let mut sharing = handlers.iter().filter(|it| shared_slots(it).is_some());
        let mut others = handlers.iter().filter(|it| shared_slots(it).is_none());
        let mut all = sharing.try_fold(nacp::Handlers::default(), register)?;
        let mut jobs = handlers.iter().filter(|(_, _, slots, _)| slots.is_some());
        if let Some(slots) = jobs.find_map(shared_slots) {
            all = all.share_slots(slots);
        }
        let all = others.try_fold(all, register)?;
        let started = Arc::clone(&host.app);
        Ok(host.spawn(async move {
            let builder = tokio::task::spawn_blocking(|| settings.builder()).await;
            let app = builder
                .map_err(|_| Failure::closed())??
                .handlers(all)
                .start()
                .await?;
            let app = started.get_or_init(|| app);
            value(&(app.app_id(), app.listen_addresses()))
        })?)
    }

    /// Returns the peer's id, and whether it is a gateway.
    ///
    /// `forever` begins after the first connection, which tells the caller where its requests go.
    fn connect(&self, target: String, keeps_trying: bool, forever: bool) -> PyResult<Pending> {
        self.spawn(|app| async move {
            let peer = match keeps_trying {
                true => app.connect(&target).keep_trying().await?,
                false => app.connect(&target).await?,
            };
            if forever {
                app.connect(target).forever()?;
            }
            value(&(&peer, app.link(&peer).is_some_and(|link| link.is_gateway)))
        })
    }

    fn call(&self, request: &[u8], argument: &[u8]) -> PyResult<Pending> {
        let mut request: Request = read(request)?;
        let (sent, argument) = (request.sent(argument), payload(argument)?);
        self.spawn(|app| async move {
            let result = match request.to.take() {
                Some(to) => {
                    with_options!(app.request_raw(to, &request.name, argument), request).await
                }
                None => with_options!(app.request_any(&request.name, &argument), request).await,
            };
            result
                .map(Output::Value)
                .map_err(|it| sent.explain(&app, it))
        })
    }

    /// Starts a job or, without an argument, joins one. With `awaits_acceptance`, it returns once the job is stored.
    fn run(
        &self,
        request: &[u8],
        argument: Option<&[u8]>,
        awaits_acceptance: bool,
    ) -> PyResult<Pending> {
        let request: Request = read(request)?;
        let sent = request.sent(argument.unwrap_or_default());
        let argument = argument.map(payload).transpose()?;
        self.spawn(|app| async move {
            let started = async {
                let job = submit(&app, request, argument).await?;
                JobState::new(job, sent.clone(), awaits_acceptance).await
            };
            let job = started.await.map_err(|it| sent.explain(&app, it))?;
            Ok(Output::Object(job))
        })
    }

    /// Runs a job, discards its items and returns its result.
    fn complete(&self, request: &[u8], argument: &[u8]) -> PyResult<Pending> {
        let request: Request = read(request)?;
        let (sent, argument) = (request.sent(argument), payload(argument)?);
        self.spawn(|app| async move {
            let mut result = complete(&app, request.clone(), argument.clone()).await;
            if request.is_key_optional && result.as_ref().is_err_and(Failure::is_forbidden) {
                let request = Request {
                    key: None,
                    ..request
                };
                result = complete(&app, request, argument).await;
            }
            result
                .map(Output::Value)
                .map_err(|it| sent.explain(&app, it))
        })
    }

    fn emit(&self, name: &str, value: &[u8]) -> PyResult<usize> {
        let (host, value) = (self.host.get()?, payload(value)?);
        let app = host.app()?;
        Ok(host.enter(|_| app.emit_raw(name, value))?)
    }

    fn subscribe(&self, to: String, pattern: String) -> PyResult<Pending> {
        self.spawn(|app| async move { Ok(stream::of_events(app.subscribe(to, &pattern).await?)) })
    }

    fn watch_links(&self) -> PyResult<Pending> {
        self.spawn(|app| async move {
            let changes = app
                .watch_links()
                .map(|it| value(&(it.app, it.state.as_str(), it.cause.as_str())));
            Ok(stream::of(changes))
        })
    }

    fn links(&self) -> PyResult<Pending> {
        self.spawn(|app| async move {
            let links = app.links();
            let links = links.iter().map(|link| Link {
                app: &link.app,
                state: link.state.as_str(),
                is_gateway: link.is_gateway,
                jobs: link.decl.events.iter().map(|it| it.name.as_str()).collect(),
                abilities: link
                    .decl
                    .abilities
                    .iter()
                    .map(|it| it.name.as_str())
                    .collect(),
            });
            value(&links.collect::<Vec<_>>())
        })
    }

    fn reachable(&self, online: Option<&str>, unless_offline: Vec<String>) -> PyResult<Pending> {
        let id = |app: &str| AppId::new(app).map_err(Failure::from);
        let online = online.map(id).transpose()?;
        let others = unless_offline.iter().map(|app| id(app));
        let others = others.collect::<Result<_, _>>()?;
        self.spawn(|app| reach::reachable(app, online, others))
    }

    /// Returns the reason with which an app refuses this one, if it does.
    fn refusal(&self, peer: &str) -> PyResult<Option<String>> {
        let host = self.host.get()?;
        let app = host.app()?;
        Ok(match host.enter(|_| app.connect_error(peer))?.as_deref() {
            Some(ConnectError::Register(refusal)) => Some(refusal.as_str().to_owned()),
            _ => None,
        })
    }

    fn offered(&self, job: String) -> PyResult<Pending> {
        self.spawn(|app| reach::offered(app, job))
    }

    fn hub(&self, hub: &str) -> PyResult<Hub> {
        Ok(Hub::new(
            self.host.get()?,
            AppId::new(hub).map_err(Failure::from)?,
        ))
    }

    fn finish_jobs(&self, ms: u64) -> PyResult<Pending> {
        self.spawn(|app| async move {
            app.finish_jobs(Duration::from_millis(ms)).await;
            Ok(Output::None)
        })
    }

    /// Sends what is queued, and ends the app.
    fn terminate(&self) -> PyResult<Pending> {
        self.spawn(|app| async move {
            app.terminate().await;
            Ok(Output::None)
        })
    }

    /// Closes the connections that are still open. Returns the number of dropped jobs that may be lost, and the apps that may have
    /// missed events.
    fn leftovers(&self) -> PyResult<(u64, Vec<String>)> {
        let host = self.host.get()?;
        let app = host.app()?;
        let left = host.enter(|_| {
            app.terminate_now();
            app.leftovers()
        })?;
        let subscribers = left.subscribers.iter().map(ToString::to_string);
        Ok((left.jobs, subscribers.collect()))
    }

    /// Ends the app gracefully. Returns the number of results that their hubs have not confirmed.
    fn drain(&self, ms: u64) -> PyResult<Pending> {
        self.spawn(|app| async move {
            app.drain(Duration::from_millis(ms)).await;
            value(&app.health(app.app_id()).await?.discarded_results)
        })
    }

    /// Ends the app at once. In a forked child it does nothing.
    fn stop(&self) {
        if let Ok(host) = self.host.get() {
            host.stop();
        }
    }
}

type Offer<'py> = (String, String, Option<usize>, PyRef<'py, Inbox>);

fn register(all: nacp::Handlers, offer: &Offer<'_>) -> Result<nacp::Handlers, Failure> {
    let (name, description, slots, inbox) = offer;
    let all = inbox.handler(name)?.register(all, *slots);
    Ok(all.describe(name, description))
}

async fn complete(app: &NApp, request: Request, argument: Payload) -> Result<Payload, Failure> {
    let (items, mut response) = submit(app, request, Some(argument)).await?.split();
    drop(items);
    Ok(response.response_raw().await?)
}

async fn submit(
    app: &NApp,
    mut request: Request,
    argument: Option<Payload>,
) -> Result<nacp::Job, Failure> {
    let (name, options) = (&request.name, request.options.take().unwrap_or_default());
    let started: Result<_, RequestError> = match (request.to.take(), argument, request.key.take()) {
        (Some(to), Some(argument), key) => {
            let job = with_options!(app.run_raw(to, name, argument).options(options), request);
            key.into_iter().fold(job, nacp::JobRequest::key).await
        }
        (None, Some(argument), key) => {
            let job = with_options!(app.run_any::<()>(name, &argument).options(options), request);
            key.into_iter().fold(job, nacp::AnyRequest::key).start()
        }
        (Some(to), None, Some(key)) => with_options!(app.join(to, name, key), request).await,
        (_, None, _) => return Err(Failure::invalid("joining a job needs its app and its key")),
    };
    Ok(started?)
}

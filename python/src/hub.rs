//! A hub's history, queues, batches and selections.

use std::sync::Arc;

use nacp::hub::{BulkAction, JobRecord, JobSelection};
use nacp::internal::Paging;
use nacp::{AppId, MessageId, NApp};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use serde::Serialize;
use tokio::sync::Mutex;

use crate::codec::{payload, read};
use crate::failure::Failure;
use crate::host::{Host, Local};
use crate::job::signal;
use crate::pending::{Answer, Output, Pending, value};
use crate::sizes::{Receiver, Sent};

#[pyclass(frozen)]
pub(crate) struct Hub(Local<(AppId, Arc<Host>)>);

impl Hub {
    pub(crate) fn new(host: &Arc<Host>, hub: AppId) -> Self {
        Self(Local::new((hub, Arc::clone(host))))
    }

    fn spawn<F>(&self, operation: impl FnOnce(NApp, AppId) -> F) -> PyResult<Pending>
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        let (hub, host) = self.0.get()?;
        Ok(host.spawn(operation(host.app()?, hub.clone()))?)
    }
}

#[pymethods]
impl Hub {
    /// Returns the jobs of the next page, and the paging for the page after it.
    fn history(&self, query: &[u8], paging: &[u8]) -> PyResult<Pending> {
        let mut paging: Paging = read(paging)?;
        let query = paging.next_query(&read(query)?);
        self.spawn(|app, hub| async move {
            let page = app.job_history(hub, &query).await?;
            paging.handle_history(&page);
            value(&(page.jobs, paging))
        })
    }

    /// As `history`, with the error of each job in between.
    fn results(&self, query: &[u8], paging: &[u8]) -> PyResult<Pending> {
        let mut paging: Paging = read(paging)?;
        let query = paging.next_query(&read(query)?);
        self.spawn(|app, hub| async move {
            let page = app.job_results(hub, &query).await?;
            paging.handle_results(&page);
            let errors: Vec<_> = page.jobs.iter().map(Failure::of_outcome).collect();
            value(&(page.jobs, errors, paging))
        })
    }

    fn queues(&self) -> PyResult<Pending> {
        self.spawn(|app, hub| async move { value(&app.queues(hub).await?) })
    }

    fn batches(&self, batch: Option<String>) -> PyResult<Pending> {
        self.spawn(|app, hub| async move { value(&app.batches(hub, batch.as_deref()).await?) })
    }

    fn log(&self, job: &[u8], offset: u64) -> PyResult<Pending> {
        let job: JobRecord = read(job)?;
        self.spawn(|app, hub| async move { value(&app.job_log(hub, &job, offset).await?) })
    }

    fn control(&self, job: &str, key: Option<String>, kind: &str) -> PyResult<Pending> {
        let (job, signal) = (
            MessageId::new(job).map_err(Failure::invalid)?,
            signal(kind, None)?,
        );
        self.spawn(|app, hub| async move {
            value(&app.control_job(hub, &job, key.as_deref(), signal).await?)
        })
    }

    fn set_paused(&self, name: String, is_paused: bool) -> PyResult<Pending> {
        self.spawn(|app, hub| async move {
            app.set_queue_paused(hub, &name, is_paused).await?;
            Ok(Output::None)
        })
    }

    fn set_schedule_paused(&self, id: String, is_paused: bool) -> PyResult<Pending> {
        self.spawn(|app, hub| async move {
            app.set_schedule_paused(hub, &id, is_paused).await?;
            Ok(Output::None)
        })
    }

    fn start_schedule(&self, id: String) -> PyResult<Pending> {
        self.spawn(|app, hub| async move { value(&app.start_schedule(hub, &id).await?) })
    }

    fn selection(
        &self,
        query: &[u8],
        action: &str,
        priority: i32,
        is_dry_run: bool,
    ) -> PyResult<Selection> {
        let action = match action {
            "retry" => BulkAction::Retry,
            "restart" => BulkAction::RetryFromStart,
            "abort" => BulkAction::Abort,
            "delete" => BulkAction::Delete,
            "start" => BulkAction::Start,
            "prioritize" => BulkAction::Prioritize(priority),
            _ => return Err(Failure::invalid(format!("no such action: {action}")).into()),
        };
        let mut selection = JobSelection::new(&read(query)?, action);
        if is_dry_run {
            selection = selection.dry_run();
        }
        let (hub, host) = self.0.get()?;
        Ok(Selection {
            hub: Self::new(host, hub.clone()),
            selection: Arc::new(Mutex::new(selection)),
        })
    }

    fn submitter(&self, name: &str, options: &[u8], allow_empty: bool) -> PyResult<Submitter> {
        let (hub, host) = self.0.get()?;
        let mut submitter = host.app()?.submitter(hub, name, read(options)?);
        if allow_empty {
            submitter = submitter.allow_empty();
        }
        Ok(Submitter(Local::new((
            Arc::new(Mutex::new(submitter)),
            hub.clone(),
            Arc::clone(host),
        ))))
    }
}

#[pyclass(frozen)]
pub(crate) struct Selection {
    hub: Hub,
    selection: Arc<Mutex<JobSelection>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Step {
    is_done: bool,
    has_jobs: bool,
    is_unknown_name: bool,
    is_unknown_batch: bool,
    /// The jobs that were applied, skipped and denied so far.
    counts: [u64; 3],
}

#[pymethods]
impl Selection {
    fn step(&self) -> PyResult<Pending> {
        let selection = Arc::clone(&self.selection);
        self.hub.spawn(|app, hub| async move {
            let mut selection = selection.lock().await;
            let stepped = app.step_selection(hub, &mut selection).await;
            stepped.map_err(|error| Failure::from(error).after(selection.applied()))?;
            let counts = [selection.applied(), selection.skipped(), selection.denied()];
            value(&Step {
                is_done: selection.next_request().is_none(),
                has_jobs: counts != [0; 3],
                is_unknown_name: selection.is_unknown_name(),
                is_unknown_batch: selection.is_unknown_batch(),
                counts,
            })
        })
    }
}

#[pyclass(frozen)]
pub(crate) struct Submitter(Local<(Arc<Mutex<nacp::hub::Submitter>>, AppId, Arc<Host>)>);

#[pymethods]
impl Submitter {
    /// Submits jobs, each a key and an argument. Returns the counts so far, and the first conflicting keys.
    fn add(&self, jobs: Vec<(Option<String>, PyBackedBytes)>) -> PyResult<Pending> {
        let (submitter, hub, host) = self.0.get()?;
        let (app, sizes) = (host.app()?, jobs.iter().map(|(_, argument)| argument.len()));
        let sent = Sent {
            to: Receiver::App(hub.clone()),
            what: "largest argument",
            bytes: sizes.max().unwrap_or_default(),
        };
        let jobs = jobs
            .into_iter()
            .map(|(key, argument)| Ok((key, payload(&argument)?)));
        let (jobs, submitter) = (
            jobs.collect::<Result<Vec<_>, Failure>>()?,
            Arc::clone(submitter),
        );
        Ok(host.spawn(async move {
            let mut submitter = submitter.lock().await;
            let added = async {
                for (key, argument) in jobs {
                    submitter.push_raw(key.as_deref(), argument).await?;
                }
                submitter.flush().await.cloned()
            };
            let report = added
                .await
                .map_err(|error| sent.explain(&app, error).after(submitter.report().total()))?;
            let keys: Vec<_> = report.first_conflicts.iter().map(|(_, key)| key).collect();
            value(&(report.created, report.existing, report.conflicts, keys))
        })?)
    }
}

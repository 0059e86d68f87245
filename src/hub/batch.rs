//! Submitting, changing and reading many of a hub's jobs at once (specification, 16.8).

use nacp_jobs::{Upload, wire};
use nacp_proto::{AppId, AppIdError, Headers, Text};
use nacp_runtime::{cooperate, cooperate_on_error};
use serde::Serialize;

use crate::hub::{BatchInfo, JobOptions, JobQuery, JobSelection, ResultPage, SubmitReport};
use crate::{IntoAppId, NApp, Payload, Rejection, RequestError};

/// Submits any number of jobs to a hub, up to 1000 or 1 MiB with each request. [`NApp::submitter`] returns it.
///
/// Submitting the same jobs again is safe while the hub retains them: it creates only those whose keys are unknown, and
/// replaces no failure. Jobs that are not [flushed](Self::flush) when it is dropped are not submitted.
///
/// ```
/// # async fn example(app: nacp::NApp, paths: Vec<String>) -> Result<(), nacp::RequestError> {
/// let mut jobs = app.submitter("hub", "summarize", nacp::hub::JobOptions::default().batch("june"));
/// for path in &paths {
///     jobs.push(Some(path), path).await?;
/// }
/// println!("{} new jobs", jobs.flush().await?.created);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "jobs are not submitted unless it is flushed"]
pub struct Submitter {
    app: NApp,
    hub: Result<AppId, AppIdError>,
    upload: Upload,
    headers: Headers,
}

impl Submitter {
    /// Sets the start of the keys that [`push`](Self::push) derives. By default it is the name of the batch and `/`, so that
    /// another batch runs the same arguments again.
    pub fn key_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.upload.set_key_prefix(prefix.into());
        self
    }

    /// Has a [`flush`](Self::flush) before any job make the batch exist, empty, so that the jobs [after](JobOptions::after) it can
    /// run. It waits and is retained as a job that does nothing would be.
    pub fn allow_empty(mut self) -> Self {
        self.upload.allow_empty();
        self
    }

    /// Gives each job these headers, unless the hub is this app. Internal to this workspace.
    #[doc(hidden)]
    pub fn headers(mut self, headers: Headers) -> Self {
        self.headers = headers;
        self
    }

    /// Gives the jobs that are pushed from now on this [concurrency key](JobOptions::concurrency_key) instead of that of the
    /// options, so that one batch can cover many.
    pub fn set_concurrency_key(&mut self, key: &str) {
        self.upload.set_concurrency_key(key);
    }

    /// Adds a job and returns its key, after a [`flush`](Self::flush) if a request is full.
    ///
    /// Without a key, it derives one from the argument and the number of equal arguments before it. So each push is a job,
    /// and the same arguments in any order are the same jobs. That takes up to 27 bytes for each of at most 2²⁴ arguments.
    ///
    /// # Errors
    ///
    /// Those of `flush`, and those of an invalid key or argument. The job has then not been added, nor if the future is dropped.
    pub async fn push(
        &mut self,
        key: Option<&str>,
        argument: &(impl Serialize + ?Sized),
    ) -> Result<Text, RequestError> {
        let payload = cooperate_on_error(Payload::new(argument)).await?;
        let identity = key.is_none().then(|| Payload::identity(argument));
        self.push_as(key, identity.flatten(), payload).await
    }

    /// As [`push`](Self::push), with an encoded argument.
    pub async fn push_raw(
        &mut self,
        key: Option<&str>,
        argument: Payload,
    ) -> Result<Text, RequestError> {
        self.push_as(key, None, argument).await
    }

    /// A key is derived from `identity` instead of the argument, if there is one.
    async fn push_as(
        &mut self,
        key: Option<&str>,
        identity: Option<Payload>,
        argument: Payload,
    ) -> Result<Text, RequestError> {
        cooperate().await;
        if self.upload.is_full(&argument) {
            self.flush().await?;
        }
        let derived = identity.map(|it| self.upload.derive_key(&it)).transpose();
        let derived = derived.map_err(Rejection::of)?;
        let key = key.or(derived.as_deref());
        Ok(self.upload.push(key, argument).map_err(Rejection::of)?)
    }

    /// Waits until the hub has stored every job pushed so far. Check the report for [conflicts](SubmitReport::conflicts).
    ///
    /// # Errors
    ///
    /// A refusal concerns the job at the position [`SubmitReport::total`]. After any error, call it again to continue.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Jobs whose response is lost, here or through an error, later count as existing.
    pub async fn flush(&mut self) -> Result<&SubmitReport, RequestError> {
        cooperate().await;
        while let Some(request) = self.upload.next_request() {
            let response = self
                .app
                .call_hub_with(self.hub.clone()?, wire::ADD, request, self.headers.clone())
                .await?;
            self.upload
                .handle_response(&response)
                .map_err(Rejection::of)?;
        }
        Ok(self.report())
    }

    /// Returns what the hub has confirmed so far.
    pub const fn report(&self) -> &SubmitReport {
        self.upload.report()
    }
}

/// # Batches
///
/// Batches at a [hub](crate::hub), with the errors and cancel safety of [`job_history`](Self::job_history).
impl NApp {
    /// Returns a [`Submitter`] for many jobs of one name with the same options.
    #[doc(alias("enqueue_all", "map"))]
    pub fn submitter(&self, hub: impl IntoAppId, name: &str, options: JobOptions) -> Submitter {
        Submitter {
            app: self.clone(),
            hub: hub.into_app_id(),
            upload: Upload::new(name, options),
            headers: Headers::new(),
        }
    }

    /// Counts the retained jobs of one batch, or of the newest 1000, for each job name. The list has the names that this app may
    /// control or watch and, for a named batch, those that it may run.
    pub async fn batches(
        &self,
        hub: impl IntoAppId,
        batch: Option<&str>,
    ) -> Result<Vec<BatchInfo>, RequestError> {
        self.call_hub(hub, wire::BATCHES, wire::batches(batch))
            .await
    }

    /// Returns one page of jobs with their arguments and outcomes, oldest first. An app may wait for 8 pages at a time.
    pub async fn job_results(
        &self,
        hub: impl IntoAppId,
        query: &JobQuery,
    ) -> Result<ResultPage, RequestError> {
        self.call_hub(hub, wire::RESULTS, Payload::new(query)?)
            .await
    }

    /// Applies a selection step by step, and returns when all its changes are stored. Each job needs the permissions that the
    /// action needs for a single job, and only its caller or an app that may control it can delete it.
    ///
    /// After an error or a cancellation, the selection counts the steps that were confirmed, and one more may have been applied.
    /// Call this again to continue.
    #[doc(alias("retry_all", "abort_all", "delete_jobs", "set_priority"))]
    pub async fn apply_selection(
        &self,
        hub: impl IntoAppId,
        selection: &mut JobSelection,
    ) -> Result<(), RequestError> {
        let hub = cooperate_on_error(hub.into_app_id()).await?;
        while self.step_selection(&hub, selection).await? {}
        Ok(())
    }

    /// Takes one step of [`apply_selection`](Self::apply_selection), for example under a timeout. Returns `false` if none was left.
    pub async fn step_selection(
        &self,
        hub: impl IntoAppId,
        selection: &mut JobSelection,
    ) -> Result<bool, RequestError> {
        let Some(request) = selection.next_request() else {
            cooperate().await;
            return Ok(false);
        };
        selection.handle_response(&self.call_hub_raw(hub, wire::SELECT, request).await?)?;
        Ok(true)
    }
}

//! MCP tasks: jobs that outlive the client that started them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nacp::transport::deadline::timeout;
use nacp::{Job, NApp, Payload, RequestError};
use rmcp::model::{DetailedTask, Task};
use serde_json::Value;
use tokio::time::sleep;

use super::followed::{Followed, State, TaskError};
use super::task_id::TaskId;
use crate::client::job_key;

/// The jobs that are followed.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    followed: Mutex<HashMap<String, Arc<Followed>>>,
}

/// How long a job that has just been found again may take to tell that it has ended.
const LOOK: Duration = Duration::from_secs(1);

/// The pause between attempts to reach the app of a cancelled task.
const REJOIN_INTERVAL: Duration = Duration::from_millis(100);

/// The most cancellations that wait for their apps.
const MAX_WAITING: usize = 1024;

/// Jobs that have ended and are remembered, for clients who ask again.
const MAX_ENDED: usize = 1024;

impl Tasks {
    /// Starts a job and waits until its worker accepts it. Cancelling before that aborts the job. Returns `None` if permissions
    /// refuse it, since they may allow it without the key that a task needs.
    ///
    /// # Errors
    ///
    /// The worker's refusal, with the job's key if the job may exist all the same.
    pub(super) async fn begin(
        &self,
        node: &NApp,
        id: TaskId,
        argument: Payload,
        cancelled: impl Future<Output = ()>,
    ) -> Result<Option<Task>, String> {
        let asking = node
            .run_raw(id.app.clone(), &id.job, argument)
            .headers(crate::value::headers());
        let sent = asking.key(&id.key).await;
        let mut job = sent.map_err(|error| error.to_string())?;
        let is_accepted = tokio::select! {
            accepted = job.accepted() => accepted.is_ok(),
            () = cancelled => {
                // It has ended if it does not hear it.
                let _ = job.abort().await;
                false
            }
        };
        if !is_accepted && let Err(error) = job.response::<Value>().await {
            return if job_key::is_forbidden(&error) {
                Ok(None)
            } else if job_key::rules_out_job(&error, false) {
                Err(error.to_string())
            } else {
                Err(format!("{error}\n{}", job_key::reminder(&id.key)))
            };
        }
        let followed = self.follow(id.to_string(), State::new(), async { job });
        Ok(Some(followed.state().task(&id)))
    }

    /// Returns a task's status.
    pub(super) async fn get(&self, node: &NApp, text: &str) -> Result<DetailedTask, TaskError> {
        let id = TaskId::read(text).ok_or(TaskError::Unknown)?;
        if let Some(followed) = self.known(text) {
            return followed.state().shown(&id);
        }
        let Some(followed) = self.join(node, text, &id).await? else {
            return State::unreachable().shown(&id);
        };
        // Its state is returned whether it has ended by then or not.
        let _ = timeout(LOOK, followed.wait_for(State::has_ended)).await;
        followed.state().shown(&id)
    }

    /// Waits up to `limit` for the app to confirm that a task exists.
    pub(super) async fn confirm(
        &self,
        node: &NApp,
        text: &str,
        limit: Duration,
    ) -> Result<(), TaskError> {
        let id = TaskId::read(text).ok_or(TaskError::Unknown)?;
        let followed = self
            .find(node, text, &id)
            .await?
            .ok_or(TaskError::Unreachable)?;
        let accepted = timeout(limit, followed.wait_for(State::is_accepted)).await;
        accepted.map_err(|_| TaskError::Unreachable)?
    }

    /// Aborts a task's job, and waits up to `limit` for the app's confirmation so that the client may exit afterwards.
    ///
    /// A client need not repeat a cancellation, so one that is unconfirmed stays in force while this process runs.
    pub(super) async fn cancel(
        &self,
        node: &NApp,
        text: &str,
        limit: Duration,
    ) -> Result<(), TaskError> {
        let id = TaskId::read(text).ok_or(TaskError::Unknown)?;
        let followed = match self.find(node, text, &id).await? {
            Some(followed) => followed,
            None => self.join_later(node, text, id)?,
        };
        let confirmed = timeout(limit, followed.cancel()).await;
        confirmed.map_err(|_| TaskError::Unconfirmed)?
    }

    async fn find(
        &self,
        node: &NApp,
        text: &str,
        id: &TaskId,
    ) -> Result<Option<Arc<Followed>>, TaskError> {
        match self.known(text) {
            Some(followed) => Ok(Some(followed)),
            None => self.join(node, text, id).await,
        }
    }

    fn known(&self, text: &str) -> Option<Arc<Followed>> {
        let followed = self.lock().get(text).cloned();
        // A refusal ends the request and not the job, so that has to be joined again.
        followed.filter(|followed| !followed.state().is_forbidden())
    }

    /// Follows an existing job, also one of an earlier process. Returns `None` if there is no route to its app.
    async fn join(
        &self,
        node: &NApp,
        text: &str,
        id: &TaskId,
    ) -> Result<Option<Arc<Followed>>, TaskError> {
        match node.join(id.app.clone(), &id.job, &id.key).await {
            Ok(job) => Ok(Some(
                self.follow(text.to_owned(), State::new(), async { job }),
            )),
            Err(RequestError::Key) => Err(TaskError::Unknown),
            Err(_) => Ok(None),
        }
    }

    /// Follows a job once there is a route to its app. There is none in this process's first moments.
    fn join_later(&self, node: &NApp, text: &str, id: TaskId) -> Result<Arc<Followed>, TaskError> {
        let is_waiting = |followed: &&Arc<Followed>| {
            let state = followed.state();
            !state.is_accepted() && !state.has_ended()
        };
        if self.lock().values().filter(is_waiting).count() >= MAX_WAITING {
            return Err(TaskError::Unreachable);
        }
        let node = node.clone();
        let joined = async move {
            loop {
                sleep(REJOIN_INTERVAL).await;
                if let Ok(job) = node.join(id.app.clone(), &id.job, &id.key).await {
                    return job;
                }
            }
        };
        Ok(self.follow(text.to_owned(), State::unreachable(), joined))
    }

    fn follow(
        &self,
        text: String,
        state: State,
        job: impl Future<Output = Job> + Send + 'static,
    ) -> Arc<Followed> {
        let followed = Arc::new(Followed::new(state));
        let mut known = self.lock();
        if known.len() >= MAX_ENDED {
            known.retain(|_, followed| !followed.state().has_ended());
        }
        known.insert(text, Arc::clone(&followed));
        let running = Arc::clone(&followed);
        tokio::spawn(async move { running.run(job.await).await });
        followed
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Arc<Followed>>> {
        self.followed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! The job behind one task: its state, and its cancellation.

use std::time::SystemTime;

use nacp::jobs::JobState;
use nacp::{Job, Payload, RequestError, SendError, Undelivered};
use rmcp::model::{CallToolResult, DetailedTask, JsonObject, Task, TaskPayload, TaskStatus};
use thiserror::Error;
use tokio::sync::watch;

use super::task_id::{TaskId, timestamp};
use super::tools::{failed, result};
use crate::client::job_key;
use crate::value;

#[derive(Debug)]
pub(super) struct Followed {
    state: watch::Sender<State>,
}

#[derive(Debug, Clone)]
pub(super) struct State {
    /// The last report of progress.
    message: Option<String>,
    updated: SystemTime,
    /// Whether the app has confirmed that it has the job.
    is_accepted: bool,
    abort: Abort,
    end: Option<End>,
}

/// How far this process's cancellation has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Abort {
    None,
    Requested,
    Undelivered,
    Confirmed,
    /// The job continues, and the client may ask again.
    Refused,
}

#[derive(Debug, Clone)]
enum End {
    Succeeded(Payload),
    Failed(String),
    /// By this client or by anyone else.
    Aborted,
    /// The worker did not know the job any more when it was asked for it.
    Forgotten,
    /// This app may not join the job, which may still be running.
    Forbidden(String),
}

/// Why a request about a task has failed.
#[derive(Debug, Error)]
pub(super) enum TaskError {
    #[error("there is no such task")]
    Unknown,
    #[error("the task's app is unreachable")]
    Unreachable,
    #[error("the app has not confirmed the cancellation yet")]
    Unconfirmed,
    #[error("the app does not permit this request for the task's job")]
    Forbidden,
}

/// How long a client is to wait between two looks, in milliseconds.
const POLL_MS: u64 = 1000;

impl State {
    pub(super) fn new() -> Self {
        Self {
            message: None,
            updated: SystemTime::now(),
            is_accepted: false,
            abort: Abort::None,
            end: None,
        }
    }

    pub(super) fn unreachable() -> Self {
        Self {
            message: Some(TaskError::Unreachable.to_string()),
            ..Self::new()
        }
    }

    pub(super) const fn is_accepted(&self) -> bool {
        self.is_accepted
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    pub(super) const fn is_forbidden(&self) -> bool {
        matches!(self.end, Some(End::Forbidden(_)))
    }

    pub(super) fn shown(&self, id: &TaskId) -> Result<DetailedTask, TaskError> {
        let payload = match &self.end {
            None => TaskPayload::Working,
            Some(End::Forgotten) => return Err(TaskError::Unknown),
            Some(End::Aborted) => TaskPayload::Cancelled,
            Some(End::Failed(_)) if matches!(self.abort, Abort::Confirmed | Abort::Undelivered) => {
                TaskPayload::Cancelled
            }
            Some(End::Failed(error) | End::Forbidden(error)) => TaskPayload::Completed {
                result: object(&failed(error)),
            },
            Some(End::Succeeded(payload)) => TaskPayload::Completed {
                result: object(&result(payload, id.has_output_schema)),
            },
        };
        Ok(DetailedTask::new(self.task(id), payload))
    }

    pub(super) fn task(&self, id: &TaskId) -> Task {
        let task = Task::new(
            id.to_string(),
            TaskStatus::Working,
            &id.created,
            timestamp(self.updated),
        );
        // The TTL grows while the job runs.
        let end = self
            .end
            .as_ref()
            .map_or_else(SystemTime::now, |_| self.updated);
        let task = task
            .with_poll_interval_ms(POLL_MS)
            .with_ttl_ms(id.ttl_ms(end));
        match &self.message {
            Some(message) => task.with_status_message(message),
            None => task,
        }
    }
}

impl Followed {
    pub(super) fn new(state: State) -> Self {
        Self {
            state: watch::Sender::new(state),
        }
    }

    pub(super) fn state(&self) -> watch::Ref<'_, State> {
        self.state.borrow()
    }

    /// Aborts the job, and waits for the app's answer.
    pub(super) async fn cancel(&self) -> Result<(), TaskError> {
        self.state.send_modify(|state| {
            // A finished task keeps its status.
            if state.end.is_none() && state.abort != Abort::Confirmed {
                state.abort = Abort::Requested;
            }
        });
        self.wait_for(|state| matches!(state.abort, Abort::Confirmed | Abort::Refused))
            .await?;
        let state = self.state.borrow();
        if state.abort == Abort::Refused && state.end.is_none() {
            return Err(TaskError::Forbidden);
        }
        Ok(())
    }

    /// Waits until `is_reached` holds or the job has ended.
    pub(super) async fn wait_for(&self, is_reached: fn(&State) -> bool) -> Result<(), TaskError> {
        let mut changes = self.state.subscribe();
        drop(
            changes
                .wait_for(|state| is_reached(state) || state.end.is_some())
                .await,
        );
        match &self.state.borrow().end {
            Some(End::Forgotten) => Err(TaskError::Unknown),
            Some(End::Forbidden(_)) => Err(TaskError::Forbidden),
            Some(End::Succeeded(_) | End::Failed(_) | End::Aborted) | None => Ok(()),
        }
    }

    pub(super) async fn run(&self, mut job: Job) {
        let is_accepted = job.accepted().await.is_ok();
        self.state
            .send_modify(|state| (state.is_accepted, state.message) = (is_accepted, None));
        // An abort would make an unknown or failed job look aborted.
        let is_running = job.watch().next().await != Some(JobState::Ended);
        let mut changes = self.state.subscribe();
        loop {
            tokio::select! {
                item = job.next() => match item {
                    Some(item) => self.state.send_modify(|state| {
                        state.message = Some(value::shown_answer(&item.payload).to_string());
                        state.updated = SystemTime::now();
                    }),
                    None => break,
                },
                () = cancelled(&mut changes), if is_running => {
                    let abort = match job.abort().await {
                        Ok(()) => Abort::Confirmed,
                        Err(SendError::Undelivered(Undelivered::Refused)) => Abort::Refused,
                        Err(_) => Abort::Undelivered,
                    };
                    self.state.send_modify(|state| state.abort = abort);
                }
            }
        }
        let end = match job.response::<Payload>().await {
            Ok(payload) => End::Succeeded(payload),
            Err(RequestError::Aborted(_)) => End::Aborted,
            Err(RequestError::NotFound(_)) if job.is_joined().is_none() => End::Forgotten,
            Err(error) if job_key::is_forbidden(&error) => End::Forbidden(error.to_string()),
            Err(error) => End::Failed(error.to_string()),
        };
        self.state.send_modify(|state| {
            state.end = Some(end);
            state.updated = SystemTime::now();
        });
    }
}

async fn cancelled(changes: &mut watch::Receiver<State>) {
    drop(
        changes
            .wait_for(|state| state.abort == Abort::Requested)
            .await,
    );
}

fn object(result: &CallToolResult) -> JsonObject {
    let value = serde_json::to_value(result);
    value.and_then(serde_json::from_value).unwrap_or_default()
}

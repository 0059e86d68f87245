//! MCP tasks: jobs that outlive the client that started them.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use nacp::proto::{AppId, Form};
use nacp::transport::deadline::timeout;
use nacp::{Job, NApp, Payload, RequestError};
use rmcp::model::{CallToolResult, DetailedTask, JsonObject, Task, TaskPayload, TaskStatus};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use uuid::Uuid;

use super::tools::{Offered, failed, result};
use crate::client::job_key;
use crate::value;

/// All that is needed to find a job again, and what it is called to the client: nothing is kept here, so that nothing can be lost.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct TaskId {
    app: AppId,
    job: String,
    key: String,
    created: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_output_schema: bool,
}

/// The jobs that are followed.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    followed: Mutex<HashMap<String, Arc<Followed>>>,
}

/// What a client has asked for by a name.
#[derive(Debug)]
pub(super) enum Found {
    Task(TaskId, Arc<Followed>),
    /// Its app cannot be reached now.
    Away(TaskId),
    /// There is no such task, or none any more.
    Nothing,
}

#[derive(Debug)]
pub(super) struct Followed {
    state: watch::Sender<State>,
}

#[derive(Debug, Clone)]
struct State {
    /// The last report of progress.
    message: Option<String>,
    updated: SystemTime,
    is_cancelled: bool,
    /// Whether the worker has confirmed the abort.
    is_aborted: bool,
    end: Option<End>,
}

#[derive(Debug, Clone)]
enum End {
    Succeeded(Payload),
    Failed(String),
    /// By this client or by anyone else.
    Aborted,
    /// The worker did not know the job any more when it was asked for it.
    Forgotten,
}

/// How long a job that has just been found again may take to tell that it has ended.
const LOOK: Duration = Duration::from_secs(1);

/// How long a client is to wait between two looks, in milliseconds.
const POLL_MS: u64 = 1000;

/// How long a worker retains an outcome by default. Workers do not report their setting.
const RETENTION: Duration = Duration::from_secs(600);

/// Jobs that have ended and are remembered, for clients who ask again.
const MAX_ENDED: usize = 1024;

impl TaskId {
    fn new(offered: &Offered) -> Self {
        Self {
            app: offered.app.clone(),
            job: offered.name.clone(),
            key: format!("mcp-{}", Uuid::new_v4().simple()),
            created: timestamp(SystemTime::now()),
            has_output_schema: offered.has_output_schema,
        }
    }

    fn read(text: &str) -> Option<Self> {
        Payload::from_cbor(hex::decode(text).ok()?)
            .ok()?
            .decode()
            .ok()
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = Payload::new(self).map_err(|_| fmt::Error)?;
        f.write_str(&hex::encode(id.as_cbor()))
    }
}

impl Tasks {
    /// Starts a job and waits until its worker accepts it. Cancelling before that aborts the job.
    ///
    /// # Errors
    ///
    /// The worker's refusal, with the job's key if the job may exist all the same.
    pub(super) async fn begin(
        &self,
        node: &NApp,
        offered: &Offered,
        argument: Payload,
        cancelled: impl Future<Output = ()>,
    ) -> Result<Task, String> {
        let id = TaskId::new(offered);
        let asking = node
            .run_raw(id.app.clone(), &id.job, argument)
            .headers(Form::Readable.to_headers());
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
            return Err(if job_key::rules_out_job(&error, false) {
                error.to_string()
            } else {
                format!("{error}\n{}", job_key::reminder(&id.key))
            });
        }
        let followed = self.follow(id.to_string(), job);
        let task = followed.state.borrow().task(&id);
        Ok(task)
    }

    /// Finds a job again, also one of an earlier run. None starts by that.
    pub(super) async fn find(&self, node: &NApp, text: &str) -> Found {
        let Some(id) = TaskId::read(text) else {
            return Found::Nothing;
        };
        let known = self.lock().get(text).cloned();
        if let Some(followed) = known {
            return Found::Task(id, followed);
        }
        let Ok(job) = node.join(id.app.clone(), &id.job, &id.key).await else {
            return Found::Away(id);
        };
        let followed = self.follow(text.to_owned(), job);
        let mut state = followed.state.subscribe();
        // Whether it has ended by then or not, its state is told.
        let _ = timeout(LOOK, state.wait_for(|state| state.end.is_some())).await;
        Found::Task(id, followed)
    }

    fn follow(&self, text: String, job: Job) -> Arc<Followed> {
        let followed = Arc::new(Followed {
            state: watch::Sender::new(State::new()),
        });
        let mut known = self.lock();
        if known.len() >= MAX_ENDED {
            known.retain(|_, followed| followed.state.borrow().end.is_none());
        }
        known.insert(text, Arc::clone(&followed));
        tokio::spawn(Arc::clone(&followed).run(job));
        followed
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Arc<Followed>>> {
        self.followed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Found {
    /// Returns the task's status for the client, or `None` if the task is unknown.
    pub(super) fn shown(&self) -> Option<DetailedTask> {
        let (id, state) = match self {
            Self::Task(id, followed) => (id, followed.state.borrow().clone()),
            Self::Away(id) => {
                let message = Some("the task's app is unreachable".to_owned());
                let state = State {
                    message,
                    ..State::new()
                };
                (id, state)
            }
            Self::Nothing => return None,
        };
        let payload = match &state.end {
            None => TaskPayload::Working,
            Some(End::Forgotten) => return None,
            Some(End::Aborted) => TaskPayload::Cancelled,
            Some(End::Failed(_)) if state.is_cancelled => TaskPayload::Cancelled,
            Some(End::Failed(error)) => TaskPayload::Completed {
                result: object(&failed(error)),
            },
            Some(End::Succeeded(payload)) => TaskPayload::Completed {
                result: object(&result(payload, id.has_output_schema)),
            },
        };
        Some(DetailedTask::new(state.task(id), payload))
    }
}

impl State {
    fn new() -> Self {
        Self {
            message: None,
            updated: SystemTime::now(),
            is_cancelled: false,
            is_aborted: false,
            end: None,
        }
    }

    /// MCP counts the TTL from creation and the worker from the end, so it grows while the job runs.
    fn ttl_ms(&self, id: &TaskId) -> u64 {
        let end = if self.end.is_some() {
            self.updated
        } else {
            SystemTime::now()
        };
        let created = humantime::parse_rfc3339(&id.created).unwrap_or(end);
        let ttl = end.duration_since(created).unwrap_or_default() + RETENTION;
        ttl.as_millis().try_into().unwrap_or(u64::MAX)
    }

    fn task(&self, id: &TaskId) -> Task {
        let task = Task::new(
            id.to_string(),
            TaskStatus::Working,
            &id.created,
            timestamp(self.updated),
        );
        let task = task
            .with_poll_interval_ms(POLL_MS)
            .with_ttl_ms(self.ttl_ms(id));
        match &self.message {
            Some(message) => task.with_status_message(message),
            None => task,
        }
    }
}

impl Followed {
    /// Aborts the job, and waits for the worker's confirmation so that the client may exit afterwards.
    pub(super) async fn cancel(&self) {
        // A finished task keeps its status.
        self.state
            .send_modify(|state| state.is_cancelled |= state.end.is_none());
        let mut changes = self.state.subscribe();
        drop(
            changes
                .wait_for(|state| state.is_aborted || state.end.is_some())
                .await,
        );
    }

    async fn run(self: Arc<Self>, mut job: Job) {
        let mut changes = self.state.subscribe();
        let mut may_be_cancelled = true;
        loop {
            tokio::select! {
                item = job.next() => match item {
                    Some(item) => self.state.send_modify(|state| {
                        state.message = Some(value::shown(&item.payload).to_string());
                        state.updated = SystemTime::now();
                    }),
                    None => break,
                },
                () = cancelled(&mut changes), if may_be_cancelled => {
                    may_be_cancelled = false;
                    let is_aborted = job.abort().await.is_ok();
                    self.state.send_modify(|state| state.is_aborted = is_aborted);
                }
            }
        }
        let end = match job.response::<Payload>().await {
            Ok(payload) => End::Succeeded(payload),
            Err(RequestError::Aborted(_)) => End::Aborted,
            Err(RequestError::NotFound(_)) if job.is_joined().is_none() => End::Forgotten,
            Err(error) => End::Failed(error.to_string()),
        };
        self.state.send_modify(|state| {
            state.end = Some(end);
            state.updated = SystemTime::now();
        });
    }
}

async fn cancelled(changes: &mut watch::Receiver<State>) {
    drop(changes.wait_for(|state| state.is_cancelled).await);
}

fn object(result: &CallToolResult) -> JsonObject {
    let value = serde_json::to_value(result);
    value.and_then(serde_json::from_value).unwrap_or_default()
}

fn timestamp(time: SystemTime) -> String {
    humantime::format_rfc3339_millis(time).to_string()
}

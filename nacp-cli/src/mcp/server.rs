use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use nacp::monitor::Decl;
use nacp::transport::deadline::timeout;
use nacp::{AppId, Job, NApp, Payload, RequestError};
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, CancelTaskParams, CreateTaskResult,
    ErrorData, GetTaskParams, GetTaskResult, Implementation, ListToolsResult,
    PaginatedRequestParams, ProgressNotificationParam, ServerCapabilities, ServerConfig,
    SubscriptionFilter, Tool, UpdateTaskParams,
};
use rmcp::service::{NotificationContext, RequestContext, SubscriptionContext};
use rmcp::{RoleServer, ServerHandler};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::changes;
use super::followed::TaskError;
use super::parts::Parts;
use super::progress::Progress;
use super::task_id::TaskId;
use super::tasks::Tasks;
use super::tools::{Apps, Offered, failed, named, result};
use crate::client::job_key;
use crate::value;

const INSTRUCTIONS: &str = "These tools are the abilities and jobs of running apps. A job may take a long time; it reports \
    progress, and cancelling the call aborts it.";

/// The least time between two progress notifications of a call. MCP asks for a rate limit.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// What the assistant talks to.
#[derive(Debug)]
pub(super) struct Server {
    node: NApp,
    apps: watch::Receiver<Apps>,
    /// How long apps are waited for that have not been reached yet, and their declarations.
    patience: Duration,
    /// What each app declared last, also if it is away now.
    declared: Mutex<BTreeMap<AppId, Decl>>,
    /// The tools as last listed, by name.
    known: Mutex<BTreeMap<String, Offered>>,
    tasks: Tasks,
    /// Never marked as seen, so that a new listener cannot miss a change made while it subscribes.
    changes: watch::Receiver<()>,
}

impl Server {
    pub(super) fn new(node: NApp, apps: watch::Receiver<Apps>, patience: Duration) -> Self {
        Self {
            changes: changes::watch(&node, apps.clone()),
            node,
            apps,
            patience,
            declared: Mutex::default(),
            known: Mutex::default(),
            tasks: Tasks::default(),
        }
    }

    /// Asks every app what it offers now. What one that is away has offered stays.
    async fn tools(&self) -> Vec<Tool> {
        let mut apps = self.apps.clone();
        // Those that are not there by then are told of when they come.
        let _ = timeout(self.patience, apps.wait_for(Apps::are_complete)).await;
        let apps = self.apps.borrow().clone();
        let asking = apps.reached.iter().map(async |app| {
            if let Ok(Ok(decl)) = timeout(self.patience, self.node.introduce(app)).await {
                lock(&self.declared).insert(app.clone(), decl);
            }
        });
        join_all(asking).await;
        let mut offers = Vec::new();
        for (app, decl) in &*lock(&self.declared) {
            let abilities = decl.abilities.iter().map(|entry| (entry, false));
            let jobs = decl.events.iter().map(|entry| (entry, true));
            let offered = |(entry, is_job)| Offered::new(app, entry, is_job, apps.are_many());
            offers.extend(abilities.chain(jobs).map(offered));
        }
        let (tools, known) = named(offers);
        *lock(&self.known) = known;
        tools
    }

    fn find(&self, name: &str) -> Option<Offered> {
        lock(&self.known).get(name).cloned()
    }

    /// Runs a job while its caller waits.
    async fn run(
        &self,
        offered: &Offered,
        argument: Payload,
        context: &RequestContext<RoleServer>,
    ) -> CallToolResult {
        let deadline = Instant::now() + self.patience;
        let needs_key = job_key::is_needed(&self.node, &offered.app, deadline).await;
        let mut key = needs_key.then(job_key::generate);
        loop {
            let mut request = self
                .node
                .run_raw(offered.app.clone(), &offered.name, argument.clone())
                .headers(value::headers());
            if let Some(key) = &key {
                request = request
                    .key(key.as_str())
                    .max_away(job_key::max_away(&self.node));
            }
            if context.ct.is_cancelled() {
                return failed("cancelled");
            }
            let mut job = match request.await {
                Ok(job) => job,
                Err(error) => return failed(error),
            };
            let mut parts = Parts::default();
            let error = match follow(&mut job, &mut parts, context).await {
                Some(Ok(payload)) => return parts.into_result(&payload, offered.has_output_schema),
                Some(Err(error)) => error,
                None => return failed("cancelled"),
            };
            let has_no_job = job_key::rules_out_job(&error, job.accepted().await.is_ok());
            match key.take() {
                Some(_) if has_no_job && job_key::is_forbidden(&error) => {}
                Some(key) if !has_no_job => {
                    return failed(format!("{error}\n{}", job_key::reminder(&key)));
                }
                Some(_) | None => return failed(error),
            }
        }
    }
}

/// Passes on a job's progress, collects its parts, and returns its response. If the client cancels, aborts the job and returns `None`.
async fn follow(
    job: &mut Job,
    parts: &mut Parts,
    context: &RequestContext<RoleServer>,
) -> Option<Result<Payload, RequestError>> {
    let token = context.meta.get_progress_token();
    let mut progress = Progress::default();
    let (mut unsent, mut due) = (None, Instant::now());
    let notify = async |params: Option<ProgressNotificationParam>| {
        if let Some(params) = params {
            // This fails only if the client has left.
            let _ = context.peer.notify_progress(params).await;
        }
    };
    loop {
        if unsent.is_some() && Instant::now() >= due {
            notify(unsent.take()).await;
            due = Instant::now() + PROGRESS_INTERVAL;
        }
        tokio::select! {
            () = sleep_until(due), if unsent.is_some() => {}
            item = job.next() => {
                let Some(item) = item else { break };
                parts.add(&item);
                let Some(token) = token.clone() else { continue };
                let update = value::shown_answer(&item.payload);
                let (done, total) = progress.advance(&update);
                let mut params = ProgressNotificationParam::new(token, done);
                (params.total, params.message) = (total, Some(update.to_string()));
                unsent = Some(params);
            }
            () = context.ct.cancelled() => {
                // This fails only if the job has ended or its app is gone.
                let _ = job.abort().await;
                return None;
            }
        }
    }
    notify(unsent).await;
    Some(job.response().await)
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        let capabilities = ServerCapabilities::builder()
            .enable_tools()
            .enable_tool_list_changed()
            .enable_tasks()
            .build();
        ServerConfig::new(capabilities)
            .with_server_info(Implementation::new("nacp-cli", env!("CARGO_PKG_VERSION")))
            .with_instructions(INSTRUCTIONS)
    }

    /// Clients from before `subscriptions/listen` expect notifications without asking.
    async fn on_initialized(&self, context: NotificationContext<RoleServer>) {
        let mut changes = self.changes.clone();
        tokio::spawn(async move {
            while changes.changed().await.is_ok()
                && context.peer.notify_tool_list_changed().await.is_ok()
            {}
        });
    }

    fn accepted_subscription_filter(
        &self,
        requested: &SubscriptionFilter,
    ) -> Option<SubscriptionFilter> {
        Some(requested.supported_by(&self.get_info().capabilities))
    }

    async fn listen(&self, context: SubscriptionContext) -> Result<(), ErrorData> {
        let mut changes = self.changes.clone();
        let notifying = async {
            while changes.changed().await.is_ok()
                && context.sink().notify_tool_list_changed().await.is_ok()
            {}
        };
        tokio::select! {
            () = notifying, if context.accepted().tools_list_changed == Some(true) => {}
            () = context.cancelled() => {}
        }
        Ok(())
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(self.tools().await))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let mut offered = self.find(&request.name);
        if offered.is_none() {
            // It may know the name from an earlier run.
            self.tools().await;
            offered = self.find(&request.name);
        }
        let Some(offered) = offered else {
            let message = format!("there is no tool `{}`", request.name);
            return Err(ErrorData::invalid_params(message, None));
        };
        let argument = match offered.argument(request.arguments) {
            Ok(argument) => argument,
            Err(error) => return Ok(failed(error).into()),
        };
        let client = context.client_capabilities();
        if offered.is_job && client.is_some_and(|client| client.supports_tasks()) {
            let id = TaskId::new(&self.node, &offered, self.patience).await;
            if context.ct.is_cancelled() {
                return Ok(failed("cancelled").into());
            }
            let begun = self
                .tasks
                .begin(&self.node, id, argument.clone(), context.ct.cancelled());
            match begun.await {
                Ok(Some(task)) => return Ok(CallToolResponse::Task(CreateTaskResult::new(task))),
                Ok(None) => {}
                Err(error) => return Ok(failed(error).into()),
            }
        }
        if offered.is_job {
            return Ok(self.run(&offered, argument, &context).await.into());
        }
        let asking = self
            .node
            .request_raw(offered.app, &offered.name, argument)
            .headers(value::headers());
        let answered = tokio::select! {
            answered = asking => answered,
            () = context.ct.cancelled() => return Ok(failed("cancelled").into()),
        };
        Ok(answered
            .map_or_else(failed, |payload| {
                result(&payload, offered.has_output_schema)
            })
            .into())
    }

    async fn get_task(
        &self,
        request: GetTaskParams,
        _: RequestContext<RoleServer>,
    ) -> Result<GetTaskResult, ErrorData> {
        let task = self.tasks.get(&self.node, &request.task_id).await?;
        Ok(GetTaskResult::new(task))
    }

    async fn update_task(
        &self,
        request: UpdateTaskParams,
        _: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        // No job asks its client for input, so there are no responses to pass on.
        let id = &request.task_id;
        Ok(self.tasks.confirm(&self.node, id, self.patience).await?)
    }

    async fn cancel_task(
        &self,
        request: CancelTaskParams,
        _: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let id = &request.task_id;
        Ok(self.tasks.cancel(&self.node, id, self.patience).await?)
    }
}

impl From<TaskError> for ErrorData {
    fn from(error: TaskError) -> Self {
        if matches!(error, TaskError::Unknown) {
            Self::invalid_params(error.to_string(), None)
        } else {
            Self::internal_error(error.to_string(), None)
        }
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

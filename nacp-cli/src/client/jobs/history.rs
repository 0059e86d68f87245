//! Queries the job history of a hub.

use std::time::Duration;

use nacp::hub::{JobQuery, JobRecord, JobStage};
use nacp::internal::Paging;
use nacp::jobs::JobInfo;
use nacp::{AppId, RequestError};
use tokio::time::{Instant, sleep};

use super::{SHORT_ID, ambiguous, connect_native, no_such_job};
use crate::client::dial::{Plan, Session};
use crate::client::job_key::max_away;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Notes;

/// The most jobs that an app returns in one response.
pub(crate) const PAGE: usize = 1000;

pub(crate) const UNFINISHED: [JobStage; 4] = [
    JobStage::Running,
    JobStage::Paused,
    JobStage::Delayed,
    JobStage::Queued,
];

pub(crate) const FINISHED: [JobStage; 3] =
    [JobStage::Succeeded, JobStage::Failed, JobStage::Aborted];

pub(crate) const NO_SUCH_JOB: &str = "no-such-job";

const NOT_A_HUB: &str = "not-a-hub";

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// A connected app whose jobs are being inspected.
pub(crate) struct History<'a> {
    pub(crate) command: &'static str,
    pub(crate) session: &'a Session,
    pub(crate) plan: &'a Plan,
    pub(crate) app: AppId,
    /// Whether requests are repeated while the app is unreachable, unless `--timeout` was given.
    pub(crate) follows: bool,
}

impl History<'_> {
    /// Connects, runs `work` until it ends or is interrupted, and disconnects.
    pub(crate) async fn with(
        command: &'static str,
        plan: &Plan,
        notes: Notes,
        interrupt: &Interrupt,
        work: impl AsyncFnOnce(History<'_>) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let session = Session::start(plan, |builder| builder)
            .await?
            .reconnecting();
        let working = interrupt.guard(command, async {
            let app = connect_native(command, &session, plan.deadline()).await?;
            work(History {
                command,
                session: &session,
                plan,
                app,
                follows: false,
            })
            .await
        });
        let working = session.unless_refused(working);
        let result = session.tell_cuts_during(notes, working).await;
        session.close(interrupt).await;
        result
    }

    pub(crate) async fn request<T, F>(&self, send: impl Fn() -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, RequestError>>,
    {
        let retries = self.follows && !self.plan.is_limited;
        loop {
            match self
                .session
                .answer(self.command, self.plan.deadline(), send())
                .await
            {
                Err(failure) if retries && is_transient(&failure) => sleep(RETRY_DELAY).await,
                result => return result,
            }
        }
    }

    /// Repeats an idempotent request while the hub is unreachable or unavailable, for `--timeout` or else [`max_away`].
    pub(crate) async fn persist<T>(
        &self,
        mut send: impl AsyncFnMut() -> Result<T, RequestError>,
    ) -> Result<T, Failure> {
        let end = match self.session.is_reconnecting() && !self.plan.is_limited {
            true => Instant::now() + max_away(&self.session.node),
            false => self.plan.deadline(),
        };
        loop {
            let failure = match self.session.answer(self.command, end, send()).await {
                Err(failure) if is_transient(&failure) => failure,
                result => return result,
            };
            if !self.session.is_reconnecting() || Instant::now() + RETRY_DELAY >= end {
                return Err(failure);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns the unfinished jobs, oldest first. Unlike the other queries, this works with any native app.
    pub(crate) async fn unfinished(&self) -> Result<Vec<JobInfo>, Failure> {
        self.request(|| self.session.node.jobs(&self.app)).await
    }

    /// Returns the newest `limit` jobs that match the query.
    pub(crate) async fn list(
        &self,
        mut query: JobQuery,
        limit: usize,
    ) -> Result<Vec<JobRecord>, Failure> {
        query.limit = Some(limit.min(PAGE));
        self.scan(query, limit, Some).await
    }

    /// Counts the jobs of a query that `matches`, up to `limit`, without keeping them.
    pub(crate) async fn count(
        &self,
        mut query: JobQuery,
        limit: u64,
        matches: impl Fn(&JobRecord) -> bool,
    ) -> Result<u64, Failure> {
        query.limit = Some(PAGE);
        let limit = limit.try_into().unwrap_or(usize::MAX);
        let jobs = self.scan(query, limit, |job| matches(&job).then_some(()));
        Ok(jobs.await?.len() as u64)
    }

    /// Returns the first `limit` values that `select` yields for the jobs of a query.
    async fn scan<T>(
        &self,
        query: JobQuery,
        limit: usize,
        select: impl Fn(JobRecord) -> Option<T>,
    ) -> Result<Vec<T>, Failure> {
        let (mut found, mut paging) = (Vec::new(), Paging::default());
        while !paging.is_done && found.len() < limit {
            let query = paging.next_query(&query);
            let page = self.request(|| self.session.node.job_history(&self.app, &query));
            let page = page.await.map_err(|failure| self.explain(failure))?;
            paging.handle_history(&page);
            found.extend(page.jobs.into_iter().filter_map(&select));
        }
        found.truncate(limit);
        Ok(found)
    }

    /// Finds one job by its key, else by the end of its id, else by its name.
    pub(crate) async fn find(
        &self,
        wanted: &str,
        name: Option<&str>,
    ) -> Result<JobRecord, Failure> {
        let mut jobs = self.list(query(name, Some(wanted), &[]), 2).await?;
        if jobs.is_empty() {
            jobs = self.with_id(wanted, name, &[]).await?;
        }
        if jobs.is_empty() && name.is_none() {
            jobs = self.list(query(Some(wanted), None, &[]), 2).await?;
        }
        match self.only(jobs, "job", wanted) {
            Ok(job) => Ok(job),
            Err(failure) => Err(self.suggest_option(failure, wanted).await),
        }
    }

    /// Replaces the hint of a failed lookup if `wanted` is a queue or a batch, and the command has an option for that.
    pub(crate) async fn suggest_option(&self, failure: Failure, wanted: &str) -> Failure {
        if !matches!(&*failure.reason, NO_SUCH_JOB | "ambiguous") {
            return failure;
        }
        let (node, app, command) = (&self.session.node, &self.app, self.command);
        let kind = match command {
            "pause" | "resume" => {
                let queues = self.request(|| node.queues(app)).await.unwrap_or_default();
                queues.iter().any(|it| it.name == wanted).then_some("queue")
            }
            "retry" | "abort" | "delete" | "priority" | "start" => {
                let batches = self.request(|| node.batches(app, Some(wanted))).await;
                batches.is_ok_and(|it| !it.is_empty()).then_some("batch")
            }
            _ => None,
        };
        match kind {
            Some(kind) => failure.hint(format!(
                "for the whole {kind}, write --{kind} {}",
                escaped(wanted)
            )),
            None => failure,
        }
    }

    /// Like [`find`](Self::find), but prefers an unfinished job. Only a key or an id selects a finished one.
    pub(crate) async fn find_to_control(
        &self,
        wanted: &str,
        name: Option<&str>,
    ) -> Result<JobRecord, Failure> {
        let mut jobs = self.list(query(name, Some(wanted), &UNFINISHED), 2).await?;
        if jobs.is_empty() {
            // All stages, since the job may have been retried meanwhile.
            jobs = self.list(query(name, Some(wanted), &[]), 2).await?;
        }
        if jobs.is_empty() {
            jobs = self.with_id(wanted, name, &UNFINISHED).await?;
        }
        if jobs.is_empty() && name.is_none() {
            jobs = self.list(query(Some(wanted), None, &UNFINISHED), 2).await?;
        }
        if jobs.is_empty() {
            jobs = self.with_id(wanted, name, &FINISHED).await?;
        }
        self.only(jobs, "unfinished job", wanted)
    }

    /// Returns a job's current record, unless the hub has discarded it.
    pub(crate) async fn refresh(&self, job: &JobRecord) -> Result<Option<JobRecord>, Failure> {
        let query = query(Some(&job.name), job.key.as_deref(), &[]);
        let same = |found: JobRecord| (found.id == job.id).then_some(found);
        Ok(self.scan(query, 1, same).await?.pop())
    }

    /// Returns up to two jobs whose id ends with `wanted`.
    async fn with_id(
        &self,
        wanted: &str,
        name: Option<&str>,
        stages: &[JobStage],
    ) -> Result<Vec<JobRecord>, Failure> {
        // This reads every job in these stages, so a mistyped key should not trigger it.
        if wanted.len() < SHORT_ID || !wanted.chars().all(|c| c.is_ascii_hexdigit() || c == '-') {
            return Ok(Vec::new());
        }
        let matches = |job: JobRecord| job.id.to_text().ends_with(wanted).then_some(job);
        self.scan(query(name, None, stages), 2, matches).await
    }

    fn only(
        &self,
        mut jobs: Vec<JobRecord>,
        kind: &str,
        wanted: &str,
    ) -> Result<JobRecord, Failure> {
        match jobs.pop() {
            Some(job) if jobs.is_empty() => Ok(job),
            Some(_) => Err(ambiguous(self.command, wanted)),
            None => Err(no_such_job(self.command, &self.app, kind, wanted)),
        }
    }

    /// Rewords the response of an app that has no history.
    pub(crate) fn explain(&self, failure: Failure) -> Failure {
        if failure.kind() != Some("not-found") && failure.reason != "no-processor" {
            return failure;
        }
        let message = format!(
            "{} is not a hub, and keeps no job history or logs",
            self.app
        );
        Failure::new(Exit::SaidNo, self.command, NOT_A_HUB, message).hint("name the hub with -t, or start one with `nacp-cli hub`; `nacp-cli jobs` lists unfinished jobs")
    }
}

/// No `stages` means all.
fn query(name: Option<&str>, key: Option<&str>, stages: &[JobStage]) -> JobQuery {
    let mut query = JobQuery::default();
    query.name = name.map(str::to_owned);
    query.key = key.map(str::to_owned);
    query.stages = stages.to_vec();
    query.limit = Some(PAGE);
    query
}

/// Returns whether a query has failed because the app is not a hub.
pub(crate) fn lacks_history(failure: &Failure) -> bool {
    // An app with permissions that is no hub takes the query for an ordinary ability.
    matches!(&*failure.reason, NOT_A_HUB | "forbidden")
}

fn is_transient(failure: &Failure) -> bool {
    matches!(failure.exit, Exit::LinkLost | Exit::TimedOut)
        || failure
            .payload
            .as_ref()
            .is_some_and(|payload| payload["isUnavailable"] == true)
}

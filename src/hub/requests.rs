//! Submitting to a hub, and reading its history (specification, section 16).

use nacp_jobs::Failure;
use nacp_jobs::wire::{self, Selection};
use nacp_runtime::cooperate_on_error;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::hub::{JobLog, JobPage, JobQuery, JobRecord, QueueInfo};
use crate::{IntoAppId, NApp, Payload, Rejection, RequestError};

/// # Hubs
///
/// Calls to a [hub](crate::hub), which may be this app.
///
/// Each fails with a [`RequestError`], which is `NotFound` if the app is not a hub, and has the cancel safety of a
/// [`Request`](crate::Request). A hub shows an app its own jobs and those that it has [permission](crate::Builder::rights) to see.
impl NApp {
    /// Submits a job under an idempotency key, and returns once the hub has stored it. Read its result with [`join`](Self::join).
    ///
    /// Unlike [`run`](Self::run), it leaves no request open, so it suits large batches, and it is not resubmitted. After an
    /// error it is safe to call again: a key that is unfinished or has succeeded starts nothing.
    #[doc(alias = "detach")]
    pub async fn enqueue(
        &self,
        hub: impl IntoAppId,
        name: &str,
        key: &str,
        argument: &(impl Serialize + ?Sized),
    ) -> Result<JobRecord, RequestError> {
        self.call_hub(
            hub,
            wire::ENQUEUE,
            wire::enqueue(name, key, cooperate_on_error(Payload::new(argument)).await?),
        )
        .await
    }

    /// Returns one page of unfinished jobs and retained outcomes, newest first.
    pub async fn job_history(
        &self,
        hub: impl IntoAppId,
        query: &JobQuery,
    ) -> Result<JobPage, RequestError> {
        self.call_hub(hub, wire::history(query), Payload::new(query)?)
            .await
    }

    /// Returns a job's [log](crate::JobContext::log) from a byte offset on. To follow it, call again with [`JobLog::end`].
    pub async fn job_log(
        &self,
        hub: impl IntoAppId,
        job: &JobRecord,
        offset: u64,
    ) -> Result<JobLog, RequestError> {
        self.call_hub(hub, wire::LOG, Payload::new(&Selection::log(job, offset))?)
            .await
    }

    /// Queues a failed or aborted job again, from its last checkpoint or from the start. Any other job is refused, as is one
    /// whose abort [discarded](crate::Job::abort) its argument or its result.
    pub async fn retry_job(
        &self,
        hub: impl IntoAppId,
        job: &JobRecord,
        from_start: bool,
    ) -> Result<JobRecord, RequestError> {
        self.call_hub(
            hub,
            wire::RETRY,
            Payload::new(&Selection::retry(job, from_start))?,
        )
        .await
    }

    /// Returns the counts and the workers of each job name that this app may [control](crate::auth::Wish::Steer).
    pub async fn queues(&self, hub: impl IntoAppId) -> Result<Vec<QueueInfo>, RequestError> {
        self.call_hub(hub, wire::QUEUES, Payload::empty()).await
    }

    /// Pauses or resumes the queue of a job name, until that is changed again. A paused queue accepts jobs and lets attempts
    /// continue, but starts none. It needs the permission to [control](crate::auth::Wish::Steer) the name.
    #[doc(alias("pause_queue", "resume_queue"))]
    pub async fn set_queue_paused(
        &self,
        hub: impl IntoAppId,
        name: &str,
        is_paused: bool,
    ) -> Result<(), RequestError> {
        self.call_hub_raw(hub, wire::PAUSE, wire::pause(name, is_paused))
            .await
            .map(drop)
    }

    /// Submits one extra job of a schedule, unless its previous one is unfinished. It needs the permissions to control and to run it.
    pub async fn start_schedule(
        &self,
        hub: impl IntoAppId,
        id: &str,
    ) -> Result<JobRecord, RequestError> {
        self.call_hub(hub, wire::SCHEDULE, wire::start_schedule(id))
            .await
    }

    /// Pauses or resumes a schedule, until that is changed again. No tick is made up. It needs the permission to control its job.
    pub async fn set_schedule_paused(
        &self,
        hub: impl IntoAppId,
        id: &str,
        is_paused: bool,
    ) -> Result<(), RequestError> {
        self.call_hub_raw(hub, wire::SCHEDULE, wire::pause_schedule(id, is_paused))
            .await
            .map(drop)
    }

    pub(crate) async fn call_hub<T: DeserializeOwned>(
        &self,
        hub: impl IntoAppId,
        ability: &str,
        argument: Payload,
    ) -> Result<T, RequestError> {
        Ok(self.call_hub_raw(hub, ability, argument).await?.decode()?)
    }

    pub(crate) async fn call_hub_raw(
        &self,
        hub: impl IntoAppId,
        ability: &str,
        argument: Payload,
    ) -> Result<Payload, RequestError> {
        self.call_hub_with(hub, ability, argument, crate::Headers::new())
            .await
    }

    pub(crate) async fn call_hub_with(
        &self,
        hub: impl IntoAppId,
        ability: &str,
        argument: Payload,
        headers: crate::Headers,
    ) -> Result<Payload, RequestError> {
        let hub = cooperate_on_error(hub.into_app_id()).await?;
        if hub == *self.app_id() {
            let answer = self.driver().call_hub(ability, &argument).await?;
            return answer
                .result()
                .cloned()
                .ok_or_else(|| Rejection::of(answer).into());
        }
        let mut request = self.request_raw(hub, ability, argument).headers(headers);
        // A repeated upload only finds its jobs existing, and the others change nothing.
        if [
            wire::ADD,
            wire::BATCHES,
            wire::FIND,
            wire::HISTORY,
            wire::LOG,
            wire::QUEUES,
            wire::RESULTS,
        ]
        .contains(&ability)
        {
            request = request.idempotent();
        }
        request.await.map_err(|error| {
            let rejection = error
                .rejection()
                .filter(|_| wire::BATCH_ABILITIES.contains(&ability));
            let refusal =
                rejection.and_then(|it| Failure::unsupported(it.why.as_deref(), &it.payload));
            refusal.map_or(error, |refusal| Rejection::of(refusal).into())
        })
    }
}

//! Submitting to a hub, and reading its history (specification, section 16).

use nacp_jobs::wire::{self, Selection};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{
    IntoAppId, JobLog, JobPage, JobQuery, JobRecord, NApp, Payload, QueueInfo, Rejection,
    RequestError,
};

/// Calls to a [hub](crate::Builder::hub), which may be this app.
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
            wire::enqueue(name, key, self.encode(argument)?),
        )
        .await
    }

    /// Returns one page of unfinished jobs and retained outcomes, newest first.
    pub async fn job_history(
        &self,
        hub: impl IntoAppId,
        query: &JobQuery,
    ) -> Result<JobPage, RequestError> {
        self.call_hub(hub, wire::HISTORY, Payload::new(query)?)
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

    /// Returns the counts and the workers of each job name that this app may [control](crate::Wish::Steer).
    pub async fn queues(&self, hub: impl IntoAppId) -> Result<Vec<QueueInfo>, RequestError> {
        self.call_hub(hub, wire::QUEUES, Payload::empty()).await
    }

    /// Waits until a standby has taken over this hub's store or the store has gone back in time, and this app has
    /// terminated. Start a new hub then. It never completes otherwise. Cancel safe.
    pub async fn fenced(&self) {
        self.driver().fenced().await;
    }

    async fn call_hub<T: DeserializeOwned>(
        &self,
        hub: impl IntoAppId,
        ability: &str,
        argument: Payload,
    ) -> Result<T, RequestError> {
        let hub = hub.into_app_id()?;
        if hub != *self.app_id() {
            return Ok(self.request_raw(hub, ability, argument).await?.decode()?);
        }
        let answer = self.driver().call_hub(ability, &argument).await?;
        match answer.result() {
            Some(result) => Ok(result.decode()?),
            None => Err(Rejection::of(answer).into()),
        }
    }
}

//! Listing and controlling jobs, and checking health (specification, section 15).

use nacp_jobs::wire::{Control, HEALTH, JOBS, STEER};
use nacp_proto::{MessageId, Signal};

use crate::{Health, IntoAppId, JobInfo, NApp, Rejection, RequestError};

impl NApp {
    /// Returns the health of this app or another: whether its job store can be written.
    ///
    /// # Errors
    ///
    /// [`RequestError`]. Foreign apps and releases up to 0.2.0 do not report their health, and respond with an error.
    ///
    /// # Cancel safety
    ///
    /// As for [`Request`](crate::Request).
    pub async fn health(&self, app: impl IntoAppId) -> Result<Health, RequestError> {
        let app = app.into_app_id()?;
        if app == *self.app_id() {
            return Ok(self.driver().health());
        }
        self.request(app, HEALTH, &()).await
    }

    /// The jobs that another app does now, or this one: those that run and those that wait for their turn, the oldest
    /// first. An app sees its own, and those of others that the [rights](crate::Builder::rights) let it steer.
    ///
    /// # Errors
    ///
    /// [`RequestError`]; `NotFound` from a foreign app, which does not tell.
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`](crate::Request).
    pub async fn jobs(&self, app: impl IntoAppId) -> Result<Vec<JobInfo>, RequestError> {
        let app = app.into_app_id()?;
        if app == *self.app_id() {
            return Ok(self.driver().jobs());
        }
        self.request(app, JOBS, &()).await
    }

    /// Pauses, resumes or aborts a job that another app does, or this one, or gives it some input, whoever asked for it. Completes when
    /// the job has paused or ended; for a resume and for input, when it has been told.
    ///
    /// # Errors
    ///
    /// [`RequestError`]: `NotFound` if no such job runs there, and `Failed` with `not-yet` if the handler has not done it
    /// within 5 s. It has been told all the same.
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`](crate::Request).
    pub async fn steer(
        &self,
        app: impl IntoAppId,
        job: &MessageId,
        signal: Signal,
    ) -> Result<(), RequestError> {
        let app = app.into_app_id()?;
        if app == *self.app_id() {
            let answer = self.driver().control(job, signal).await?;
            return match answer.result() {
                Some(_) => Ok(()),
                None => Err(Rejection::of(answer).into()),
            };
        }
        self.request(app, STEER, &Control::new(job, signal)).await
    }
}

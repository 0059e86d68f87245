//! Listing and controlling jobs, and checking health (specification, section 15).

use std::sync::Arc;

use nacp_jobs::wire::{Control, HEALTH, JOBS, STEER};
use nacp_proto::{MessageId, Payload, Signal};

use crate::{Health, IntoAppId, JobInfo, NApp, Rejection, Request, RequestError};

impl NApp {
    /// Returns the health of this app or another: whether its job store can be written.
    ///
    /// # Errors
    ///
    /// [`RequestError`]. Foreign apps and releases up to 0.2.0 do not report their health, and respond with an error.
    ///
    /// # Cancel safety
    ///
    /// As for [`Request`].
    pub async fn health(&self, app: impl IntoAppId) -> Result<Health, RequestError> {
        let app = app.into_app_id()?;
        if app == *self.app_id() {
            return Ok(self.driver().health());
        }
        self.request(app, HEALTH, &()).await
    }

    /// Lists the running and queued jobs of this app or another, oldest first. The list contains
    /// the caller's own jobs and those that it has [permission](crate::Builder::rights) to see.
    ///
    /// # Errors
    ///
    /// [`RequestError`]; `NotFound` from a foreign peer, which cannot list jobs.
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`].
    pub async fn jobs(&self, app: impl IntoAppId) -> Result<Vec<JobInfo>, RequestError> {
        let app = app.into_app_id()?;
        if app == *self.app_id() {
            return Ok(self.driver().jobs());
        }
        self.request(app, JOBS, &()).await
    }

    /// Controls a job on this app or another, regardless of which caller started it. A pause or
    /// abort completes when it has taken effect; a resume or input, when it has been delivered.
    ///
    /// # Errors
    ///
    /// [`RequestError`]: `NotFound` if there is no such job, or `Failed` with `not-yet` if the
    /// handler has not reacted within 5 s. In that case the signal remains in effect.
    ///
    /// # Cancel safety
    ///
    /// As for every [`Request`].
    #[doc(alias = "control")]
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
        // The signal is already encoded, so the app's form must not apply to it.
        let control = Payload::new(&Control::new(job, signal));
        Request::new(Arc::clone(self.driver()), Ok(app), STEER, control).await
    }
}

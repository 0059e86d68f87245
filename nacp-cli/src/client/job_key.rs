//! Keys for jobs whose caller has not chosen one.
//!
//! A hub stores every job, but only a request with a key is resubmitted after the hub has restarted.

use std::time::Duration;

use nacp::transport::deadline::timeout_at;
use nacp::{AppId, NApp, RequestError};
use tokio::time::Instant;
use uuid::Uuid;

/// Returns how long such a job waits for an unreachable hub: the reconnect grace period, as without a key.
pub(crate) fn max_away(node: &NApp) -> Duration {
    nacp::internal::waits(node).reconnect_grace
}

pub(crate) fn generate() -> String {
    format!("{:016x}", Uuid::new_v4().as_u64_pair().1)
}

/// Returns whether the app may be a hub. One that does not respond may be a hub that is restarting.
pub(crate) async fn is_needed(node: &NApp, app: &AppId, deadline: Instant) -> bool {
    if node.link(app).is_some_and(|link| !link.is_native) {
        return false;
    }
    match timeout_at(deadline, node.queues(app)).await {
        Ok(Err(error)) => error.undelivered().is_some(),
        Ok(Ok(_)) | Err(_) => true,
    }
}

/// Returns whether the error of a submission proves that there is no job.
///
/// A failing store does not: the write may have taken effect. `unknown-here` does, because a key is generated only for a hub, and
/// no other server has its jobs.
pub(crate) fn rules_out_job(error: &RequestError, was_accepted: bool) -> bool {
    if was_accepted {
        return matches!(
            error,
            RequestError::Expired(_) | RequestError::UnknownHere(_)
        );
    }
    let Some(rejection) = error.rejection() else {
        return error
            .undelivered()
            .is_none_or(|reason| reason == nacp::Undelivered::TooLarge);
    };
    matches!(error, RequestError::NotFound(_))
        || matches!(
            rejection.why.as_deref(),
            Some("forbidden" | "limit-reached")
        )
        || matches!(
            crate::value::shown(&rejection.payload)["kind"].as_str(),
            Some("bad-argument" | "unsupported")
        )
}

/// Returns whether permissions refused a submission. They may restrict keys, and still allow a job without one.
pub(crate) fn is_forbidden(error: &RequestError) -> bool {
    let why = error
        .rejection()
        .and_then(|rejection| rejection.why.as_deref());
    why == Some("forbidden")
}

pub(crate) fn reminder(key: &str) -> String {
    format!("the job's key is {key}; `nacp-cli result {key}` returns its outcome")
}

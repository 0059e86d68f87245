//! Asks an app that responds whether it can also do its work.

use nacp::{AppId, RequestError};
use serde::Deserialize;
use serde_json::json;

use super::stage::Context;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;

const STAGE: &str = "health";

/// Fails if the app reports that it is unhealthy. Foreign apps and releases up to 0.2.0 report nothing.
pub(super) async fn check(probe: Context<'_>, peer: &AppId) -> Result<(), Failure> {
    if !probe.link.is_some_and(|link| link.is_native) {
        return Ok(());
    }
    let Some(health) = ask(probe, probe.session.node.health(peer)).await? else {
        return Ok(());
    };
    let (message, hint) = if let Some(error) = health.store_error {
        (
            format!("{peer} cannot write its job store: {}", escaped(error)),
            "check its disk or database; it refuses new keyed jobs until a write succeeds",
        )
    } else if health.is_draining {
        (
            format!("{peer} is draining"),
            "it is shutting down: send new work to another instance",
        )
    } else if refuses_jobs(probe, peer).await? {
        (
            format!("{peer} accepts no new jobs"),
            "it is draining or has reached its limit of jobs: send new work to another instance",
        )
    } else {
        return Ok(());
    };
    Err(Failure::new(Exit::SaidNo, STAGE, "unhealthy", message).hint(hint))
}

/// Asks as a dispatcher does, because the health of releases up to 0.2.4 does not show a drain.
async fn refuses_jobs(probe: Context<'_>, peer: &AppId) -> Result<bool, Failure> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Located {
        is_accepting: Option<bool>,
    }
    let nothing = json!({"name": "nacp-cli:probe", "keys": []});
    let request = probe.session.node.request(peer, "NApp.locate", &nothing);
    let located: Option<Located> = ask(probe, request).await?;
    Ok(located.is_some_and(|located| located.is_accepting == Some(false)))
}

/// Returns `None` if the app does not know or permit the request.
async fn ask<T>(
    probe: Context<'_>,
    request: impl Future<Output = Result<T, RequestError>>,
) -> Result<Option<T>, Failure> {
    match probe.session.answer(STAGE, probe.deadline, request).await {
        Err(failure) if failure.exit == Exit::SaidNo => Ok(None),
        response => response.map(Some),
    }
}

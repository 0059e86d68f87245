//! Waits until a request would be sent at once.

use nacp::monitor::LinkState;
use nacp::{AppId, NApp};

use crate::failure::Failure;
use crate::pending::{Answer, Output};

/// Waits until `online` is, and none of `others` has a link that is offline.
pub(crate) async fn reachable(app: NApp, online: Option<AppId>, others: Vec<AppId>) -> Answer {
    let is_online = |peer: &AppId| app.link(peer).map(|link| link.state == LinkState::Online);
    let is_reachable = || {
        online.iter().all(|peer| is_online(peer) == Some(true))
            && others.iter().all(|peer| is_online(peer) != Some(false))
    };
    let mut changes = app.watch_links();
    while !is_reachable() {
        changes.next().await.ok_or_else(Failure::closed)?;
    }
    Ok(Output::None)
}

/// Waits until a reachable app offers a job.
pub(crate) async fn offered(app: NApp, job: String) -> Answer {
    let mut changes = app.watch_members().await;
    loop {
        let members = app.members().await;
        let mut jobs = members.iter().flat_map(|member| &member.decl.events);
        if jobs.any(|it| it.name.as_str() == job) {
            return Ok(Output::None);
        }
        changes.next().await.ok_or_else(Failure::closed)?;
    }
}

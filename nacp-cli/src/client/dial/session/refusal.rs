//! Notices a refusal that ends the library's redials, and one by an app behind a gateway (specification, 4.1.7 and 9.2.15).

use nacp::connection::DialError;
use nacp::monitor::LinkState;
use nacp::transport::deadline::timeout_at;
use nacp::{AppId, ConnectError};
use tokio::time::Instant;

use super::Session;
use super::route::split;
use crate::client::dial::CONNECT_TIMEOUT;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;
use crate::ui::output::Notes;

/// The gateway has admitted us, but the app behind it has not.
pub(super) struct RelayedRefusal {
    app: AppId,
    why: String,
}

impl RelayedRefusal {
    pub(super) fn failure(&self, exit: Exit, stage: &'static str) -> Failure {
        let (app, why) = (escaped(self.app.as_str()), &self.why);
        let message = format!("the gateway admits this client, but {app} refuses it: {why}");
        self.explain(Failure::new(exit, stage, why, message).explained())
    }

    /// Replaces the hint of a failure that the refusal has caused.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        failure.hint(match self.why.as_str() {
            "unauthorized" => "use an app id (--as) that the app's own policy admits; behind a gateway it sees no credential",
            _ => "the app is at its `max_links`, or its policy cannot decide now: try again later",
        })
    }
}

impl Session {
    /// Returns how the target refuses us through its gateway, if it does.
    pub(super) fn relayed_refusal(&self) -> Option<RelayedRefusal> {
        let whole = self.target.app.clone()?;
        let short = split(&whole).map(|(app, _)| app);
        let mut names = [whole].into_iter().chain(short);
        let refusal = names.find_map(|app| {
            let error = self.node.connect_error(&app)?;
            let ConnectError::Register(DialError::Refused { why }) = &*error else {
                return None;
            };
            let why = why.to_string();
            Some(RelayedRefusal { app, why })
        });
        refusal.filter(|_| self.has_gateway())
    }

    fn has_gateway(&self) -> bool {
        let mut links = self.node.links().into_iter();
        links.any(|link| link.is_gateway && link.state == LinkState::Online)
    }

    /// Completes when the target's policy refuses us through its gateway. A target that is only full may have room soon.
    pub(super) async fn refused_behind_gateway(&self) -> RelayedRefusal {
        let mut news = self.news();
        loop {
            if let Some(refusal) = self.relayed_refusal().filter(|it| it.why == "unauthorized") {
                return refusal;
            }
            // The sender lives as long as the session.
            let _ = news.changed().await;
        }
    }

    /// Runs `work`, but does not let it wait for a link that cannot return.
    pub(crate) fn unless_refused<T, E: From<Failure>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        // In an unoptimized build, each future around it would put another copy of it on the stack.
        let work = Box::pin(work);
        async move {
            tokio::select! {
                biased;
                result = work => result,
                failure = self.refused() => Err(failure.into()),
            }
        }
    }

    /// Warns of a refusal in the background, for a command that carries on with its other targets.
    pub(crate) fn warn_when_refused(self, notes: Notes) {
        tokio::spawn(async move { notes.warning(&self.refused().await.message) });
    }

    /// Completes when the app or gateway that had admitted us has refused to do so again.
    async fn refused(&self) -> Failure {
        loop {
            self.wait_for(|seen| seen.refusal.is_some()).await;
            let refusal = {
                let seen = self.seen();
                seen.admitted_by.clone().zip(seen.refusal.clone())
            };
            if let Some((app, why)) = refusal
                && !self.is_admitted_elsewhere(&app).await
            {
                let message = format!("{app} refused to reconnect: {why}");
                // Not `Refused`, from which a script may conclude that nothing has run.
                return Failure::new(Exit::LinkLost, "register", why, message).explained();
            }
            self.seen.send_modify(|seen| seen.refusal = None);
        }
    }

    /// Gives the library time to try the target's other addresses.
    async fn is_admitted_elsewhere(&self, app: &AppId) -> bool {
        let others = self.target.fallbacks.iter();
        let deadline = others.fold(Instant::now(), |time, _| time + CONNECT_TIMEOUT);
        let mut changes = self.node.watch_links();
        let is_online = || {
            self.node
                .link(app)
                .is_some_and(|link| link.state == LinkState::Online)
        };
        let waiting = async { while !is_online() && changes.next().await.is_some() {} };
        timeout_at(deadline, waiting).await.is_ok()
    }
}

//! Notices a refusal that ends the library's redials (specification, section 4.1.7).

use nacp::transport::deadline::timeout_at;
use nacp::{AppId, LinkState};
use tokio::time::Instant;

use super::Session;
use crate::client::dial::CONNECT_TIMEOUT;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::ui::output::Notes;

impl Session {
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

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::FutureExt as _;
use nacp_link::{Answer, Authorize, Origin, Source, Undelivered, Verdict};
use nacp_proto::Payload;
use tokio::time::timeout;

use super::Core;
use super::peer::Peer;
use crate::{Applicant, Channel, Listener, OnRefused, Proof, TransportError};

/// How long a policy may think (specification, section 10).
const POLICY_LIMIT: Duration = Duration::from_secs(10);

/// Under this name it is logged who does not come in.
const REFUSED: &str = "nacp::refused";

impl Core {
    /// Accepts connections until the node ends.
    pub(crate) fn accept_from(self: &Arc<Self>, mut listener: Box<dyn Listener>) {
        let core = Arc::clone(self);
        let told = Arc::downgrade(self);
        listener.on_refused(OnRefused::new(move |from, why| {
            if let Some(core) = told.upgrade() {
                core.refused_by_listener(from, why);
            }
        }));
        self.spawn(async move {
            while let Some(channel) = listener.accept().await {
                core.accept(channel);
            }
        });
    }

    pub(crate) fn accept(self: &Arc<Self>, channel: Channel) {
        let source = source_of(channel.peer_address(), channel.peer_proof());
        self.attach(channel, Origin::Accepted(source), Weak::new());
    }

    /// Somebody was refused before he could say which app he is.
    fn refused_by_listener(&self, from: SocketAddr, why: &TransportError) {
        #[cfg(feature = "metrics")]
        self.count_failed_handshake();
        let door = self.refusals.door(Source::address(from.ip()));
        if door.is_some_and(|door| door.is_news(&why.to_string())) {
            tracing::warn!(target: REFUSED, %from, %why, "refused");
        }
    }

    /// Asks the policy about an app, in a task of its own.
    pub(super) fn ask_policy(self: &Arc<Self>, authorize: Authorize, known: Option<&Peer>) {
        let remote = known.and_then(|known| known.remote.clone());
        let proof = known.map(|known| known.proof.clone());
        let is_proven = known.is_some_and(|known| known.is_proven);
        let core = Arc::clone(self);
        self.spawn(async move {
            let id = authorize.id;
            let applicant = Applicant::new(authorize, remote, proof.unwrap_or_default(), is_proven);
            let verdict = core.judge(&applicant).await;
            core.turn(|state, now| state.node.handle_authorized(now, id, verdict));
        });
    }

    /// Asks the policy, and takes its time where guessing would be worth it.
    async fn judge(&self, applicant: &Applicant) -> Verdict {
        let source = source_of(applicant.remote.as_deref(), &applicant.proof);
        // Apps behind a gateway show no credential that could be guessed, and share its address.
        if source == Source::Unknown || applicant.gateway.is_some() {
            return self.decide(applicant).await;
        }
        let Some(door) = self.refusals.door(source) else {
            return Verdict::Later;
        };
        door.enter().await;
        let verdict = self.decide(applicant).await;
        if verdict == Verdict::Refuse {
            if door.is_news(applicant.app.as_str()) {
                let from = applicant.remote.as_deref().map(tracing::field::display);
                let (app, user) = (&applicant.app, applicant.proof.user);
                tracing::warn!(target: REFUSED, from, user, %app, why = %"unauthorized", "refused");
            }
            door.refuse().await;
        }
        verdict
    }

    async fn decide(&self, applicant: &Applicant) -> Verdict {
        let Some(policy) = &self.parts.policy else {
            return Verdict::Admit;
        };
        let deciding = AssertUnwindSafe(policy.decide(applicant)).catch_unwind();
        let failure = match timeout(POLICY_LIMIT, deciding).await {
            Ok(Ok(decision)) => return decision,
            Ok(Err(_)) => "the register policy panicked",
            Err(_) => "the register policy did not decide",
        };
        tracing::error!(app = %applicant.app, "{failure}");
        Verdict::Later
    }

    /// Ends the requests of apps that may not ask for them any more.
    pub(crate) fn revise_rights(self: &Arc<Self>) {
        let ended = self.turn(|state, now| {
            let mut withdrawn = state.withdrawn();
            withdrawn.retain(|(running, run)| {
                let answer = Answer::not_ok("forbidden", Payload::empty());
                let goes_on = state.turn_away(now, (running, run), answer);
                if !goes_on {
                    run.cancel(Undelivered::Discarded);
                }
                !goes_on
            });
            withdrawn
        });
        ended.iter().for_each(|(_, run)| run.wake());
    }
}

/// Where a connection comes from: a user of this machine, or an address.
fn source_of(remote: Option<&str>, proof: &Proof) -> Source {
    let addr = || remote?.parse::<SocketAddr>().ok();
    let address = || Some(Source::address(addr()?.ip()));
    let user = proof.user.map(Source::User);
    user.or_else(address).unwrap_or_default()
}

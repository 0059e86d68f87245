//! Asks the register policy about an app (specification, section 10).

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use nacp_link::{Authorize, AuthorizeId, Node, PeerId, Reason, Source, Verdict};
use nacp_net::{Proof, Validity};
use nacp_proto::{Decl, Payload};
use nacp_transport_tcp::deadline::timeout;

use super::Driver;
use crate::connections::peer::Identity;
use crate::policy::Applicant;
use crate::policy::admission::Admission;
use crate::policy::refusals::{Door, Entry};
#[cfg(feature = "http")]
use crate::visitors::pass::Pass;

/// The timeout of a policy decision (specification, section 10).
const POLICY_LIMIT: Duration = Duration::from_secs(10);

/// The log target for refused connections.
pub(crate) const REFUSED: &str = "nacp::refused";

/// The largest credential that is retained, because it is not charged to `memory_max`.
const MAX_RETAINED_AUTH: usize = 8 << 10;

/// Where a connection comes from: a user of this machine, or an address.
pub(crate) fn source_of(remote: Option<&str>, proof: &Proof) -> Source {
    let ip = |text: &str| {
        text.parse()
            .map(|it: SocketAddr| it.ip())
            .or_else(|_| text.parse())
            .ok()
    };
    let address = || remote.and_then(ip).map(Source::address);
    let user = proof.user.map(Source::User);
    user.or_else(address).unwrap_or_default()
}

/// Copies a register without the declarations, which its link holds, and without pinning the read buffer.
fn retained(authorize: &Authorize) -> Authorize {
    let mut copy = authorize.clone();
    copy.info.decl = Decl::default();
    let auth = copy.auth.filter(|auth| auth.len() <= MAX_RETAINED_AUTH);
    copy.auth = auth.and_then(|auth| Payload::from_received(auth.as_cbor().to_vec()).ok());
    copy
}

/// Asks the policy about an app, in a task of its own.
pub(super) fn ask_policy(owner: &Arc<Driver>, authorize: Authorize, known: Option<&mut Identity>) {
    let identity = known.as_deref().cloned().unwrap_or_default();
    let mut validity = Validity::default();
    if let Some(known) = known.filter(|_| authorize.gateway.is_none()) {
        known.register = Some(Box::new(retained(&authorize)));
        validity = known.validity.clone();
    }
    let driver = Arc::clone(owner);
    owner.spawn(async move {
        let (id, peer) = (authorize.id, authorize.peer);
        let applicant = Applicant::new(authorize, identity);
        // The CA may have been replaced since the TLS handshake.
        let admission = if validity.holds() {
            judge(&driver, &applicant, peer, id).await
        } else {
            Admission::refuse()
        };
        let is_logged_out = admission.is_logged_out;
        if apply(&driver, id, admission) && applicant.gateway.is_some() {
            let source = source_of(applicant.remote.as_deref(), &applicant.proof);
            let door = driver.refusals.door(source);
            log_refusal(&door, &applicant, applicant.app.as_str(), is_logged_out);
        }
    });
}

/// Returns whether the node has refused the app. Behind a gateway, it ignores the refusal of an app that it has addressed first.
fn apply(driver: &Arc<Driver>, id: AuthorizeId, admission: Admission) -> bool {
    let Admission {
        decision, terms, ..
    } = admission;
    let refusals = |node: &Node| node.totals().count_of(Reason::Unauthorized);
    driver.drive(|state, now| {
        let node = state.node();
        let before = refusals(node);
        node.handle_admitted(now, id, decision, terms);
        refusals(node) > before
    })
}

/// Logs a refusal within the limit of the applicant's source. Those of one `client` are repeats.
fn log_refusal(door: &Door, applicant: &Applicant, client: &str, is_logged_out: bool) {
    // All logged-out visitors share one line, so that they cannot hide the other refusals. No app id is empty.
    if door.is_news(if is_logged_out { "" } else { client }) {
        let from = applicant.remote.as_deref().map(tracing::field::display);
        let gateway = applicant.gateway.as_ref().map(tracing::field::display);
        let (app, user) = (&applicant.app, applicant.proof.user);
        let logged_out = is_logged_out.then_some(true);
        tracing::warn!(target: REFUSED, from, gateway, user, %app, logged_out, why = %"unauthorized", "refused");
    }
}

/// Asks the policy, and delays a refusal where a credential could be guessed.
async fn judge(driver: &Driver, applicant: &Applicant, peer: PeerId, id: AuthorizeId) -> Admission {
    let source = source_of(applicant.remote.as_deref(), &applicant.proof);
    let door = driver.refusals.door(source);
    // Apps behind a gateway show no credential that could be guessed, and share its address.
    if source == Source::Unknown || applicant.gateway.is_some() {
        let decision = decide(driver, applicant).await;
        return decision.unwrap_or_else(|failure| report(&door, applicant, failure));
    }
    let app = applicant.app.as_str();
    let Some(entry) = door.enter(door.claim(app, applicant.guess()), false).await else {
        return Verdict::Later.into();
    };
    check(driver, applicant, entry, app, || {
        // A revision would close the connection during the delay, and the client would take its refusal for an outage.
        if let Some(known) = driver.lock().connections.identity(peer) {
            known.register.take_if(|register| register.id == id);
        }
    })
    .await
}

/// As [`judge`], for an HTTP request. Those of a busy source wait for their turns.
#[cfg(feature = "http")]
pub(crate) async fn judge_visit(driver: &Arc<Driver>, pass: &Arc<Pass>) -> Admission {
    let (door, applicant) = (driver.refusals.door(pass.source), &pass.applicant);
    let claim = door.claim_of_visit(&applicant.headers, applicant.guess());
    let Ok(Some(entry)) = timeout(POLICY_LIMIT, door.enter(claim, true)).await else {
        return Verdict::Later.into();
    };
    // A revision must also find a request that the policy is deciding on.
    (driver.lock().visitors.passes).insert(applicant.app.clone(), Arc::clone(pass));
    let (driver, pass) = (Arc::clone(driver), Arc::clone(pass));
    let checking = async move {
        let unlist = || _ = driver.lock().visitors.passes.remove(&pass.applicant.app);
        // Each request has a new id, so all of a source's share one line in the log.
        check(&driver, &pass.applicant, entry, "http/*", unlist).await
    };
    let mut checking = Box::pin(checking);
    match (&mut checking).now_or_never() {
        Some(admission) => admission,
        // A client that leaves must not escape the delay.
        None => (tokio::spawn(checking).await).unwrap_or_else(|_| Verdict::Later.into()),
    }
}

/// Asks the policy about an applicant whose turn has come. The refusals of one `client` are repeats.
async fn check(
    driver: &Driver,
    applicant: &Applicant,
    entry: Entry,
    client: &str,
    before_delay: impl FnOnce(),
) -> Admission {
    let (decision, door) = (decide(driver, applicant).await, &entry.door);
    // A policy that panics at a wrong token tells as much as one that refuses it.
    let has_panicked = matches!(decision, Err(PolicyFailure::Panicked));
    let admission = decision.unwrap_or_else(|failure| report(door, applicant, failure));
    let is_refused = admission.decision == Verdict::Refuse;
    if is_refused {
        log_refusal(door, applicant, client, admission.is_logged_out);
    }
    if admission.is_logged_out {
        return admission;
    }
    if is_refused || has_panicked {
        before_delay();
        entry.refuse().await;
    } else if admission.decision != Verdict::Later {
        entry.admit();
    }
    admission
}

/// Logs a policy's failure within the limit of the applicant's source, and lets the applicant retry.
fn report(door: &Door, applicant: &Applicant, failure: PolicyFailure) -> Admission {
    if door.is_news(&failure.to_string()) {
        tracing::error!(app = %applicant.app, "{failure}");
    }
    Verdict::Later.into()
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum PolicyFailure {
    #[error("the register policy panicked")]
    Panicked,
    #[error("the register policy timed out")]
    TimedOut,
}

pub(crate) async fn decide(
    driver: &Driver,
    applicant: &Applicant,
) -> Result<Admission, PolicyFailure> {
    let deciding = async {
        match &driver.options.policy {
            Some(policy) => policy.decide(applicant).await,
            None => Admission::admit(),
        }
    };
    let deciding = AssertUnwindSafe(deciding).catch_unwind();
    match timeout(POLICY_LIMIT, deciding).await {
        Ok(decided) => decided.or(Err(PolicyFailure::Panicked)),
        Err(_) => Err(PolicyFailure::TimedOut),
    }
}

//! Names the refusal of an app behind a gateway in the errors that it causes (specification, 9.2.15).

use nacp_link::{Node, Reason, Undelivered};
use nacp_proto::AppId;

use crate::effect::Outcome;
use crate::failure::Failure;

/// Returns the outcome of a request that has waited in vain for an app. A full app is like a slow one, and changes no outcome.
pub(crate) fn outcome(node: &Node, app: &AppId, reason: Undelivered) -> Outcome {
    match (reason, node.apps().refusal_by(app)) {
        (Undelivered::Timeout, Some(why @ (Reason::Unauthorized | Reason::VersionMismatch))) => {
            let refusal = Failure::new(describe(app, why)).answer(why.as_str());
            Outcome::TimedOutAfterRefusal(Box::new(refusal))
        }
        (Undelivered::PeerGone, Some(Reason::Unauthorized)) => {
            Outcome::Unanswered(Undelivered::Unauthorized)
        }
        _ => Outcome::Unanswered(reason),
    }
}

pub(crate) fn describe(app: &AppId, why: Reason) -> String {
    if why == Reason::VersionMismatch {
        format!(
            "`{app}` runs a release that is incompatible with this app's: upgrade the older one"
        )
    } else {
        format!("`{app}` does not admit this app through the gateway")
    }
}

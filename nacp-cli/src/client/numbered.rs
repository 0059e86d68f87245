//! The numbered messages that `serve --watch` sends and `watch --messages` receives. Their payload is their number.

use nacp::proto::Body;

/// The ability that the requests call.
pub(crate) const ABILITY: &str = "numbered";

/// The event that the notifies carry.
pub(crate) const EVENT: &str = "numbered:notify";

/// Returns the number of a message, if it is one of these.
pub(crate) fn number(body: &Body) -> Option<u64> {
    let payload = if let Body::Request {
        target, payload, ..
    } = body
    {
        (target.as_deref() == Some(ABILITY)).then_some(payload)
    } else if let Body::Notify {
        hit_sub_name,
        payload,
        ..
    } = body
    {
        (&**hit_sub_name == EVENT).then_some(payload)
    } else {
        None
    };
    payload?.decode().ok()
}

//! Finds out whether events have arrived.
//!
//! Events are not acknowledged, but a link keeps its messages in order. So the response to a call confirms the events before it, unless
//! the link was offline in between: a call is replayed then, and events are not.

use std::future::{pending, ready};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp::link::Cause;
use nacp::monitor::{LinkChange, LinkState, LinkWatch};
use nacp::{AppId, NApp};
use tokio::task::unconstrained;

/// What has become of some events.
#[derive(Debug, Clone, Copy)]
pub(super) enum Receipt {
    Arrived,
    /// The app has unregistered, so it wanted no more.
    Left,
    /// The link broke while they were under way.
    Cut,
}

/// Asks for the receipt of all events that were sent to `app` since `changes` was created. The request proceeds without being polled.
pub(super) fn request(node: &NApp, app: &AppId, changes: LinkWatch) -> BoxFuture<'static, Receipt> {
    let mut receipt = wait(node.clone(), app.clone(), changes).boxed();
    // At once, to share a write with the events: a subscriber may leave as soon as it has them.
    match unconstrained(&mut receipt).now_or_never() {
        Some(receipt) => ready(receipt).boxed(),
        None => tokio::spawn(receipt)
            .map(|it| it.unwrap_or(Receipt::Cut))
            .boxed(),
    }
}

async fn wait(node: NApp, app: AppId, changes: LinkWatch) -> Receipt {
    let mut changes = changes
        .filter(|change| ready(change.app == app))
        .skip_while(|change| ready(change.state == LinkState::Online));
    tokio::select! {
        biased;
        () = round_trip(&node, &app) => {}
        change = changes.next() => return match change {
            Some(LinkChange { cause: Cause::Unregistered, .. }) => Receipt::Left,
            Some(_) | None => Receipt::Cut,
        },
    }
    // A disconnect without a reconnect must have come after the response.
    let has_reconnected = changes.any(|change| ready(change.state == LinkState::Online));
    match unconstrained(has_reconnected).now_or_never() {
        Some(true) => Receipt::Cut,
        Some(false) | None => Receipt::Arrived,
    }
}

/// Completes only if the app itself responds, even with a refusal. A gateway refuses in its name with `no-route`.
async fn round_trip(node: &NApp, app: &AppId) {
    if let Err(error) = node.heartbeat(app).await
        && error
            .rejection()
            .is_none_or(|it| it.why.as_deref() == Some("no-route"))
    {
        pending::<()>().await;
    }
}

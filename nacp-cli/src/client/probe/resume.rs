use std::future::IntoFuture;
use std::time::Instant;

use nacp::monitor::{LinkState, LinkWatch};
use nacp::proto::AppId;
use nacp::transport::deadline::timeout_at;
use serde::Serialize;

use super::stage::{Context, Stage};
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::ui::latency::millis;

/// How a link came back after its connection was cut.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Resumed {
    /// Whether the peer went on where it had stopped.
    resumed: bool,
    /// The number of retransmitted messages.
    replayed: u64,
    /// From the cut to the answer of a request made meanwhile.
    took_ms: f64,
}

const STAGE: &str = "resume";

/// Cuts the connection under the link, sends a request meanwhile, registers again, and waits for
/// the answer: what was queued must go out and be answered.
pub(super) async fn resume(probe: Context<'_>, peer: &AppId) -> Result<(Stage, Resumed), Failure> {
    let node = &probe.session.node;
    let mut changes = node.watch_links();
    let began = Instant::now();
    probe.session.seen().cut();
    wait_for(LinkState::Offline, probe, &mut changes).await?;
    let meanwhile = node.heartbeat(peer);
    let mut meanwhile = std::pin::pin!(meanwhile);
    let gateway = probe.link.and_then(|link| link.gateway.as_ref());
    let dialled = gateway.unwrap_or(peer);
    let target = probe.session.expecting(Some(dialled));
    let connecting = node.connect(target).into_future();
    let back = async {
        tokio::select! {
            biased;
            // Polled first, so that it is queued before the link is back.
            early = &mut meanwhile => early.map(drop).map_err(|error| error.to_string()),
            connected = connecting => {
                connected.map_err(|error| error.to_string())?;
                meanwhile.await.map(drop).map_err(|error| error.to_string())
            }
        }
    };
    match timeout_at(probe.deadline, back).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return Err(not_back(&error)),
        Err(_) => {
            return Err(Failure::timed_out(STAGE, "timed out reconnecting"));
        }
    }
    let took = began.elapsed();
    let resumed = wait_for(LinkState::Online, probe, &mut changes).await?;
    let found = Resumed {
        resumed,
        replayed: node.link(peer).map_or(0, |link| link.replayed),
        took_ms: millis(took),
    };
    Ok((stage(found, took), found))
}

fn stage(found: Resumed, took: std::time::Duration) -> Stage {
    let stage = Stage::ok(
        STAGE,
        Some(took),
        "reconnected, and a call queued while offline succeeded",
    );
    match found.resumed {
        true => stage,
        false => {
            stage.warn("the app lost the session: calls in progress do not survive a disconnect")
        }
    }
}

fn not_back(error: &str) -> Failure {
    Failure::new(
        Exit::LinkLost,
        STAGE,
        "peer-gone",
        format!("cannot reconnect: {error}"),
    )
}

/// Waits until the link is so; says whether it was resumed.
async fn wait_for(
    state: LinkState,
    probe: Context<'_>,
    changes: &mut LinkWatch,
) -> Result<bool, Failure> {
    let waiting = async {
        while let Some(change) = changes.next().await {
            if change.state == state && Some(&change.app) == probe.peer {
                return change.resumed.unwrap_or(true);
            }
        }
        false
    };
    let late = |_| Failure::timed_out(STAGE, "timed out detecting the disconnect");
    timeout_at(probe.deadline, waiting).await.map_err(late)
}

//! Stops an HTTP server in an order that lets the last requests arrive.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::oneshot::{self, Receiver};
use tokio::time::{sleep, timeout};

/// How long an accepted connection has to present its request. A graceful shutdown closes one that has not, and a drain refuses it.
const ARRIVAL: Duration = Duration::from_millis(500);

/// Runs a server until `stop` completes, and then ends it beside `drain`, within `limit`.
///
/// `server` must close its listener when its first receiver completes, and begin its graceful shutdown at the second.
pub async fn wind_down<S: Future, T>(
    server: impl FnOnce(Receiver<()>, Receiver<()>) -> S,
    stop: impl Future<Output = ()>,
    drain: impl Future<Output = T>,
    limit: Duration,
) -> T {
    let ((close, closed), (finish, finished)) = (oneshot::channel(), oneshot::channel());
    let mut server = pin!(server(closed, finished));
    let arrivals = async {
        stop.await;
        drop(close);
        sleep(ARRIVAL).await;
    };
    tokio::select! {
        () = arrivals => drop(finish),
        _ = &mut server => return drain.await,
    }
    // Pages move to the successor when the drain begins, so it must not wait for the server's responses.
    tokio::join!(drain, timeout(limit, server)).0
}

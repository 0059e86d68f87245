//! An axum server that answers the requests which have reached it when it stops.

use std::future::pending;
use std::io;
use std::iter::repeat_with;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderValue, header::CONNECTION};
use axum::middleware::map_response_with_state;
use axum::response::Response;
use axum::serve::{Listener, ListenerExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::NApp;
use crate::monitor::Leftovers;

/// Serves a router until `stop` completes, and then [drains](NApp::drain) the app and the open requests for up to `limit`.
///
/// ```no_run
/// # async fn example(app: nacp::NApp) -> Result<(), Box<dyn std::error::Error>> {
/// let router = axum::Router::new().route("/nacp", nacp::axum::route(&app)?);
/// let listener = tokio::net::TcpListener::bind("127.0.0.1:8000").await?;
/// let stop = async { _ = tokio::signal::ctrl_c().await };
/// nacp::axum::serve(&app, listener, router, stop, std::time::Duration::from_secs(30)).await;
/// # Ok(()) }
/// ```
///
/// At `stop` the port is closed, and the connections that have reached it get half a second to present their requests. So a proxy
/// finds either a response or a refused connection, after which it can safely try another server. axum's own graceful shutdown would
/// close such a connection unanswered. A TCP handshake that is under way at that instant is still reset, and a request whose body or
/// policy takes longer than that time gets 503.
///
/// The handlers get `ConnectInfo<SocketAddr>`, and the sockets have `TCP_NODELAY`.
///
/// Clients on Streamable HTTP need the port until their calls have ended. For them, await `app.drain(limit)` at the end of `stop`.
///
/// # Cancel safety
///
/// Dropping the future closes the port and begins axum's graceful shutdown. The app is left as it is.
pub async fn serve(
    app: &NApp,
    listener: TcpListener,
    router: Router,
    stop: impl Future<Output = ()>,
    limit: Duration,
) -> Leftovers {
    let is_stopping = Arc::new(AtomicBool::new(false));
    let router = router.layer(map_response_with_state(Arc::clone(&is_stopping), end_reuse));
    let stop = async {
        stop.await;
        is_stopping.store(true, Relaxed);
    };
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    let server = |closed, finished: oneshot::Receiver<()>| {
        let port = Port::Open(listener, closed).tap_io(|socket| _ = socket.set_nodelay(true));
        let server = axum::serve(port, service);
        (server.with_graceful_shutdown(async { _ = finished.await })).into_future()
    };
    nacp_net::wind_down(server, stop, app.drain(limit), limit).await
}

/// Keeps a proxy from sending a further request on a connection that is about to be closed.
async fn end_reuse(State(is_stopping): State<Arc<AtomicBool>>, mut response: Response) -> Response {
    if is_stopping.load(Relaxed) {
        // An upgrade has the header already.
        let header = response.headers_mut().entry(CONNECTION);
        header.or_insert(HeaderValue::from_static("close"));
    }
    response
}

enum Port {
    Open(TcpListener, oneshot::Receiver<()>),
    /// With the connections that were waiting to be accepted.
    Closed(Vec<(TcpStream, SocketAddr)>),
}

impl Port {
    /// Takes the waiting connections first, since the kernel would reset them. tokio may not have noticed them yet.
    fn close(&mut self) {
        let Self::Open(listener, _) = std::mem::replace(self, Self::Closed(Vec::new())) else {
            return;
        };
        let Ok(listener) = listener.into_std() else {
            return;
        };
        let attempts = repeat_with(|| listener.accept()).take(MAX_BACKLOG);
        let is_last = |error: &io::Error| error.kind() == io::ErrorKind::WouldBlock;
        let waiting = Vec::from_iter(attempts.take_while(|it| !it.as_ref().is_err_and(is_last)));
        drop(listener);
        let waiting = waiting
            .into_iter()
            .flatten()
            .filter_map(|(socket, address)| {
                socket.set_nonblocking(true).ok()?;
                Some((TcpStream::from_std(socket).ok()?, address))
            });
        *self = Self::Closed(waiting.collect());
    }
}

/// Linux's default limit on a listener's queue.
const MAX_BACKLOG: usize = 4096;

impl Listener for Port {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        if let Self::Open(listener, closed) = self {
            tokio::select! {
                connection = Listener::accept(listener) => return connection,
                _ = closed => {}
            }
            self.close();
        }
        if let Self::Closed(waiting) = self
            && let Some(connection) = waiting.pop()
        {
            return connection;
        }
        pending().await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Open(listener, _) => listener.local_addr(),
            Self::Closed(_) => Err(io::ErrorKind::NotConnected.into()),
        }
    }
}

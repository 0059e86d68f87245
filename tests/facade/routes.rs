//! Lets the scenarios of `over_both` and `over_lines` run over Streamable HTTP: an app that "listens" is served on an axum route.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;

use async_trait::async_trait;
use axum::Router;
use axum::extract::Request;
use axum::serve::ListenerExt as _;
use nacp::NApp;
use nacp::connection::{Channel, Listener, Sockets, Stages, Target, Transport, TransportError};
use nacp::transport::Connection;
#[cfg(target_os = "linux")]
use nacp_test_support::nginx::Nginx;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tower::util::MapRequestLayer;

/// The ports that wait for their app, which does not exist yet when it listens.
static WAITING: Mutex<BTreeMap<SocketAddr, oneshot::Sender<NApp>>> = Mutex::new(BTreeMap::new());

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Routes {
    Direct,
    #[cfg(target_os = "linux")]
    BehindNginx,
}

/// Starts to serve an app, if it listens on such a port.
pub(crate) fn serve(app: &NApp) {
    for address in app.listen_addrs() {
        if let Some(port) = WAITING.lock().unwrap().remove(&address) {
            drop(port.send(app.to_unowned()));
        }
    }
}

pub(crate) async fn dial(app: &NApp) -> Connection {
    let target = crate::support::target(app).parse().unwrap();
    let channel = Sockets::default().dial(&target, &Stages::default()).await;
    channel.unwrap().into_parts().0
}

#[async_trait]
impl Transport for Routes {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        Sockets::default().dial(target, stages).await
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        let socket = TcpListener::bind(address).await?;
        let address = socket.local_addr()?;
        #[cfg(target_os = "linux")]
        let nginx = (*self == Self::BehindNginx).then(|| Nginx::start(address));
        #[cfg(target_os = "linux")]
        let address = nginx.as_ref().map_or(address, |nginx| nginx.address);
        let (sender, app) = oneshot::channel();
        WAITING.lock().unwrap().insert(address, sender);
        Ok(Box::new(Port {
            address,
            waiting: Some((socket, app)),
            #[cfg(target_os = "linux")]
            _nginx: nginx,
        }))
    }
}

struct Port {
    address: SocketAddr,
    waiting: Option<(TcpListener, oneshot::Receiver<NApp>)>,
    #[cfg(target_os = "linux")]
    _nginx: Option<Nginx>,
}

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.address.fmt(f)
    }
}

#[async_trait]
impl Listener for Port {
    /// Serves until the app drops it. The route hands the connections over itself.
    async fn accept(&mut self) -> Option<Channel> {
        let (socket, app) = self.waiting.take()?;
        let route = nacp::axum::route(&app.await.ok()?).unwrap();
        // The scenarios act as the local user.
        let as_local = MapRequestLayer::new(|mut request: Request| {
            request.headers_mut().remove("x-forwarded-for");
            request
        });
        let router = Router::new().route("/nacp", route).layer(as_local);
        let socket = socket.tap_io(|socket| _ = socket.set_nodelay(true));
        let service = router.into_make_service_with_connect_info::<SocketAddr>();
        axum::serve(socket, service).await.unwrap();
        None
    }

    fn local_address(&self) -> String {
        format!("http://{}/nacp", self.address)
    }

    fn local_addr(&self) -> Option<SocketAddr> {
        Some(self.address)
    }
}

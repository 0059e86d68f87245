//! Plain streams to one web server, for the requests of Streamable HTTP.

use std::io;
use std::net::SocketAddr;

use nacp_transport_tcp::{Address, Connection, connect_to};

use super::WebEndpoint;
use super::dial::{HostPath, Protocol, Stream};
use crate::channel::Channel;
use crate::error::TransportError;
use crate::proxy::Server;
use crate::stages::Stages;
use crate::target::Target;
use crate::tcp::Dialler;

/// Opens further connections the way that the first has taken. A name's other addresses may lead to other processes.
pub(crate) struct Redial {
    endpoint: WebEndpoint,
    host: Address,
    proxy: Option<Server>,
    /// That of the proxy, if there is one.
    addr: SocketAddr,
    target: Target,
    tcp: Dialler,
}

struct Plain;

impl Protocol for Plain {
    type Over<S: Stream> = S;

    fn over<S: Stream>(&self, stream: S) -> impl Future<Output = io::Result<S>> + Send {
        std::future::ready(Ok(stream))
    }
}

impl WebEndpoint {
    /// As [`dial`](Self::dial), without the upgrade.
    pub(crate) async fn dial_stream(
        self,
        host: &Address,
        target: &Target,
        tcp: &Dialler,
        stages: &Stages,
    ) -> Result<(Channel, Redial), TransportError> {
        let route = self.path_to(host, tcp, stages)?;
        let channel = self.open(&route, route.connect(), target, &Plain).await?;
        let addr = channel.connection.peer_addr();
        let redial = Redial {
            endpoint: self,
            host: host.clone(),
            proxy: route.proxy,
            addr: addr.ok_or_else(|| io::Error::from(io::ErrorKind::ConnectionReset))?,
            target: target.clone(),
            tcp: tcp.clone(),
        };
        Ok((channel, redial))
    }
}

impl Redial {
    pub(crate) async fn connect(&self) -> io::Result<Connection> {
        let route = HostPath {
            host: &self.host,
            proxy: self.proxy.clone(),
            unused_variable: None,
            tcp: &self.tcp,
            stages: &Stages::default(),
        };
        let connecting = async { Ok(connect_to(self.addr, &self.tcp.options).await?) };
        let opening = self.endpoint.open(&route, connecting, &self.target, &Plain);
        match opening.await {
            Ok(channel) => Ok(channel.connection),
            Err(TransportError::Io(error)) => Err(error),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}

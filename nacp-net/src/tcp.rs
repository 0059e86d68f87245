use std::net::SocketAddr;

use async_trait::async_trait;
use nacp_transport_tcp::{Address, ConnectError, Connection, Options, connect_to_any, resolve};

use crate::address_order::AddressOrder;
use crate::channel::Channel;
use crate::error::TransportError;
use crate::stages::{ConnectStage, Stages};
use crate::transport::Listener;

/// Opens the TCP connections of every scheme. Clones share what they learn about addresses.
#[derive(Debug, Clone, Default)]
pub(crate) struct Dialler {
    pub(crate) options: Options,
    order: AddressOrder,
}

impl Dialler {
    pub(crate) async fn connect(
        &self,
        host: &Address,
        stages: &Stages,
    ) -> Result<Connection, ConnectError> {
        let mut addrs = resolve(host).await?;
        self.order.sort(&mut addrs);
        stages.tell(|| ConnectStage::Resolved {
            addrs: addrs.clone(),
        });
        let connection = connect_to_any(&addrs, &self.options).await?;
        if let Some(addr) = connection.peer_addr() {
            self.order.connected(&addrs, addr);
            let order = self.order.clone();
            stages.on_failure(move || order.failed(addr));
        }
        Ok(connection)
    }
}

pub(crate) async fn listen(
    host: &Address,
    options: Options,
) -> Result<Box<dyn Listener>, TransportError> {
    let listener = nacp_transport_tcp::Listener::bind(host, options).await?;
    Ok(Box::new(TcpListener { listener }))
}

#[derive(Debug)]
struct TcpListener {
    listener: nacp_transport_tcp::Listener,
}

#[async_trait]
impl Listener for TcpListener {
    async fn accept(&mut self) -> Option<Channel> {
        Some(self.listener.accept().await.into())
    }

    fn local_address(&self) -> String {
        Address::from(self.listener.local_addr()).to_string()
    }

    fn local_addr(&self) -> Option<SocketAddr> {
        Some(self.listener.local_addr())
    }
}

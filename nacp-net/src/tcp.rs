use std::net::SocketAddr;

use async_trait::async_trait;
use nacp_transport_tcp::{Address, Connection, Options, connect_to_any, resolve};

use crate::channel::Channel;
use crate::error::TransportError;
use crate::stages::{ConnectStage, Stages};
use crate::transport::Listener;

pub(crate) async fn connect(
    host: &Address,
    options: &Options,
    stages: &Stages,
) -> Result<Connection, TransportError> {
    let addrs = resolve(host).await?;
    stages.tell(|| ConnectStage::Resolved {
        addrs: addrs.clone(),
    });
    Ok(connect_to_any(&addrs, options).await?)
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

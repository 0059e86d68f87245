use std::net::SocketAddr;

use async_trait::async_trait;
use nacp_transport_tcp::{Address, AddressError, Connection, Options, connect_to_any, resolve};

use crate::{Channel, ConnectStage, Listener, Stages, Target, Transport, TransportError};

/// `HOST:PORT`, `1.2.3.4:PORT`, `[IPv6]:PORT`: see [`Address`].
#[derive(Debug)]
pub(crate) struct TcpTransport {
    options: Options,
}

impl TcpTransport {
    pub(crate) const fn new(options: Options) -> Self {
        Self { options }
    }

    pub(crate) async fn connect(
        &self,
        address: &str,
        stages: &Stages,
    ) -> Result<Connection, TransportError> {
        let address: Address = address.parse().map_err(misread(address))?;
        let addrs = resolve(&address).await?;
        stages.tell(|| ConnectStage::Resolved {
            addrs: addrs.clone(),
        });
        Ok(connect_to_any(&addrs, &self.options).await?)
    }

    pub(crate) async fn bind(
        &self,
        address: &str,
    ) -> Result<nacp_transport_tcp::Listener, TransportError> {
        let address = Address::to_listen_on(address).map_err(misread(address))?;
        Ok(nacp_transport_tcp::Listener::bind(&address, self.options.clone()).await?)
    }
}

#[async_trait]
impl Transport for TcpTransport {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        Ok(self.connect(target.address(), stages).await?.into())
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        let listener = self.bind(address).await?;
        Ok(Box::new(TcpListener { listener }))
    }
}

fn misread(address: &str) -> impl FnOnce(AddressError) -> TransportError + '_ {
    move |why| TransportError::Address {
        address: address.to_owned(),
        why,
    }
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

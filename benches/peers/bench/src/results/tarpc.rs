//! tarpc with bincode over rustls. Each of its requests has a trace context.

use std::{net::SocketAddr, path::Path, sync::Arc};

use ::tarpc::{
    client, context,
    serde_transport::Transport,
    server::{BaseChannel, Channel},
    tokio_serde::formats::Bincode,
};
use anyhow::Result;
use futures::StreamExt;
use tokio_rustls::{
    TlsAcceptor, TlsConnector,
    rustls::{
        ClientConfig, RootCertStore, ServerConfig,
        crypto::aws_lc_rs::default_provider,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    },
};

use super::{
    Lister, Row, Shape,
    orders::{Order, orders},
    rows,
};
use crate::{
    device::Site,
    fleet::keys::Keys,
    peers::{dial, listen_on, nacp::SERVER},
};

#[::tarpc::service]
pub(super) trait Stock {
    async fn list(count: u32) -> Vec<Row>;
    async fn list_orders(count: u32) -> Vec<Order>;
}

#[derive(Clone)]
struct Service;

impl Stock for Service {
    async fn list(self, _: context::Context, count: u32) -> Vec<Row> {
        rows(count).await
    }

    async fn list_orders(self, _: context::Context, count: u32) -> Vec<Order> {
        orders(count).await
    }
}

pub async fn serve(addr: SocketAddr, keys: &Path) -> Result<()> {
    let keys = Keys::in_folder(keys);
    let chain = vec![CertificateDer::from_pem_file(keys.certificate)?];
    let config = ServerConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_file(keys.key)?)?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let handle = move |stream| {
        let handshake = acceptor.accept(stream);
        async move {
            let transport = Transport::from((handshake.await?, Bincode::default()));
            let responses = BaseChannel::with_defaults(transport).execute(Service.serve());
            responses
                .for_each(async |response| drop(tokio::spawn(response)))
                .await;
            Ok(())
        }
    };
    listen_on(addr, handle).await.map(drop)
}

pub(super) async fn connect(site: &Site) -> Result<StockClient> {
    let mut roots = RootCertStore::empty();
    let authority = Keys::in_folder(site.keys()).authority;
    roots.add(CertificateDer::from_pem_file(authority)?)?;
    let config = ClientConfig::builder_with_provider(default_provider().into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    let stream = connector.connect(SERVER.try_into()?, dial(site.addr()).await?);
    let transport = Transport::from((stream.await?, Bincode::default()));
    Ok(StockClient::new(client::Config::default(), transport).spawn())
}

impl Lister for StockClient {
    async fn fetch(&mut self, shape: Shape, count: u32) -> Result<usize> {
        Ok(match shape {
            Shape::Rows => self.list(context::current(), count).await?.len(),
            Shape::Orders => self.list_orders(context::current(), count).await?.len(),
        })
    }
}

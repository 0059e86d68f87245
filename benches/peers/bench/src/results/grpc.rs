//! tonic over rustls, with a header and a deadline on each request.

use std::{fs, net::SocketAddr, path::Path};

use anyhow::Result;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use tonic::{
    Request, Response, Status,
    metadata::MetadataValue,
    transport::{
        Certificate, Channel, ClientTlsConfig, Identity, Server, ServerTlsConfig,
        server::TcpIncoming,
    },
};

use super::{
    Lister, Row, Shape, TIMEOUT,
    orders::{OrderMessage, order, orders},
    received, row, rows,
};
use crate::{
    device::{Site, nacp::TRACE},
    fleet::keys::Keys,
};

#[allow(clippy::all, clippy::pedantic)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/peers.Stock.rs"));
}
use generated::{
    stock_client::StockClient,
    stock_server::{Stock, StockServer},
};

/// `message Rows { repeated Row rows = 1; }`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Rows {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<Row>,
}

/// `message Orders { repeated Order orders = 1; }`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Orders {
    #[prost(message, repeated, tag = "1")]
    orders: Vec<OrderMessage>,
}

struct Service;

#[tonic::async_trait]
impl Stock for Service {
    async fn list(&self, count: Request<u32>) -> Result<Response<Rows>, Status> {
        let rows = rows(count.into_inner()).await;
        Ok(Response::new(Rows { rows }))
    }

    type ExportStream = BoxStream<'static, Result<Row, Status>>;

    async fn export(&self, count: Request<u32>) -> Result<Response<Self::ExportStream>, Status> {
        let rows = stream::iter(0..count.into_inner()).map(row).map(Ok);
        Ok(Response::new(rows.boxed()))
    }

    async fn list_orders(&self, count: Request<u32>) -> Result<Response<Orders>, Status> {
        let orders = orders(count.into_inner()).await;
        Ok(Response::new(Orders { orders }))
    }

    type ExportOrdersStream = BoxStream<'static, Result<OrderMessage, Status>>;

    async fn export_orders(
        &self,
        count: Request<u32>,
    ) -> Result<Response<Self::ExportOrdersStream>, Status> {
        let orders = stream::iter(0..count.into_inner()).map(|number| Ok(order(number).into()));
        Ok(Response::new(orders.boxed()))
    }
}

pub fn serve(addr: SocketAddr, keys: &Path) -> Result<()> {
    let keys = Keys::in_folder(keys);
    let identity = Identity::from_pem(fs::read(keys.certificate)?, fs::read(keys.key)?);
    let server = Server::builder()
        .tls_config(ServerTlsConfig::new().identity(identity))?
        .add_service(StockServer::new(Service));
    let incoming = TcpIncoming::bind(addr)?.with_nodelay(Some(true));
    tokio::spawn(server.serve_with_incoming(incoming));
    Ok(())
}

/// `window` replaces the default of a stream and of the connection.
pub(super) async fn connect(site: &Site, window: Option<u32>) -> Result<StockClient<Channel>> {
    let authority = Certificate::from_pem(fs::read(Keys::in_folder(site.keys()).authority)?);
    let endpoint = Channel::from_shared(format!("https://{}", site.addr()))?
        .initial_stream_window_size(window)
        .initial_connection_window_size(window)
        .tls_config(ClientTlsConfig::new().ca_certificate(authority))?;
    Ok(StockClient::new(endpoint.connect().await?))
}

impl Lister for StockClient<Channel> {
    async fn fetch(&mut self, shape: Shape, count: u32) -> Result<usize> {
        let mut request = traced(count);
        request.set_timeout(TIMEOUT);
        Ok(match shape {
            Shape::Rows => self.list(request).await?.into_inner().rows.len(),
            Shape::Orders => self.list_orders(request).await?.into_inner().orders.len(),
        })
    }
}

/// Returns how many items of a stream have arrived.
pub(super) async fn export(
    mut client: StockClient<Channel>,
    shape: Shape,
    count: u32,
) -> Result<u32> {
    match shape {
        Shape::Rows => received(client.export(traced(count)).await?.into_inner()).await,
        Shape::Orders => received(client.export_orders(traced(count)).await?.into_inner()).await,
    }
}

fn traced(count: u32) -> Request<u32> {
    let mut request = Request::new(count);
    let trace = MetadataValue::from_static(TRACE);
    request.metadata_mut().insert("traceparent", trace);
    request
}

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use nacp_proto::AppId;
use nacp_transport_tcp::{Address, Connection, LayeredStream, Options};
use rustls::ServerConfig;
use rustls::pki_types::ServerName;
use tokio_rustls::{Connect, TlsAcceptor, TlsConnector, server};

use super::reloader::Reloader;
use super::{Tls, names};
use crate::channel::{Channel, Proof};
use crate::error::{TlsError, TransportError};
use crate::handshake::{Handshake, HandshakeListener};
use crate::stages::Stages;
use crate::tcp::Dialler;
use crate::transport::Listener;
use crate::validity::Validity;

/// Performs TLS handshakes. Clones share their configuration.
#[derive(Debug, Clone, Default)]
pub(crate) struct Encryption(Arc<Reloader>);

impl Encryption {
    pub(crate) fn new(tls: Tls) -> Self {
        Self(Arc::new(Reloader::new(tls)))
    }

    pub(crate) fn replace(&self, tls: Tls) -> Result<(), TlsError> {
        self.0.replace(tls)
    }

    pub(crate) fn set_app(&self, app: AppId) {
        self.0.set_app(app);
    }

    /// Returns whether a certificate or a CA has been set.
    pub(crate) fn has_keys(&self) -> bool {
        self.0.has_keys()
    }

    pub(crate) async fn dial(
        &self,
        host: &Address,
        app: Option<&AppId>,
        tcp: &Dialler,
        stages: &Stages,
    ) -> Result<Channel, TransportError> {
        let encrypt = self.client(host, app).await?;
        let connection = tcp.connect(host, stages).await?;
        let connection = connection.layer(async |stream| encrypt(stream).await);
        Ok(Channel::from(connection.await?).private())
    }

    pub(crate) async fn listen(
        &self,
        host: &Address,
        options: Options,
    ) -> Result<Box<dyn Listener>, TransportError> {
        // Unusable files must fail now, not at the first connection.
        self.server().await?;
        HandshakeListener::bind(host, options, self.clone()).await
    }

    pub(crate) async fn server(&self) -> Result<Arc<ServerConfig>, TlsError> {
        self.0.keys().await?.server()
    }

    /// Returns a function that performs the client handshake with `app` at `host`.
    pub(crate) async fn client(
        &self,
        host: &Address,
        app: Option<&AppId>,
    ) -> Result<impl FnOnce(LayeredStream) -> Connect<LayeredStream>, TlsError> {
        let address = host.to_string();
        let host = address.rsplit_once(':').map_or("", |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        let host = ServerName::try_from(host).map_err(TlsError::config)?;
        let connector = TlsConnector::from(self.0.keys().await?.client(app)?);
        Ok(move |stream: LayeredStream| connector.connect(host, stream.carrying_tls()))
    }

    /// Performs the server handshake and reads the app ids in the client's certificate.
    pub(crate) async fn accept(
        &self,
        stream: LayeredStream,
    ) -> io::Result<(server::TlsStream<LayeredStream>, (Proof, Validity))> {
        let server = self.server().await.map_err(io::Error::other)?;
        let verified_by = Arc::downgrade(&server);
        let stream = TlsAcceptor::from(server)
            .accept(stream.carrying_tls())
            .await?;
        let presented = stream.get_ref().1.peer_certificates();
        let certificate = presented.and_then(<[_]>::first);
        let proof = Proof {
            certificate: certificate.map(names::apps_of).unwrap_or_default(),
            ..Proof::default()
        };
        let validity = presented.map(|chain| {
            let (chain, reloader) = (chain.to_vec(), Arc::clone(&self.0));
            Validity::new(move || {
                reloader
                    .loaded()
                    .is_some_and(|keys| keys.trusts_client(&chain, &verified_by))
            })
        });
        Ok((stream, (proof, validity.unwrap_or_default())))
    }
}

#[async_trait]
impl Handshake for Encryption {
    async fn perform(
        &self,
        connection: Connection,
        _: &mut Option<SocketAddr>,
        _: bool,
    ) -> io::Result<Channel> {
        let (mut proof, mut validity) = (Proof::default(), Validity::default());
        let connection = connection.layer(async |stream| {
            let (stream, presented) = self.accept(stream).await?;
            (proof, validity) = presented;
            Ok(stream)
        });
        Ok(Channel::from(connection.await?)
            .private()
            .proof(proof)
            .validity(validity))
    }

    fn address(&self, addr: Address) -> String {
        format!("tls://{addr}")
    }
}

//! TLS under NACP, by rustls: who an app is, and whom it trusts.

mod files;
mod names;
mod verifier;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use nacp_proto::AppId;
use nacp_transport_tcp::{Address, Connection};
use rustls::pki_types::ServerName;
use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::{Connect, TlsAcceptor, TlsConnector, server};

use crate::accepting::{Accepting, Shake};
use crate::tcp::TcpTransport;
use crate::{Channel, Listener, Proof, Stages, Target, Transport, TransportError};

use files::Files;

/// How an app proves who it is at addresses that begin with `tls://`, and whom it trusts there. Everything comes from PEM
/// files. They are read again when they have changed, so that renewed ones count without a restart.
///
/// `nacp-cli keys` makes a certificate authority, and a certificate for each app:
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use nacp_net::{Sockets, Tls, Transport};
///
/// // An app passes the same value to `nacp::Builder::tls`.
/// let sockets = Sockets::default().tls(Tls::from_folder("keys", "worker"));
/// let listener = sockets.listen("tls://0.0.0.0:7420").await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Tls {
    identity: Option<(PathBuf, PathBuf)>,
    authorities: Option<PathBuf>,
}

/// Why there is no TLS.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read, or holds something else.
    #[error("{}: {why}", path.display())]
    #[non_exhaustive]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// An app that listens needs a certificate.
    #[error("to listen on `tls://` takes a certificate: see `Tls::identity`")]
    NoIdentity,
    /// Authorities of one's own vouch for apps, so an app must be named: `APP@tls://HOST:PORT`.
    #[error("name the app that is to answer: APP@tls://HOST:PORT")]
    NoApp,
    /// The certificate of the other side is of an authority that is not trusted here.
    #[error("the certificate of the other side is of an authority that is not trusted here")]
    UnknownIssuer,
    /// The certificate of the other side has another name: that of another app, or of another host.
    #[error("the certificate of the other side has another name than was asked for")]
    OtherName,
    /// The other side does not trust the authority of our certificate.
    #[error("the other side does not trust the authority that our certificate is of")]
    Distrusted,
    /// What the files hold does not fit together.
    #[error("tls: {0}")]
    Config(String),
}

impl From<TlsError> for TransportError {
    fn from(error: TlsError) -> Self {
        Self::Other(Box::new(error))
    }
}

impl TlsError {
    /// What a connection has failed for, if that is whom somebody trusts.
    pub(crate) fn of(error: &io::Error) -> Option<Self> {
        use rustls::AlertDescription::{DecryptError, UnknownCA};
        use rustls::CertificateError as Wrong;
        use rustls::Error::{AlertReceived, InvalidCertificate};
        let error = error.get_ref()?.downcast_ref()?;
        // Two authorities may have one name: then the signature of the one is not that of the other.
        if let InvalidCertificate(Wrong::UnknownIssuer | Wrong::BadSignature) = error {
            Some(Self::UnknownIssuer)
        } else if let AlertReceived(UnknownCA | DecryptError) = error {
            Some(Self::Distrusted)
        } else if let InvalidCertificate(
            Wrong::NotValidForName | Wrong::NotValidForNameContext { .. },
        ) = error
        {
            Some(Self::OtherName)
        } else {
            None
        }
    }
}

impl Tls {
    /// Shows no certificate, and trusts the authorities that the system trusts.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes the certificate and the key of an app, and the authority to trust, from a folder that `nacp-cli keys` has made.
    /// They are in files of the names that [`file_of`](Self::file_of) tells, and `ca.pem`.
    pub fn from_folder(folder: impl AsRef<Path>, app: impl AsRef<str>) -> Self {
        let (folder, file) = (folder.as_ref(), Self::file_of(app));
        let [certificate, key] = ["pem", "key"].map(|end| folder.join(format!("{file}.{end}")));
        let authorities = folder.join(Self::AUTHORITY);
        Self::new()
            .identity(certificate, key)
            .authorities(authorities)
    }

    /// Shows this certificate, with those that it was signed with behind it, and its private key. An app needs one to
    /// listen, and to be known by it where it dials.
    pub fn identity(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.identity = Some((certificate.into(), key.into()));
        self
    }

    /// Trusts the authorities in this file and no others. They vouch for apps: one that is dialled must be named, and is the
    /// right one if its certificate has that name, wherever it runs. One that dials is known by its certificate, too. An app
    /// whose certificate has no URI of an app is taken by the name of its host.
    pub fn authorities(mut self, file: impl Into<PathBuf>) -> Self {
        self.authorities = Some(file.into());
        self
    }

    /// The certificate of the authority in a folder that `nacp-cli keys` has made.
    pub const AUTHORITY: &str = "ca.pem";

    /// What the files of an app are called in such a folder, before `.pem` and `.key`: as the app, but `worker@` for
    /// `worker/*` and `worker+7` for `worker/7`. What a URI does not take as it is stands after a `%`.
    pub fn file_of(app: impl AsRef<str>) -> String {
        names::file_of(app.as_ref())
    }

    /// The apps that have a certificate in such a folder, in the order of their names.
    ///
    /// # Errors
    ///
    /// If the folder cannot be read.
    pub fn apps_in(folder: impl AsRef<Path>) -> io::Result<Vec<AppId>> {
        let mut apps = Vec::new();
        for file in fs::read_dir(folder)? {
            let file = file?.file_name();
            let certificate = file.to_str().filter(|file| *file != Self::AUTHORITY);
            let app = certificate.and_then(|file| names::app_of_file(file.strip_suffix(".pem")?));
            apps.extend(app);
        }
        apps.sort_unstable();
        Ok(apps)
    }

    /// How a certificate names an app, as a URI among its alternative names: `nacp:` and the name, with every byte that a
    /// URI does not take as it is after a `%`. A DNS name that is the app's does as well.
    pub fn uri_of(app: &AppId) -> String {
        names::uri_of(app)
    }
}

/// `tls://HOST:PORT`.
#[derive(Debug)]
pub(crate) struct TlsTransport {
    pub(crate) tcp: TcpTransport,
    pub(crate) encryption: Encryption,
}

#[async_trait]
impl Transport for TlsTransport {
    async fn dial(&self, target: &Target, stages: &Stages) -> Result<Channel, TransportError> {
        let address = without_scheme(target.address());
        let encrypt = self.encryption.client(address, target.app()).await?;
        let connection = self.tcp.connect(address, stages).await?;
        Ok(Channel::from(
            connection
                .wrap(async |stream| encrypt(stream).await)
                .await?,
        )
        .private())
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        // What is wrong with the files is to be known now.
        self.encryption.check_server().await?;
        let listener = self.tcp.bind(without_scheme(address)).await?;
        Ok(Box::new(Accepting::new(listener, self.encryption.clone())))
    }
}

fn without_scheme(address: &str) -> &str {
    address.strip_prefix("tls://").unwrap_or(address)
}

/// Encrypts connections, and tells who is at the other end. Clones read the same files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Encryption {
    files: Arc<Files>,
}

impl Encryption {
    pub(crate) fn new(tls: Tls) -> Self {
        let files = Arc::new(Files::new(tls));
        Self { files }
    }

    /// Fails if the files are no good for a server.
    pub(crate) async fn check_server(&self) -> Result<(), TlsError> {
        self.files.server().await.map(drop)
    }

    /// The way to connect to `HOST:PORT`, where this app is expected.
    pub(crate) async fn client(
        &self,
        address: &str,
        app: Option<&AppId>,
    ) -> Result<impl FnOnce(TcpStream) -> Connect<TcpStream>, TlsError> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        let host = ServerName::try_from(host);
        let host = host.map_err(|error| TlsError::Config(error.to_string()))?;
        let connector = TlsConnector::from(self.files.client(app).await?);
        Ok(move |stream| connector.connect(host, stream))
    }

    /// Takes a connection, and reads the apps that its certificate names.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
    ) -> io::Result<(server::TlsStream<TcpStream>, Proof)> {
        let server = self.files.server().await.map_err(|error| {
            tracing::error!(%error, "no connection can be taken over tls");
            io::Error::other(error)
        })?;
        let stream = TlsAcceptor::from(server).accept(stream).await?;
        let shown = stream.get_ref().1.peer_certificates();
        let certificate = shown.and_then(<[_]>::first);
        let proof = Proof {
            certificate: certificate.map(names::apps_of).unwrap_or_default(),
            ..Proof::default()
        };
        Ok((stream, proof))
    }
}

#[async_trait]
impl Shake for Encryption {
    async fn shake(&self, connection: Connection) -> io::Result<Channel> {
        let mut proof = Proof::default();
        let connection = connection.wrap(async |stream| {
            let (stream, shown) = self.accept(stream).await?;
            proof = shown;
            Ok(stream)
        });
        Ok(Channel::from(connection.await?).private().proof(proof))
    }

    fn address(&self, addr: Address) -> String {
        format!("tls://{addr}")
    }
}

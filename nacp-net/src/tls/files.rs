//! What the files of a [`Tls`] hold, as long as they do not change.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use nacp_proto::AppId;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::verifier::Verifier;
use super::{Tls, TlsError};

/// So long what was read counts before somebody looks whether it has changed.
const FRESH: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Files {
    tls: Tls,
    read: Mutex<Option<Read>>,
}

/// What was read, and of which files.
#[derive(Debug, Clone)]
struct Read {
    keys: Arc<Keys>,
    changed: Vec<Option<SystemTime>>,
    looked: Instant,
}

#[derive(Debug)]
struct Keys {
    provider: Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    /// Whether the roots are those of [`Tls::authorities`].
    are_ours: bool,
    identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    server: Option<Arc<ServerConfig>>,
}

impl Files {
    pub(super) const fn new(tls: Tls) -> Self {
        let read = Mutex::new(None);
        Self { tls, read }
    }

    /// For a connection to this app.
    pub(super) async fn client(&self, app: Option<&AppId>) -> Result<Arc<ClientConfig>, TlsError> {
        let keys = self.keys().await?;
        if keys.are_ours && app.is_none() {
            return Err(TlsError::NoApp);
        }
        let verifier = Verifier {
            roots: Arc::clone(&keys.roots),
            provider: Arc::clone(&keys.provider),
            app: app.filter(|_| keys.are_ours).cloned(),
        };
        let config = ClientConfig::builder_with_provider(Arc::clone(&keys.provider))
            .with_safe_default_protocol_versions()
            .map_err(unfit)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match &keys.identity {
            Some((chain, key)) => config
                .with_client_auth_cert(chain.clone(), key.clone_key())
                .map_err(unfit)?,
            None => config.with_no_client_auth(),
        };
        Ok(Arc::new(config))
    }

    /// For connections that come.
    pub(super) async fn server(&self) -> Result<Arc<ServerConfig>, TlsError> {
        self.keys()
            .await?
            .server
            .clone()
            .ok_or(TlsError::NoIdentity)
    }

    async fn keys(&self) -> Result<Arc<Keys>, TlsError> {
        let last = self.lock().clone();
        if let Some(last) = last.as_ref().filter(|last| last.looked.elapsed() < FRESH) {
            return Ok(Arc::clone(&last.keys));
        }
        let tls = self.tls.clone();
        let before = last.as_ref().map(|last| last.changed.clone());
        let reading = spawn_blocking(move || tls.read_if_changed(before));
        let read = reading.await.unwrap_or_else(|error| Err(unfit(error)));
        let (keys, changed) = match (read, last) {
            (Ok(Some(read)), _) => read,
            (Ok(None), Some(last)) => (last.keys, last.changed),
            // Half of a renewal, perhaps. What was good is so still.
            (Err(error), Some(last)) => {
                tracing::warn!(%error, "the renewed files cannot be used");
                (last.keys, last.changed)
            }
            (Err(error), None) => return Err(error),
            (Ok(None), None) => return Err(TlsError::NoIdentity),
        };
        *self.lock() = Some(Read {
            keys: Arc::clone(&keys),
            changed,
            looked: Instant::now(),
        });
        Ok(keys)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<Read>> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

type Changed = Vec<Option<SystemTime>>;

impl Tls {
    /// Reads the files; `None` if none has changed since `before`.
    fn read_if_changed(
        &self,
        before: Option<Changed>,
    ) -> Result<Option<(Arc<Keys>, Changed)>, TlsError> {
        let identity = self
            .identity
            .iter()
            .flat_map(|(certificate, key)| [certificate, key]);
        let files = identity.chain(&self.authorities);
        let changed: Changed = files
            .map(|file| fs::metadata(file).ok()?.modified().ok())
            .collect();
        if before.as_ref() == Some(&changed) {
            return Ok(None);
        }
        Ok(Some((Arc::new(self.read()?), changed)))
    }

    fn read(&self) -> Result<Keys, TlsError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let roots = Arc::new(match &self.authorities {
            Some(file) => roots_of(certificates(file)?),
            None => roots_of(rustls_native_certs::load_native_certs().certs),
        });
        let identity = match &self.identity {
            Some((certificate, key)) => Some((certificates(certificate)?, private_key(key)?)),
            None => None,
        };
        let mut keys = Keys {
            are_ours: self.authorities.is_some(),
            provider,
            roots,
            identity,
            server: None,
        };
        keys.server = keys.server_config()?.map(Arc::new);
        Ok(keys)
    }
}

impl Keys {
    /// Whoever dials may show a certificate; what one without may do is up to the policy.
    fn server_config(&self) -> Result<Option<ServerConfig>, TlsError> {
        let Some((chain, key)) = &self.identity else {
            return Ok(None);
        };
        let config = ServerConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_safe_default_protocol_versions()
            .map_err(unfit)?;
        let config = if self.are_ours {
            let (roots, provider) = (Arc::clone(&self.roots), Arc::clone(&self.provider));
            let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
            let verifier = verifier.allow_unauthenticated().build().map_err(unfit)?;
            config.with_client_cert_verifier(verifier)
        } else {
            config.with_no_client_auth()
        };
        let config = config.with_single_cert(chain.clone(), key.clone_key());
        let mut config = config.map_err(unfit)?;
        // Whoever took up an old session would not have to show a certificate that is still good.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Some(config))
    }
}

fn roots_of(certificates: Vec<CertificateDer<'static>>) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    // One that cannot be read vouches for nobody.
    roots.add_parsable_certificates(certificates);
    roots
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let certificates = read.map_err(|error| unreadable(file, &error))?;
    if certificates.is_empty() {
        return Err(unreadable(file, &"there is no certificate in it"));
    }
    Ok(certificates)
}

fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_file(file).map_err(|error| unreadable(file, &error))
}

fn unreadable(path: &Path, why: &impl ToString) -> TlsError {
    TlsError::File {
        path: PathBuf::from(path),
        why: why.to_string(),
    }
}

fn unfit(error: impl ToString) -> TlsError {
    TlsError::Config(error.to_string())
}

//! TLS, implemented with rustls.

mod dates;
mod encryption;
mod keys;
mod names;
mod pem;
mod reloader;
mod verifier;

use std::path::{Path, PathBuf};
use std::{fs, io};

use nacp_proto::AppId;

pub(crate) use self::encryption::Encryption;
use self::keys::Keys;
use self::pem::Pem;
use crate::error::TlsError;

/// An app's certificate, private key and trusted certificate authorities (CAs), all in PEM format, in files or in memory. New
/// connections check the files for changes, at most once a second, so a renewal needs no restart. If changed files are
/// unusable or another app's, a warning is logged and the previous ones stay in use.
///
/// `nacp-cli keys` creates a CA and a certificate for each app:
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
    identity: Option<(Pem, Pem)>,
    authorities: Option<Pem>,
}

impl Tls {
    /// Creates a configuration that presents no certificate and trusts the system's CAs.
    pub fn new() -> Self {
        Self::default()
    }

    /// Uses `ca.pem` and the app's certificate and key from a folder created by `nacp-cli keys`. See
    /// [`file_of`](Self::file_of) for the file names.
    pub fn from_folder(folder: impl AsRef<Path>, app: impl AsRef<str>) -> Self {
        let (folder, file) = (folder.as_ref(), Self::file_of(app));
        let [certificate, key] = ["pem", "key"].map(|end| folder.join(format!("{file}.{end}")));
        let authorities = folder.join(Self::AUTHORITY);
        Self::new()
            .identity(certificate, key)
            .authorities(authorities)
    }

    /// Returns a message if a certificate, in DER, is outside its validity period now. An unreadable one yields `None`.
    pub fn date_fault(certificate: &[u8]) -> Option<&'static str> {
        dates::fault(certificate)
    }

    /// Sets the certificate chain, leaf first, and its unencrypted private key. A listener requires them; a client uses
    /// them to authenticate.
    pub fn identity(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.identity = Some((Pem::File(certificate.into()), Pem::File(key.into())));
        self
    }

    /// As [`identity`](Self::identity), with the PEM data itself, as from a secret manager or the environment. A line break may be
    /// written as `\n`. To replace the data in a running app, pass a new `Tls` to `reload_tls`.
    pub fn identity_pem(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Self {
        self.identity = Some((
            Pem::Memory("the certificate in memory", certificate.as_ref().into()),
            Pem::Memory("the key in memory", key.as_ref().into()),
        ));
        self
    }

    /// Trusts only the CAs in this file, for both servers and clients. They certify apps: a target must name its app, and a
    /// certificate with that name is accepted on any host. A certificate without an app URI may match the host name
    /// instead.
    pub fn authorities(mut self, file: impl Into<PathBuf>) -> Self {
        self.authorities = Some(Pem::File(file.into()));
        self
    }

    /// As [`authorities`](Self::authorities), with the PEM data itself.
    pub fn authorities_pem(mut self, pem: impl AsRef<[u8]>) -> Self {
        self.authorities = Some(Pem::Memory("the CAs in memory", pem.as_ref().into()));
        self
    }

    const fn has_keys(&self) -> bool {
        self.identity.is_some() || self.authorities.is_some()
    }

    /// Checks that `app` can use this configuration. Blocks while it reads the files.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::File`] if a file is missing or malformed, the key is encrypted or does not match, or the
    /// certificate is outside its validity period or names other apps. Host names and the issuer are not checked, because
    /// they depend on what peers dial and trust.
    pub fn check(&self, app: &AppId) -> Result<(), TlsError> {
        let keys = Keys::load(self)?;
        keys.check_validity()?;
        keys.check_name(app)
    }

    /// Checks that clients which trust the same CAs will accept this certificate's chain. Blocks while it reads the files.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::File`] if a file is unusable or the chain does not verify.
    pub fn check_issuer(&self) -> Result<(), TlsError> {
        Keys::load(self)?.check_issuer()
    }

    /// The file name of the CA certificate in a folder created by `nacp-cli keys`.
    pub const AUTHORITY: &str = "ca.pem";

    /// Returns the stem of an app's `.pem` and `.key` files: the percent-encoded app id, with `worker@` for `worker/*` and
    /// `worker+7` for `worker/7`.
    pub fn file_of(app: impl AsRef<str>) -> String {
        names::file_of(app.as_ref())
    }

    /// Returns the apps that have a certificate in `folder`, sorted by name.
    ///
    /// # Errors
    ///
    /// Fails if the folder cannot be read.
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

    /// Returns the subject alternative name that identifies `app`: the URI `nacp:` followed by the percent-encoded app id.
    /// A DNS name equal to the app id is also accepted.
    pub fn uri_of(app: &AppId) -> String {
        names::uri_of(app)
    }
}

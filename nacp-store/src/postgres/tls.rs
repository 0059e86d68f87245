//! libpq's `sslmode`, `sslrootcert`, `sslcert` and `sslkey`, on rustls.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::task::spawn_blocking;
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;

use super::error::{Fault, invalid};

#[derive(Clone)]
pub(super) struct Tls {
    pub(super) mode: SslMode,
    /// Without roots, any server certificate is accepted.
    roots: Option<Roots>,
    verifies_name: bool,
    /// The files of the client's certificate and key.
    identity: Option<(PathBuf, PathBuf)>,
}

#[derive(Clone, PartialEq)]
enum Roots {
    System,
    File(PathBuf),
}

impl Tls {
    pub(super) fn new(setting: impl Fn(&str) -> Option<String>) -> Result<Self, Fault> {
        let roots = match setting("sslrootcert").as_deref() {
            Some("system") => Some(Roots::System),
            Some(path) => Some(Roots::File(path.into())),
            None => std::env::home_dir()
                .map(|home| home.join(".postgresql/root.crt"))
                .filter(|path| path.exists())
                .map(Roots::File),
        };
        let is_system = roots == Some(Roots::System);
        let name = setting("sslmode");
        let name = name
            .as_deref()
            .unwrap_or(if is_system { "verify-full" } else { "prefer" });
        let mode = match name {
            "disable" => SslMode::Disable,
            "allow" | "prefer" => SslMode::Prefer,
            "verify-ca" | "verify-full" if roots.is_none() => {
                return Err(invalid(format!(
                    "sslmode={name} needs sslrootcert=FILE or sslrootcert=system"
                )));
            }
            "require" | "verify-ca" | "verify-full" => SslMode::Require,
            _ => {
                return Err(invalid(
                    "sslmode must be disable, allow, prefer, require, verify-ca or verify-full",
                ));
            }
        };
        let verifies_name = name == "verify-full";
        if is_system && !verifies_name {
            return Err(invalid("sslrootcert=system needs sslmode=verify-full"));
        }
        let identity = match (setting("sslcert"), setting("sslkey")) {
            (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
            (None, None) => None,
            _ => return Err(invalid("sslcert and sslkey must be set together")),
        };
        let is_enabled = mode != SslMode::Disable;
        Ok(Self {
            mode,
            roots: roots.filter(|_| is_enabled),
            verifies_name,
            identity: identity.filter(|_| is_enabled),
        })
    }

    /// Reads the files for each connection, so that renewed certificates need no restart.
    pub(super) async fn connector(&self) -> Result<MakeRustlsConnect, Fault> {
        let tls = self.clone();
        let config = spawn_blocking(move || tls.load()).await;
        Ok(MakeRustlsConnect::new(
            config.map_err(|error| invalid(error.to_string()))??,
        ))
    }

    fn load(&self) -> Result<ClientConfig, Fault> {
        let provider = CryptoProvider::get_default()
            .cloned()
            .unwrap_or_else(|| Arc::new(aws_lc_rs::default_provider()));
        let verifier = Verifier {
            roots: match &self.roots {
                Some(Roots::System) => Some(rustls_native_certs::load_native_certs().certs),
                Some(Roots::File(path)) => Some(certificates(path)?),
                None => None,
            },
            verifies_name: self.verifies_name,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| invalid(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match &self.identity {
            Some((certificate, path)) => {
                let key =
                    PrivateKeyDer::from_pem_file(path).map_err(|error| unusable(path, error))?;
                builder
                    .with_client_auth_cert(certificates(certificate)?, key)
                    .map_err(|error| unusable(path, error))?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(config)
    }
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let certificates: Vec<_> = CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .map_err(|error| unusable(path, error))?;
    if certificates.is_empty() {
        return Err(unusable(path, "it contains no PEM certificate"));
    }
    Ok(certificates)
}

fn unusable(path: &Path, error: impl Display) -> Fault {
    invalid(format!("cannot use {}: {error}", path.display()))
}

/// Makes the checks of the chain and of the name optional, which rustls's own verifier does not.
#[derive(Debug)]
struct Verifier {
    roots: Option<Vec<CertificateDer<'static>>>,
    verifies_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        // libpq accepts a self-signed CA certificate as its own root, but path building would reject it.
        if let Some(roots) = &self.roots
            && !roots.contains(end_entity)
        {
            let mut anchors = RootCertStore::empty();
            anchors.add_parsable_certificates(roots.iter().cloned());
            verify_server_cert_signed_by_trust_anchor(
                &certificate,
                &anchors,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.verifies_name {
            verify_server_name(&certificate, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

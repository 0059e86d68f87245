//! TLS to NATS. The files are read for each handshake, so a renewal needs no restart.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use nacp::connection::Tls;
use nacp::net::text;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::error::NatsError;

static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TlsFiles {
    pub(crate) authorities: Option<PathBuf>,
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
}

impl TlsFiles {
    /// Checks the files. Returns `None` if there are none, since any configuration makes async-nats require TLS.
    pub(crate) fn config(&self) -> Result<Option<ClientConfig>, NatsError> {
        if *self == Self::default() {
            return Ok(None);
        }
        self.verifier()?;
        self.certified_key()?;
        let config = ClientConfig::builder_with_provider(Arc::clone(&PROVIDER))
            .with_safe_default_protocol_versions()
            .map_err(NatsError::new)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self.clone()));
        Ok(Some(
            config.with_client_cert_resolver(Arc::new(self.clone())),
        ))
    }

    fn verifier(&self) -> Result<Arc<WebPkiServerVerifier>, NatsError> {
        let mut roots = RootCertStore::empty();
        if let Some(path) = &self.authorities {
            roots.add_parsable_certificates(read(path, "certificate")?);
            if roots.is_empty() {
                return Err(NatsError::file(
                    path,
                    "the file contains no valid CA certificate",
                ));
            }
        }
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let verifier =
            WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&PROVIDER));
        verifier.build().map_err(NatsError::new)
    }

    fn certified_key(&self) -> Result<Option<CertifiedKey>, NatsError> {
        let Some((chain, path)) = &self.identity else {
            return Ok(None);
        };
        let key: PrivateKeyDer<'_> = read(path, "unencrypted private key")?.remove(0);
        match CertifiedKey::from_der(read(chain, "certificate")?, key, &PROVIDER) {
            Ok(key) => match key.cert.first().and_then(|leaf| Tls::date_fault(leaf)) {
                Some(error) => Err(NatsError::file(chain, error)),
                None => Ok(Some(key)),
            },
            Err(Error::InconsistentKeys(_)) => Err(NatsError::file(
                path,
                "the private key does not match the certificate",
            )),
            Err(error) => Err(NatsError::file(chain, error)),
        }
    }
}

/// Returns at least one item. The parser's error is dropped because it can quote a key.
fn read<T: PemObject>(path: &Path, item: &str) -> Result<Vec<T>, NatsError> {
    let pem = text::read_pem(path).map_err(|error| NatsError::file(path, error))?;
    let items: Result<Vec<T>, _> = T::pem_slice_iter(pem.as_bytes()).collect();
    let items = items.ok().filter(|items| !items.is_empty());
    items.ok_or_else(|| NatsError::file(path, format!("the file contains no {item} in PEM format")))
}

impl ResolvesClientCert for TlsFiles {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let key = self.certified_key();
        let key = key
            .inspect_err(|error| tracing::warn!(%error, "cannot load the NATS client certificate"));
        key.ok()?.map(Arc::new)
    }

    fn has_certs(&self) -> bool {
        self.identity.is_some()
    }
}

impl ServerCertVerifier for TlsFiles {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verifier = self
            .verifier()
            .map_err(|error| Error::General(error.to_string()))?;
        verifier.verify_server_cert(leaf, intermediates, host, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &PROVIDER.signature_verification_algorithms;
        verify_tls12_signature(message, leaf, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &PROVIDER.signature_verification_algorithms;
        verify_tls13_signature(message, leaf, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER
            .signature_verification_algorithms
            .supported_schemes()
    }
}

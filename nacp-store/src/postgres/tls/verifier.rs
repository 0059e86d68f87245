//! Verifies as much of the server's certificate as `sslmode` asks for.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use webpki::RawPublicKeyEntity;
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::{Certificate, Version};

/// Makes the checks of the chain and of the name optional, which rustls's own verifier does not.
#[derive(Debug)]
pub(super) struct Verifier {
    /// Without roots, any certificate is accepted.
    pub(super) roots: Option<Vec<CertificateDer<'static>>>,
    /// Knows the revocation lists, if there are any.
    pub(super) revocation: Option<Arc<WebPkiServerVerifier>>,
    pub(super) verifies_name: bool,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // libpq accepts a self-signed CA certificate as its own root, but path building would reject it.
        if let Some(roots) = &self.roots
            && !roots.contains(end_entity)
        {
            verify_server_cert_signed_by_trust_anchor(
                &parse(end_entity)?,
                &anchors(roots),
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if let Some(revocation) = &self.revocation {
            match revocation.verify_server_cert(end_entity, intermediates, name, ocsp_response, now)
            {
                // It checks the name last.
                Ok(_)
                | Err(Error::InvalidCertificate(
                    CertificateError::NotValidForName
                    | CertificateError::NotValidForNameContext { .. },
                )) => {}
                Err(error) => return Err(error),
            }
        }
        if self.verifies_name {
            verify_server_name(&parse(end_entity)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(key) = version_1_key(certificate) else {
            return crypto::verify_tls12_signature(
                message,
                certificate,
                signature,
                &self.algorithms,
            );
        };
        // rustls verifies with a raw key only for TLS 1.3. In 1.2, a scheme can stand for several algorithms.
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let schemes = self.algorithms.mapping.iter();
        schemes
            .filter(|(scheme, _)| *scheme == signature.scheme)
            .flat_map(|(_, algorithms)| *algorithms)
            .any(|algorithm| {
                key.verify_signature(*algorithm, message, signature.signature())
                    .is_ok()
            })
            .then(HandshakeSignatureValid::assertion)
            .ok_or_else(|| CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match version_1_key(certificate) {
            Some(key) => crypto::verify_tls13_signature_with_raw_key(
                message,
                &key,
                signature,
                &self.algorithms,
            ),
            None => {
                crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
            }
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

pub(super) fn anchors(roots: &[CertificateDer<'static>]) -> RootCertStore {
    let mut anchors = RootCertStore::empty();
    anchors.add_parsable_certificates(roots.iter().cloned());
    anchors
}

fn parse<'a>(certificate: &'a CertificateDer<'a>) -> Result<ParsedCertificate<'a>, Error> {
    ParsedCertificate::try_from(certificate).map_err(|error| match version_1_key(certificate) {
        Some(_) => Error::General(
            "the server's certificate is X.509 version 1, which cannot be verified against sslrootcert: reissue it with a subjectAltName".to_owned(),
        ),
        None => error,
    })
}

/// Returns the key of an X.509 version 1 certificate, which rustls cannot parse. The server must still prove that it holds this
/// key, or channel binding would mean nothing.
fn version_1_key(certificate: &CertificateDer<'_>) -> Option<SubjectPublicKeyInfoDer<'static>> {
    let signed = Certificate::from_der(certificate).ok()?.tbs_certificate;
    let key = signed.subject_public_key_info.to_der().ok()?;
    (signed.version == Version::V1).then(|| key.into())
}

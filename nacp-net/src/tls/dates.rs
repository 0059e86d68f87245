//! The validity period of a certificate.

use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;

use crate::error::TlsError;

pub(super) fn fault(der: &[u8]) -> Option<&'static str> {
    let der = CertificateDer::from(der);
    let leaf = ParsedCertificate::try_from(&der).ok()?;
    // Only the peers may know the issuer, but rustls checks the dates before it looks for one.
    let roots = RootCertStore::empty();
    let verified =
        verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &[], UnixTime::now(), &[]);
    match TlsError::from_rustls(&verified.err()?) {
        Some(TlsError::Expired) => Some("the certificate has expired"),
        Some(TlsError::NotYetValid) => Some("the certificate is not valid yet"),
        _ => None,
    }
}

//! Reads certificates and private keys from PEM files.

use std::path::Path;

use rustls::pki_types::pem::{Error, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::error::TlsError;
use crate::text;

/// Returns the file's certificates. There is at least one.
pub(super) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let pem = read(path)?;
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let parsed = parsed.and_then(|all| {
        if all.is_empty() {
            Err(Error::NoItemsFound)
        } else {
            Ok(all)
        }
    });
    parsed.map_err(|error| describe(path, "certificate", &error))
}

pub(super) fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let pem = read(path)?;
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| {
        if pem.contains("BEGIN ENCRYPTED") || pem.contains("Proc-Type: 4,ENCRYPTED") {
            return TlsError::file(
                path,
                "the private key is encrypted: decrypt it with `openssl pkey`",
            );
        }
        describe(path, "private key", &error)
    })
}

fn read(path: &Path) -> Result<String, TlsError> {
    text::read_pem(path).map_err(|error| TlsError::file(path, error))
}

/// Does not quote the parser's message, which can contain part of a key.
fn describe(path: &Path, item: &str, error: &Error) -> TlsError {
    if matches!(error, Error::NoItemsFound) {
        TlsError::file(path, format!("the file contains no {item} in PEM format"))
    } else {
        TlsError::file(path, "the PEM data is truncated or malformed")
    }
}

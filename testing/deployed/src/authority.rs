use std::fs;
use std::path::PathBuf;

use nacp::AppId;
use nacp::connection::Tls;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType, date_time_ymd};
use tempfile::TempDir;

/// A certificate authority, whose files are deleted with it.
pub struct Authority {
    folder: TempDir,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        fs::write(folder.path().join("ca.pem"), certificate.pem()).unwrap();
        let issuer = Issuer::new(params, key);
        Self { folder, issuer }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes an app's certificate and key.
    pub fn sign(&self, name: &str, until_year: i32) {
        let mut params = CertificateParams::default();
        let uri = Tls::uri_of(&AppId::new(name).unwrap()).try_into().unwrap();
        params.subject_alt_names = vec![SanType::URI(uri)];
        params.not_after = date_time_ymd(until_year, 1, 1);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        fs::write(self.path(&format!("{name}.pem")), certificate.pem()).unwrap();
        fs::write(self.path(&format!("{name}.key")), key.serialize_pem()).unwrap();
    }

    /// Returns the settings of an app whose certificate has been signed.
    pub fn tls(&self, name: &str) -> Tls {
        Tls::from_folder(self.folder.path(), name)
    }

    /// Returns the settings of a client without a certificate.
    pub fn trusted(&self) -> Tls {
        Tls::new().authorities(self.path("ca.pem"))
    }
}

//! Creates a certificate authority (CA) and app certificates.

use std::fmt::Display;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Args;
use nacp::AppId;
use nacp::connection::Tls;
use nacp::net::text;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData, SanType,
};
use serde::Serialize;
use tempfile::NamedTempFile;
use x509_parser::pem::Pem;

use crate::error::failure::{Failure, Stop};
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli keys                    create a certificate authority (CA)
  nacp-cli keys worker client      issue a certificate for each app
  nacp-cli keys worker --days 30   renew one; running apps pick it up
  nacp-cli keys 'worker/*'         one for a name prefix: worker@.pem

Then, from the same folder:
  nacp-cli serve tls://127.0.0.1:7420 --as worker --keys .
  nacp-cli call -t worker@tls://127.0.0.1:7420 --as client --keys . add ...

ca.key can impersonate any app, so keep it off the apps' machines. They need
only ca.pem and their own certificate and key. To use an existing CA, save it
as ca.pem and ca.key.";

/// Create a CA and certificates for mutual TLS
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct KeysArgs {
    /// Apps to issue certificates for; omit to create the CA
    pub(crate) apps: Vec<AppId>,

    /// Folder of the CA and the certificates
    #[arg(long, value_name = "FOLDER", default_value = ".")]
    pub(crate) dir: PathBuf,

    /// Validity period of app certificates
    #[arg(long, value_name = "DAYS", default_value = "365", value_parser = clap::value_parser!(u32).range(1..=36_500))]
    pub(crate) days: u32,
}

const CA_KEY: &str = "ca.key";
const CA_DAYS: u32 = 3650;
const DAY: Duration = Duration::from_hours(24);

#[derive(Serialize)]
struct Created {
    files: Vec<String>,
}

pub(crate) fn run(args: &KeysArgs, output: &mut Output) -> Result<(), Stop> {
    let mut files = Vec::new();
    if args.apps.is_empty() {
        files.extend(create_ca(&args.dir)?);
    } else {
        let ca = Ca::load(&args.dir)?;
        if ca.certificate.is_none() {
            output.notes().warning(
                "ca.pem is missing: the certificates work only if `nacp-cli keys` created the CA",
            );
        }
        for app in &args.apps {
            files.extend(ca.issue(app, args)?);
        }
    }
    let files: Vec<_> = files
        .iter()
        .map(|file| file.display().to_string())
        .collect();
    for file in &files {
        output.word(file)?;
    }
    Ok(output.document("keys", Created { files }, None)?)
}

fn create_ca(dir: &Path) -> Result<[PathBuf; 2], Failure> {
    fs::create_dir_all(dir).map_err(|error| cannot("write", dir, error))?;
    let [ca, ca_key] = [Tls::AUTHORITY, CA_KEY].map(|name| dir.join(name));
    // Replacing either file would lock out every app that has a certificate.
    if let Some(existing) = [&ca_key, &ca].into_iter().find(|file| file.exists()) {
        let message = format!("a CA already exists: {}", existing.display());
        return Err(Failure::local("keys", message)
            .hint("`nacp-cli keys NAME` issues a certificate with it"));
    }
    let key = KeyPair::generate().map_err(failure)?;
    let certificate = ca_params().self_signed(&key).map_err(failure)?;
    for (path, pem) in [(&ca_key, key.serialize_pem()), (&ca, certificate.pem())] {
        let written = draft(dir, &pem)?.persist_noclobber(path);
        written.map_err(|error| cannot("write", path, error.error))?;
    }
    Ok([ca, ca_key])
}

struct Ca {
    issuer: Issuer<'static, KeyPair>,
    /// `None` if the folder has only the key.
    certificate: Option<PathBuf>,
}

impl Ca {
    fn load(dir: &Path) -> Result<Self, Failure> {
        let (key, path) = (read_key(&dir.join(CA_KEY))?, dir.join(Tls::AUTHORITY));
        if !path.exists() {
            return Ok(Self {
                issuer: Issuer::new(ca_params(), key),
                certificate: None,
            });
        }
        let bundle = text::read_pem(&path).map_err(|error| cannot("read", &path, error))?;
        let der = find_ca(&bundle, &key).map_err(|why| cannot("use", &path, why))?;
        let issuer = Issuer::from_ca_cert_der(&der.into(), key)
            .map_err(|error| cannot("use", &path, error))?;
        Ok(Self {
            issuer,
            certificate: Some(path),
        })
    }

    fn issue(&self, app: &AppId, args: &KeysArgs) -> Result<[PathBuf; 2], Failure> {
        let names = ["pem", "key"].map(|end| format!("{}.{end}", Tls::file_of(app)));
        if names[0].eq_ignore_ascii_case(Tls::AUTHORITY) {
            let message = format!("the files of an app named `{app}` would overwrite the CA's");
            return Err(Failure::usage(message).hint("choose another name"));
        }
        let mut params = params(app.as_str(), args.days);
        params.subject_alt_names =
            vec![SanType::URI(Tls::uri_of(app).try_into().map_err(failure)?)];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(failure)?;
        let signed = params.signed_by(&key, &self.issuer).map_err(failure)?;
        let drafts = [
            draft(&args.dir, &signed.pem())?,
            draft(&args.dir, &key.serialize_pem())?,
        ];
        // Verified before it replaces a working certificate.
        if let Some(ca) = &self.certificate {
            let tls = Tls::new().identity(drafts[0].path(), drafts[1].path());
            tls.authorities(ca).check_issuer().map_err(|_| {
                cannot(
                    "use",
                    ca,
                    "its subject, constraints or key type are unsupported",
                )
                .hint(format!(
                    "issue the certificate with the CA's own tool, with the subjectAltName URI:{}",
                    Tls::uri_of(app)
                ))
            })?;
        }
        let paths = names.map(|name| args.dir.join(name));
        for (draft, path) in drafts.into_iter().zip(&paths).rev() {
            draft
                .persist(path)
                .map_err(|error| cannot("write", path, error.error))?;
        }
        Ok(paths)
    }
}

fn sections(pem: &str) -> impl Iterator<Item = Pem> {
    Pem::iter_from_buffer(pem.as_bytes()).map_while(Result::ok)
}

fn read_key(path: &Path) -> Result<KeyPair, Failure> {
    let pem = text::read_pem(path).map_err(|error| {
        cannot("read", path, error).hint("create a CA first, with `nacp-cli keys`")
    })?;
    // `openssl ecparam` writes the curve's parameters before the key.
    let key = sections(&pem).find_map(|section| KeyPair::try_from(section.contents).ok());
    key.ok_or_else(|| {
        if pem.contains("ENCRYPTED") {
            cannot("use", path, "the key is encrypted").hint("decrypt it with `openssl pkey`")
        } else {
            cannot(
                "use",
                path,
                "it contains no supported private key in PEM format",
            )
        }
    })
}

/// Returns the CA certificate of `key`. During a rotation the file holds several.
fn find_ca(bundle: &str, key: &KeyPair) -> Result<Vec<u8>, &'static str> {
    let mut why = "it contains no certificate that matches ca.key";
    for section in sections(bundle) {
        let Ok(certificate) = section.parse_x509() else {
            continue;
        };
        if certificate.public_key().subject_public_key.data != key.der_bytes() {
            continue;
        }
        if certificate.validity().is_valid() {
            return Ok(section.contents.clone());
        }
        why = "the CA certificate has expired or is not valid yet";
    }
    Err(why)
}

fn ca_params() -> CertificateParams {
    let mut params = params("nacp-cli authority", CA_DAYS);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn params(name: &str, days: u32) -> CertificateParams {
    let (mut params, now) = (CertificateParams::default(), SystemTime::now());
    params.distinguished_name.push(DnType::CommonName, name);
    // Backdated to tolerate clock skew.
    params.not_before = (now - DAY).into();
    params.not_after = (now + DAY * days).into();
    params
}

/// Writes a file that only its owner can read. Renaming it later keeps readers from seeing half of it.
fn draft(dir: &Path, pem: &str) -> Result<NamedTempFile, Failure> {
    let written = NamedTempFile::new_in(dir).and_then(|mut file| {
        file.write_all(pem.as_bytes())?;
        Ok(file)
    });
    written.map_err(|error| cannot("write to", dir, error))
}

fn cannot(action: &str, path: &Path, why: impl Display) -> Failure {
    Failure::local("keys", format!("cannot {action} {}: {why}", path.display()))
}

fn failure(error: rcgen::Error) -> Failure {
    Failure::local("keys", error.to_string())
}

//! libpq's TLS parameters, on rustls.

mod verifier;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rustls::client::WebPkiServerVerifier;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, InconsistentKeys, SupportedProtocolVersion};
use tokio::task::spawn_blocking;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres_rustls::MakeRustlsConnect;

use self::verifier::{Verifier, anchors};
use super::conninfo::Parameters;
use super::error::{Fault, invalid};
use super::host::Host;

const MODES: [&str; 6] = [
    "disable",
    "allow",
    "prefer",
    "require",
    "verify-ca",
    "verify-full",
];

#[derive(Clone)]
pub(super) struct Tls {
    pub(super) mode: SslMode,
    /// Whether the user has set `sslmode`, and so decided whether plain text will do.
    is_chosen: bool,
    pub(super) negotiation: SslNegotiation,
    versions: Vec<&'static SupportedProtocolVersion>,
    sends_name: bool,
    /// Without roots, any server certificate is accepted.
    roots: Option<Roots>,
    revocation_lists: Option<PathBuf>,
    verifies_name: bool,
    identity: Option<Identity>,
    /// Logged when connecting, because a program may validate its URL before it sets up logging.
    warnings: Vec<String>,
}

#[derive(Clone, PartialEq)]
enum Roots {
    System,
    File(PathBuf),
}

/// The files of the client's certificate.
#[derive(Clone)]
struct Identity {
    certificate: PathBuf,
    key: PathBuf,
    /// It was not configured explicitly, so it is optional.
    is_default: bool,
}

impl Tls {
    pub(super) fn new(parameters: &Parameters, hosts: &[Host]) -> Result<Self, Fault> {
        let is_system = parameters.text("sslrootcert")? == Some("system");
        let default = if is_system { "verify-full" } else { "prefer" };
        let chosen = parameters.choice("sslmode", &MODES)?;
        let mode = chosen.unwrap_or(default);
        if is_system && mode != "verify-full" {
            return Err(invalid("sslrootcert=system needs sslmode=verify-full"));
        }
        let mut tls = Self {
            mode: SslMode::Disable,
            is_chosen: chosen.is_some(),
            negotiation: SslNegotiation::Postgres,
            versions: vec![&TLS13, &TLS12],
            sends_name: true,
            roots: None,
            revocation_lists: None,
            verifies_name: false,
            identity: None,
            warnings: Vec::new(),
        };
        if mode != "disable" && !hosts.iter().all(Host::is_socket) {
            tls.set_handshake(parameters, mode)?;
            tls.set_verification(parameters, mode)?;
            tls.identity = Identity::new(parameters)?;
        }
        Ok(tls)
    }

    /// Returns whether a password for this address needs TLS, which libpq's default would leave to the server.
    pub(super) const fn guards_password(&self, address: IpAddr) -> bool {
        matches!(self.mode, SslMode::Prefer)
            && !self.is_chosen
            && !address.to_canonical().is_loopback()
    }

    fn set_handshake(&mut self, parameters: &Parameters, mode: &str) -> Result<(), Fault> {
        self.mode = match mode {
            "allow" | "prefer" => SslMode::Prefer,
            _ => SslMode::Require,
        };
        if parameters.choice("sslnegotiation", &["postgres", "direct"])? == Some("direct") {
            if self.mode != SslMode::Require {
                return Err(parameters.error(
                    "sslnegotiation",
                    "can be direct only with sslmode=require or stronger",
                ));
            }
            self.negotiation = SslNegotiation::Direct;
        }
        self.sends_name = parameters.choice("sslsni", &["0", "1"])? != Some("0");
        let range = version(parameters, "ssl_min_protocol_version")?.unwrap_or(2)
            ..=version(parameters, "ssl_max_protocol_version")?.unwrap_or(3);
        self.versions = [(3, &TLS13), (2, &TLS12)]
            .into_iter()
            .filter_map(|(minor, version)| range.contains(&minor).then_some(version))
            .collect();
        if self.versions.is_empty() {
            return Err(parameters.error(
                "ssl_max_protocol_version",
                "must be at least TLSv1.2 and ssl_min_protocol_version",
            ));
        }
        Ok(())
    }

    fn set_verification(&mut self, parameters: &Parameters, mode: &str) -> Result<(), Fault> {
        self.verifies_name = mode == "verify-full";
        if self.verifies_name && parameters.bytes("host").is_none() {
            return Err(invalid("sslmode=verify-full needs host, not only hostaddr"));
        }
        self.roots = match parameters.text("sslrootcert")? {
            Some("system") => Some(Roots::System),
            Some(path) => Some(Roots::File(path.into())),
            None => self
                .default_check(parameters, "root.crt", "sslrootcert")
                .map(Roots::File),
        };
        if mode.starts_with("verify") && self.roots.is_none() {
            return Err(invalid(format!(
                "sslmode={mode} needs sslrootcert=FILE or sslrootcert=system"
            )));
        }
        parameters.refuse("sslcrldir", "put the lists in one file, and set sslcrl")?;
        self.revocation_lists = match (parameters.path("sslcrl")?, &self.roots) {
            (Some(_), None) => return Err(parameters.error("sslcrl", "needs sslrootcert")),
            (None, Some(Roots::File(_))) => self.default_check(parameters, "root.crl", "sslcrl"),
            (path, _) => path,
        };
        Ok(())
    }

    /// Returns the default file of a parameter that verifies the server. A sandbox must not turn that off silently.
    fn default_check(
        &mut self,
        parameters: &Parameters,
        name: &str,
        parameter: &str,
    ) -> Option<PathBuf> {
        default_file(parameters, name).unwrap_or_else(|error| {
            self.warnings.push(format!(
                "cannot look for ~/.postgresql/{name}, so PostgreSQL is not verified against it: {error}; make the folder accessible, or set {parameter}"
            ));
            None
        })
    }

    /// Reads the files for each connection, so that renewed certificates need no restart.
    pub(super) async fn connector(&self) -> Result<MakeRustlsConnect, Fault> {
        self.warnings.iter().cloned().for_each(warn_once);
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
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&self.versions)
            .map_err(|error| invalid(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self.verifier(&provider)?));
        let identity = self.identity.as_ref();
        let mut config =
            match identity.map(|identity| (identity.load(&provider), identity.is_default)) {
                Some((Ok(key), _)) => {
                    builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key)))
                }
                Some((Err(fault), false)) => return Err(fault),
                Some((Err(fault), true)) => {
                    warn_once(format!("connecting without a client certificate: {fault}"));
                    builder.with_no_client_auth()
                }
                None => builder.with_no_client_auth(),
            };
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        config.enable_sni = self.sends_name;
        Ok(config)
    }

    fn verifier(&self, provider: &Arc<CryptoProvider>) -> Result<Verifier, Fault> {
        let roots = match &self.roots {
            Some(Roots::System) => Some(rustls_native_certs::load_native_certs().certs),
            Some(Roots::File(path)) => Some(read("sslrootcert", path)?),
            None => None,
        };
        let revocation = self
            .revocation_lists
            .as_ref()
            .zip(roots.as_ref())
            .map(|(path, roots)| {
                WebPkiServerVerifier::builder_with_provider(anchors(roots).into(), provider.clone())
                    .with_crls(read("sslcrl", path)?)
                    .enforce_revocation_expiration()
                    .build()
                    .map_err(|error| unusable("sslcrl", path, error))
            });
        Ok(Verifier {
            revocation: revocation.transpose()?,
            roots,
            verifies_name: self.verifies_name,
            algorithms: provider.signature_verification_algorithms,
        })
    }
}

impl Identity {
    fn new(parameters: &Parameters) -> Result<Option<Self>, Fault> {
        if parameters.choice("sslcertmode", &["disable", "allow"])? == Some("disable") {
            return Ok(None);
        }
        parameters.refuse("sslpassword", "decrypt the file of sslkey")?;
        let (certificate, key) = (parameters.path("sslcert")?, parameters.path("sslkey")?);
        let is_default = certificate.is_none() && key.is_none();
        let certificate =
            certificate.or_else(|| default_file(parameters, "postgresql.crt").ok().flatten());
        let key = key.or_else(|| default_file(parameters, "postgresql.key").ok().flatten());
        match certificate.zip(key) {
            Some((certificate, key)) => Ok(Some(Self {
                certificate,
                key,
                is_default,
            })),
            None if is_default => Ok(None),
            None => Err(invalid("sslcert and sslkey must be set together")),
        }
    }

    fn load(&self, provider: &CryptoProvider) -> Result<CertifiedKey, Fault> {
        let unusable = |error: &dyn Display| unusable("sslkey", &self.key, error);
        let key = PrivateKeyDer::from_pem_file(&self.key).map_err(|error| unusable(&error))?;
        let key = provider
            .key_provider
            .load_private_key(key)
            .map_err(|error| unusable(&error))?;
        let certified = CertifiedKey::new(read("sslcert", &self.certificate)?, key);
        // Any other error means that rustls cannot parse the certificate, as with version 1. The server may accept it.
        if certified.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
            return Err(unusable(&"it is not the key of sslcert"));
        }
        Ok(certified)
    }
}

/// Returns the minor number of a TLS version.
fn version(parameters: &Parameters, name: &str) -> Result<Option<usize>, Fault> {
    let position = |text: &str| {
        ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]
            .iter()
            .position(|version| version.eq_ignore_ascii_case(text))
            .ok_or_else(|| parameters.error(name, "must be a version such as TLSv1.3"))
    };
    parameters.text(name)?.map(position).transpose()
}

/// Returns a file in `~/.postgresql` if it exists, and an error if that cannot be determined.
fn default_file(parameters: &Parameters, name: &str) -> io::Result<Option<PathBuf>> {
    let Some(path) = parameters.in_home(&format!(".postgresql/{name}")) else {
        return Ok(None);
    };
    match path.try_exists() {
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(None),
        exists => Ok(exists?.then_some(path)),
    }
}

/// Callers retry a connection for as long as the server is down, and each retry would repeat the warning.
fn warn_once(message: String) {
    const REMEMBERED: usize = 64;
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    if !warned.contains(&message) {
        tracing::warn!("{message}");
        if warned.len() < REMEMBERED {
            warned.insert(message);
        }
    }
}

fn read<T: PemObject>(parameter: &str, path: &Path) -> Result<Vec<T>, Fault> {
    let objects: Vec<_> = T::pem_file_iter(path)
        .and_then(Iterator::collect)
        .map_err(|error| unusable(parameter, path, error))?;
    if objects.is_empty() {
        return Err(unusable(
            parameter,
            path,
            "it contains no PEM section of that kind",
        ));
    }
    Ok(objects)
}

fn unusable(parameter: &str, path: &Path, error: impl Display) -> Fault {
    invalid(format!(
        "cannot use {} as {parameter}: {error}",
        path.display()
    ))
}

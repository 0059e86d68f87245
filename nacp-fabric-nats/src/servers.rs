use std::net::IpAddr;
use std::path::PathBuf;

use async_nats::{AuthError, ConnectOptions, ServerAddr};

use crate::error::NatsError;
use crate::login::{Login, Secret};
use crate::tls::TlsFiles;

/// The servers of one NATS cluster, and the credentials for them.
///
/// Each login method replaces the previous one, including one in a URL. A client certificate can be combined with any of
/// them. Files are read again for each connection attempt, so they can be renewed in place. A login goes beyond
/// loopback only over TLS, unless you call [`expose_auth`](Self::expose_auth).
///
/// ```
/// use nacp_fabric_nats::Servers;
///
/// let servers = Servers::new(["tls://nats-1:4222", "tls://nats-2:4222"])?;
/// let servers = servers.credentials_file("/etc/nacp/gateway.creds");
/// # Ok::<(), nacp_fabric_nats::NatsError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Servers {
    /// Without credentials, so that they can be logged.
    pub(crate) addresses: Vec<ServerAddr>,
    login: Login,
    tls: TlsFiles,
    exposes_auth: bool,
}

impl Servers {
    /// Parses addresses of the form `HOST:PORT`, `nats://…` or `tls://…`. A percent-encoded `USER:PASSWORD@` or `TOKEN@`
    /// before the host applies to all servers. One `tls://` makes TLS mandatory for all. The cluster's other servers are
    /// discovered automatically, unless that could expose the login.
    ///
    /// # Errors
    ///
    /// Fails if the list is empty, an address is invalid, or two addresses have different credentials.
    pub fn new<A: AsRef<str>>(addresses: impl IntoIterator<Item = A>) -> Result<Self, NatsError> {
        let mut servers = Self {
            addresses: Vec::new(),
            login: Login::Anonymous,
            tls: TlsFiles::default(),
            exposes_auth: false,
        };
        for (index, address) in addresses.into_iter().enumerate() {
            let added = servers.add(address.as_ref().trim());
            added.map_err(|error| NatsError::new(format!("server {}: {error}", index + 1)))?;
        }
        if servers.addresses.is_empty() {
            return Err(NatsError::new("the list of servers is empty"));
        }
        Ok(servers)
    }

    fn add(&mut self, text: &str) -> Result<(), NatsError> {
        let address: ServerAddr = text.parse().map_err(NatsError::new)?;
        if let Some(login) = Login::from_url(&address) {
            if self.login != Login::Anonymous && self.login != login {
                return Err(NatsError::new("all servers must use the same credentials"));
            }
            self.login = login;
        }
        let mut url = address.into_inner();
        let stripped = url.set_password(None).and_then(|()| url.set_username(""));
        stripped.map_err(|()| NatsError::new("the URL has no host"))?;
        if url.as_str().contains('@') {
            return Err(NatsError::new(
                "percent-encode `/`, `?` and `#` in the credentials",
            ));
        }
        self.addresses
            .push(ServerAddr::from_url(url).map_err(NatsError::new)?);
        Ok(())
    }

    /// Logs in with a `.creds` file, which holds a user JWT and its NKey seed.
    pub fn credentials_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.login = Login::Jwt(path.into());
        self
    }

    /// Logs in as `user`, with the password in a file. Trailing whitespace is ignored.
    pub fn password_file(mut self, user: impl Into<String>, path: impl Into<PathBuf>) -> Self {
        self.login = Login::Password(user.into(), Secret::File(path.into()));
        self
    }

    /// Logs in with the token in a file. Trailing whitespace is ignored.
    pub fn token_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.login = Login::Token(Secret::File(path.into()));
        self
    }

    /// Logs in with the NKey seed in a file.
    pub fn nkey_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.login = Login::Nkey(path.into());
        self
    }

    /// Requires TLS, and trusts the certificate authorities in this PEM file in addition to the system's.
    pub fn authorities(mut self, path: impl Into<PathBuf>) -> Self {
        self.tls.authorities = Some(path.into());
        self
    }

    /// Requires TLS, and presents this client certificate. Both files are in PEM format.
    pub fn identity(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.tls.identity = Some((certificate.into(), key.into()));
        self
    }

    /// Allows logging in without TLS to servers on other machines, including those that are discovered.
    pub const fn expose_auth(mut self) -> Self {
        self.exposes_auth = true;
        self
    }

    /// Reads the files, so that an unusable one fails now instead of in every connection attempt.
    pub(crate) fn options(&self) -> Result<ConnectOptions, NatsError> {
        let login = self.login.clone();
        login.respond(b"")?;
        let options = ConnectOptions::with_auth_callback(move |nonce| {
            std::future::ready(login.respond(&nonce).map_err(AuthError::new))
        });
        if let Some(config) = self.tls.config()? {
            return Ok(options.tls_client_config(config));
        }
        // A server's own demand for TLS does not count, since it arrives in plain text.
        let is_encrypted = self.addresses.iter().any(ServerAddr::tls_required);
        if is_encrypted || self.exposes_auth || self.login == Login::Anonymous {
            return Ok(options);
        }
        match self.addresses.iter().find(|it| !is_loopback(it.host())) {
            Some(address) => Err(NatsError::new(format!(
                "refusing to send the login to {} unencrypted: use tls://, or allow it with \
                 `expose_auth` (`expose-auth = true` under [nats])",
                address.host()
            ))),
            // A server on loopback may name others that are not.
            None => Ok(options.ignore_discovered_servers()),
        }
    }
}

fn is_loopback(host: &str) -> bool {
    let ip = host.parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

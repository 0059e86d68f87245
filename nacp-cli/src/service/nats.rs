//! The `[nats]` table.

use std::path::{Path, PathBuf};

use nacp::Builder;
pub(crate) use nacp_fabric_nats::Status;
use nacp_fabric_nats::{Nats, NatsError, Servers};
use serde::{Deserialize, Deserializer, de};
use tokio::sync::watch;

use super::values;
use crate::error::failure::Failure;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct NatsSection {
    #[serde(deserialize_with = "servers")]
    servers: Servers,
    #[serde(default = "default_network")]
    network: String,
    credentials_file: Option<PathBuf>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    token_file: Option<PathBuf>,
    nkey_file: Option<PathBuf>,
    ca: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    #[serde(default)]
    expose_auth: bool,
}

impl NatsSection {
    pub(super) fn check(&self, folder: &Path) -> Result<(), Failure> {
        Nats::check(&self.resolve(folder)?, &self.network).map_err(failure)
    }

    /// Starts connecting, and makes the connection the fabric of `builder`.
    pub(crate) async fn attach(
        &self,
        builder: Builder,
        folder: &Path,
    ) -> Result<(Builder, watch::Receiver<Status>), Failure> {
        let nats = Nats::connect(self.resolve(folder)?, &self.network)
            .await
            .map_err(failure)?;
        let status = nats.status();
        Ok((builder.fabric(nats), status))
    }

    fn resolve(&self, folder: &Path) -> Result<Servers, Failure> {
        let logins = [
            &self.password_file,
            &self.token_file,
            &self.nkey_file,
            &self.credentials_file,
        ];
        let logins = logins.map(|file| file.as_ref().map(|file| folder.join(file)));
        let servers = self.servers.clone();
        let mut servers = match (&self.user, logins) {
            (None, [None, None, None, None]) => servers,
            (Some(user), [Some(file), None, None, None]) => servers.password_file(user, file),
            (None, [None, Some(file), None, None]) => servers.token_file(file),
            (None, [None, None, Some(file), None]) => servers.nkey_file(file),
            (None, [None, None, None, Some(file)]) => servers.credentials_file(file),
            _ => {
                return Err(Failure::usage(
                    "[nats] takes one login: `user` with `password-file`, `token-file`, `nkey-file` or `credentials-file`",
                ));
            }
        };
        if self.expose_auth {
            servers = servers.expose_auth();
        }
        if let Some(ca) = &self.ca {
            servers = servers.authorities(folder.join(ca));
        }
        match (&self.cert, &self.key) {
            (None, None) => Ok(servers),
            (Some(cert), Some(key)) => Ok(servers.identity(folder.join(cert), folder.join(key))),
            _ => Err(Failure::usage("[nats] must set `cert` and `key` together")),
        }
    }
}

fn failure(error: NatsError) -> Failure {
    Failure::local("nats", error.to_string())
}

fn default_network() -> String {
    "nacp".to_owned()
}

fn servers<'de, D: Deserializer<'de>>(source: D) -> Result<Servers, D::Error> {
    Servers::new(values::strings(source)?).map_err(de::Error::custom)
}

use std::path::{Path, PathBuf};

use clap::Args;
use nacp::connection::Tls;
use nacp::proto::AppId;
use serde::Deserialize;

use crate::client::target::Place;
use crate::error::failure::Failure;

/// Who we are at `tls://` addresses, and whom we trust there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct TlsArgs {
    /// Folder from `nacp-cli keys`, with the CA and the certificate for --as
    #[arg(
        long,
        global = true,
        env = "NACP_KEYS",
        hide_env = true,
        value_name = "FOLDER",
        hide_short_help = true
    )]
    keys: Option<PathBuf>,

    /// CA certificates to trust [default: the system's]
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    ca: Option<PathBuf>,

    /// Certificate to present over TLS
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        requires = "key",
        hide_short_help = true
    )]
    cert: Option<PathBuf>,

    /// Private key for --cert
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        requires = "cert",
        hide_short_help = true
    )]
    key: Option<PathBuf>,
}

/// So many apps are named to who has named none that has a certificate.
const SHOWN: usize = 8;

impl TlsArgs {
    pub(crate) const NAMES: &[&str] = &["keys", "ca", "cert", "key"];

    /// What is not said here is as there, in files of this folder.
    pub(crate) fn or(self, other: Self, folder: &Path) -> Self {
        let there = |path: Option<PathBuf>| path.map(|path| folder.join(path));
        Self {
            keys: self.keys.or_else(|| there(other.keys)),
            ca: self.ca.or_else(|| there(other.ca)),
            cert: self.cert.or_else(|| there(other.cert)),
            key: self.key.or_else(|| there(other.key)),
        }
    }

    /// Whether apps are known by certificates of an authority that was named.
    pub(crate) const fn knows_apps(&self) -> bool {
        self.keys.is_some() || self.ca.is_some()
    }

    /// Whether an app has what it takes to come to one of these places, or to listen there.
    ///
    /// # Errors
    ///
    /// If the folder of `nacp-cli keys` has no certificate for it.
    pub(crate) fn check<'a>(
        &self,
        own: &AppId,
        mut places: impl Iterator<Item = &'a Place>,
    ) -> Result<(), Failure> {
        let folder = self.keys.as_ref().filter(|_| self.cert.is_none());
        let Some(folder) = folder.filter(|_| places.any(Place::is_encrypted)) else {
            return Ok(());
        };
        let file = format!("{}.pem", Tls::file_of(own));
        if folder.join(&file).exists() {
            return Ok(());
        }
        let message = format!(
            "{own} has no certificate: there is no {file} in {}",
            folder.display()
        );
        let others = Tls::apps_in(folder).unwrap_or_default();
        let shown = others.iter().take(SHOWN).map(ToString::to_string);
        let more = (others.len() > SHOWN).then(|| "…".to_owned());
        let others = shown.chain(more).collect::<Vec<_>>().join(", ");
        Err(Failure::usage(message).hint(if others.is_empty() {
            "create one with `nacp-cli keys NAME`".to_owned()
        } else {
            format!("choose an identity with --as; available: {others}")
        }))
    }

    /// As [`check`](Self::check), for an app that is to listen there.
    ///
    /// # Errors
    ///
    /// Also if no certificate is named.
    pub(crate) fn check_to_listen(&self, own: &AppId, places: &[Place]) -> Result<(), Failure> {
        let has_none = self.keys.is_none() && self.cert.is_none();
        if has_none && places.iter().any(Place::is_encrypted) {
            return Err(Failure::usage("listening with TLS requires a certificate")
                .hint("create one with `nacp-cli keys`, then pass --keys FOLDER --as NAME"));
        }
        self.check(own, places.iter())
    }

    pub(crate) const fn is_incomplete(&self) -> bool {
        self.cert.is_some() != self.key.is_some()
    }

    /// Returns whether the CA and the certificate both come from `keys`, and so should belong together.
    pub(crate) const fn is_one_folder(&self) -> bool {
        self.keys.is_some() && self.ca.is_none() && self.cert.is_none()
    }

    pub(crate) fn to_tls(&self, own: &AppId) -> Tls {
        let mut tls = match &self.keys {
            Some(folder) => Tls::from_folder(folder, own),
            None => Tls::new(),
        };
        if let Some(ca) = &self.ca {
            tls = tls.authorities(ca);
        }
        if let Some((cert, key)) = self.cert.as_ref().zip(self.key.as_ref()) {
            tls = tls.identity(cert, key);
        }
        tls
    }
}

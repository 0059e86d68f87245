//! libpq's parameters, from the URL or else from the environment.

mod url;

use std::ffi::OsString;
use std::path::PathBuf;
use std::str::FromStr;

use self::url::Values;
use super::error::{Fault, invalid};

/// Each parameter and its variable, if it has one.
const PARAMETERS: &[(&str, &str)] = &[
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("service", "PGSERVICE"),
    ("options", "PGOPTIONS"),
    ("application_name", "PGAPPNAME"),
    ("fallback_application_name", ""),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("keepalives", ""),
    ("keepalives_idle", ""),
    ("keepalives_interval", ""),
    ("keepalives_count", ""),
    ("tcp_user_timeout", ""),
    ("min_protocol_version", "PGMINPROTOCOLVERSION"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("gssencmode", "PGGSSENCMODE"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslpassword", ""),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslsni", "PGSSLSNI"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    // These cannot matter: the store exchanges bytes, supported servers never compress, protocol 3.0 is below any maximum, and a
    // server that asks for GSSAPI is an error.
    ("client_encoding", ""),
    ("sslcompression", ""),
    ("max_protocol_version", ""),
    ("krbsrvname", ""),
    ("gsslib", ""),
    ("gssdelegation", ""),
    // Not libpq's: tokio-postgres's name for `keepalives_count`, and the store's own.
    ("keepalives_retries", ""),
    ("lease_ms", ""),
];

/// No error repeats a value, which may be a misplaced part of the password.
pub(super) struct Parameters {
    url: Values,
    /// Each value with the name of its variable.
    environment: Vec<(&'static str, &'static str, Vec<u8>)>,
    home: Option<PathBuf>,
}

impl Parameters {
    pub(super) fn parse(
        url: &str,
        environment: impl Fn(&str) -> Option<OsString>,
    ) -> Result<Self, Fault> {
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let url = url::parse(url, |name| {
            PARAMETERS
                .iter()
                .map(|known| known.0)
                .find(|known| *known == name)
        })?;
        let mut environment: Vec<_> = PARAMETERS
            .iter()
            .copied()
            .filter(|(name, key)| !key.is_empty() && !url.contains_key(name))
            .filter_map(|(name, key)| Some((name, key, variable(key)?.into_encoded_bytes())))
            .collect();
        if variable("PGREQUIRESSL").is_some_and(|value| value.as_encoded_bytes().starts_with(b"1"))
            && !url.contains_key("sslmode")
        {
            environment.push(("sslmode", "PGREQUIRESSL", b"require".to_vec()));
        }
        Ok(Self {
            url,
            environment,
            home: variable("HOME")
                .map(PathBuf::from)
                .or_else(std::env::home_dir),
        })
    }

    fn variable(&self, name: &str) -> Option<&(&'static str, &'static str, Vec<u8>)> {
        self.environment.iter().find(|entry| entry.0 == name)
    }

    /// An empty value in the URL selects the default, even if the variable is set.
    pub(super) fn bytes(&self, name: &str) -> Option<&[u8]> {
        let value = self.url.get(name).or_else(|| Some(&self.variable(name)?.2));
        value.map(Vec::as_slice).filter(|value| !value.is_empty())
    }

    pub(super) fn text(&self, name: &str) -> Result<Option<&str>, Fault> {
        let text = self.bytes(name).map(str::from_utf8).transpose();
        text.map_err(|_| self.error(name, "must be UTF-8"))
    }

    pub(super) fn path(&self, name: &str) -> Result<Option<PathBuf>, Fault> {
        Ok(self.text(name)?.map(PathBuf::from))
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Fault> {
        let number = self.text(name)?.map(|text| text.trim().parse()).transpose();
        number.map_err(|_| self.error(name, "must be an integer in its range"))
    }

    /// Returns the element of `choices` that the value spells. An empty value is an error.
    pub(super) fn choice(
        &self,
        name: &str,
        choices: &[&'static str],
    ) -> Result<Option<&'static str>, Fault> {
        let Some(value) = self.text(name)?.or_else(|| self.url.get(name).map(|_| "")) else {
            return Ok(None);
        };
        match choices.iter().find(|choice| **choice == value) {
            Some(choice) => Ok(Some(choice)),
            None => Err(self.error(name, &format!("must be {}", choices.join(" or ")))),
        }
    }

    /// Fails if the parameter is set.
    pub(super) fn refuse(&self, name: &str, advice: &str) -> Result<(), Fault> {
        match self.bytes(name) {
            Some(_) => Err(self.error(name, &format!("is not supported: {advice}"))),
            None => Ok(()),
        }
    }

    /// Returns an error that names the parameter, and its variable if the value came from there.
    pub(super) fn error(&self, name: &str, problem: &str) -> Fault {
        invalid(match self.variable(name) {
            Some((_, variable, _)) => format!("{name} (from {variable}) {problem}"),
            None => format!("{name} {problem}"),
        })
    }

    pub(super) fn in_home(&self, path: &str) -> Option<PathBuf> {
        self.home.as_ref().map(|home| home.join(path))
    }
}

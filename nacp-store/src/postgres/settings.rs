//! Parses the URL. tokio-postgres handles every parameter except those for TLS and the lease.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, TargetSessionAttrs};

use super::error::{Fault, describe, invalid};
use super::tls::Tls;

const OWN_PARAMETERS: [&str; 5] = ["sslmode", "sslrootcert", "sslcert", "sslkey", "lease_ms"];
const LEASE: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Settings {
    pub(super) config: Config,
    pub(super) tls: Tls,
    pub(super) lease: Duration,
}

impl Settings {
    pub(super) fn parse(
        url: &str,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, Fault> {
        let (mut config, own) = split(url)?;
        let setting = |name: &str| {
            let value = own.get(name).cloned();
            value
                .or_else(|| environment(&format!("PG{}", name.to_uppercase())))
                .filter(|value| !value.is_empty())
        };
        if config.get_hosts().is_empty() {
            return Err(invalid("the URL must name a host"));
        }
        if let (None, Some(user)) = (config.get_user(), setting("user")) {
            config.user(user);
        }
        if let (None, Some(password)) = (config.get_password(), setting("password")) {
            config.password(password);
        }
        if config.get_application_name().is_none() {
            config.application_name("nacp");
        }
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(CONNECT_TIMEOUT);
        }
        let tls = Tls::new(setting)?;
        config
            .ssl_mode(tls.mode)
            .target_session_attrs(TargetSessionAttrs::ReadWrite);
        let lease = match own.get("lease_ms").map(|value| value.parse()) {
            None => LEASE,
            Some(Ok(millis @ 500..=3_600_000)) => Duration::from_millis(millis),
            Some(_) => return Err(invalid("lease_ms must be between 500 and 3600000")),
        };
        Ok(Self { config, tls, lease })
    }

    /// Returns the time for dialling one host and completing the handshake. tokio-postgres limits only the dialling.
    pub(super) fn connect_timeout(&self) -> Duration {
        let dialling = self.config.get_connect_timeout();
        dialling.unwrap_or(&CONNECT_TIMEOUT).saturating_mul(2)
    }

    /// Returns each host's name, and a configuration for that host alone.
    pub(super) fn hosts(&self) -> Vec<(String, Config)> {
        let (all, mut hosts) = (&self.config, Vec::new());
        for (index, host) in all.get_hosts().iter().enumerate() {
            let ports = all.get_ports();
            let port = *ports.get(index).or_else(|| ports.first()).unwrap_or(&5432);
            let mut one = Config::new();
            one.port(port)
                .ssl_mode(all.get_ssl_mode())
                .ssl_negotiation(all.get_ssl_negotiation())
                .channel_binding(all.get_channel_binding())
                .target_session_attrs(all.get_target_session_attrs())
                .keepalives(all.get_keepalives())
                .keepalives_idle(all.get_keepalives_idle());
            all.get_hostaddrs().get(index).map(|it| one.hostaddr(*it));
            all.get_user().map(|it| one.user(it));
            all.get_password().map(|it| one.password(it));
            all.get_dbname().map(|it| one.dbname(it));
            all.get_options().map(|it| one.options(it));
            all.get_application_name()
                .map(|it| one.application_name(it));
            all.get_connect_timeout().map(|it| one.connect_timeout(*it));
            all.get_tcp_user_timeout()
                .map(|it| one.tcp_user_timeout(*it));
            all.get_keepalives_interval()
                .map(|it| one.keepalives_interval(it));
            all.get_keepalives_retries()
                .map(|it| one.keepalives_retries(it));
            let name = match host {
                Host::Tcp(name) => name.clone(),
                #[cfg(unix)]
                Host::Unix(path) => path.display().to_string(),
            };
            one.host(&name);
            hosts.push((format!("{name}:{port}"), one));
        }
        hosts
    }

    pub(super) fn response_timeout(&self) -> Duration {
        4 * self.lease
    }
}

fn split(url: &str) -> Result<(Config, HashMap<&str, String>), Fault> {
    let Some(("postgres" | "postgresql", rest)) = url.split_once("://") else {
        return Err(invalid("the URL must start with postgres://"));
    };
    // Part of the password would be taken for a host name, which is resolved and logged.
    if rest
        .rsplit_once('@')
        .is_some_and(|(credentials, _)| credentials.contains(['@', '/', '?']))
    {
        return Err(invalid(
            "the URL is ambiguous: in credentials and parameters, write @ as %40, / as %2F and ? as %3F",
        ));
    }
    let (base, query) = url.split_once('?').unwrap_or((url, ""));
    // It would become part of a database or user name, which errors show.
    let location = base.rsplit('@').next();
    let mut parts = query
        .split('&')
        .filter(|part| !part.starts_with("password="))
        .chain(location);
    if parts.any(|part| part.to_ascii_lowercase().contains("password=")) {
        return Err(invalid(
            "the URL is invalid: write its password as ?password=… or &password=…",
        ));
    }
    let (mut own, mut others) = (HashMap::new(), Vec::new());
    for parameter in query.split('&') {
        match parameter.split_once('=') {
            Some((name, value)) if OWN_PARAMETERS.contains(&name) => {
                own.insert(
                    name,
                    percent_decode_str(value).decode_utf8_lossy().into_owned(),
                );
            }
            _ => others.push(parameter),
        }
    }
    match format!("{base}?{}", others.join("&")).parse() {
        Ok(config) => Ok((config, own)),
        // The offending parameter may be the rest of the password.
        Err(_) if query.contains("password=") => Err(invalid(
            "the URL is invalid: check its parameters, and write & in a password as %26",
        )),
        Err(error) => Err(invalid(describe(&error))),
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, host) in self.config.get_hosts().iter().enumerate() {
            f.write_str(if index == 0 { "postgres://" } else { "," })?;
            match host {
                Host::Tcp(name) if name.contains(':') => write!(f, "[{name}]")?,
                Host::Tcp(name) => f.write_str(name)?,
                #[cfg(unix)]
                Host::Unix(path) => f.write_str(&path.to_string_lossy().replace('/', "%2F"))?,
            }
            if let Some(port) = self.config.get_ports().get(index) {
                write!(f, ":{port}")?;
            }
        }
        write!(f, "/{}", self.config.get_dbname().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use tokio_postgres::config::SslMode;

    use super::*;

    #[test]
    fn the_url_overrides_the_environment() {
        let variables = HashMap::from([
            ("PGUSER", "u"),
            ("PGPASSWORD", "p"),
            ("PGSSLMODE", "require"),
        ]);
        for (url, user, password, mode) in [
            ("postgres://a,[::1]:7/db", "u", "p", SslMode::Require),
            (
                "postgresql://v:%40@a,[::1]:7/db?sslmode=disable",
                "v",
                "@",
                SslMode::Disable,
            ),
        ] {
            let settings =
                Settings::parse(url, |name| variables.get(name).map(ToString::to_string)).unwrap();
            assert_eq!(settings.config.get_user(), Some(user));
            assert_eq!(settings.config.get_password(), Some(password.as_bytes()));
            assert_eq!(settings.config.get_ssl_mode(), mode);
            assert_eq!(settings.to_string(), "postgres://a:5432,[::1]:7/db");
        }
    }

    #[test]
    fn an_invalid_url_is_explained_without_its_password() {
        for (url, expected) in [
            ("mysql://u:secret@h", "must start with"),
            ("postgres://u:secret@/db", "must name a host"),
            ("postgres://u:a@secret@h", "%40"),
            ("postgres://h?password=a@secret", "%40"),
            ("postgres://h?password=a&secret=b", "%26"),
            ("postgres://u:secret/db", "`port`"),
            ("postgres://u:secret@h?sslmod=require", "`sslmod`"),
            ("postgres://u:secret@h?sslmode=yes", "sslmode must be"),
            (
                "postgres://u:secret@h?sslmode=require&sslrootcert=system",
                "verify-full",
            ),
            ("postgres://u:secret@h?sslcert=a.pem", "sslkey"),
            ("postgres://u:secret@h?lease_ms=0", "lease_ms"),
        ] {
            let error = Settings::parse(url, |_| None).err().unwrap().to_string();
            assert!(
                error.contains(expected) && !error.contains("secret"),
                "{url}: {error}"
            );
        }
    }
}

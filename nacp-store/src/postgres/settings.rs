//! Gives a URL and the environment the meaning that they have in libpq, or refuses them.

use std::ffi::OsString;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, TargetSessionAttrs};

use super::conninfo::Parameters;
use super::error::{Fault, invalid};
use super::host::Host;
use super::ranking::Ranking;
use super::tls::Tls;

const LEASE: Duration = Duration::from_secs(5);

/// Without `connect_timeout`, dialling may take this long, and the handshake as long again.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Settings {
    /// What all hosts share.
    pub(super) config: Config,
    pub(super) hosts: Vec<Host>,
    pub(super) shuffles_hosts: bool,
    /// By index in `hosts`.
    pub(super) host_ranking: Ranking<usize>,
    pub(super) address_ranking: Ranking<Option<IpAddr>>,
    /// The time for dialling one address and completing the handshake.
    pub(super) connect_timeout: Duration,
    /// The password file, unless a password is set.
    pub(super) passfile: Option<PathBuf>,
    pub(super) tls: Tls,
    pub(super) lease: Duration,
}

impl Settings {
    pub(super) fn parse(
        url: &str,
        environment: impl Fn(&str) -> Option<OsString>,
    ) -> Result<Self, Fault> {
        let parameters = Parameters::parse(url, environment)?;
        parameters.refuse("service", "put its settings in the URL")?;
        let hosts = Host::list(&parameters)?;
        refuse_unsupported(&parameters, &hosts)?;
        let mut config = Config::new();
        set_session(&mut config, &parameters)?;
        set_tcp(&mut config, &parameters)?;
        // The minimum is libpq's. Its 0 means no limit, which would let one frozen host stop a failover.
        let limit = positive(&parameters, "connect_timeout")?;
        let limit = limit.map(|seconds| Duration::from_secs(seconds.max(2).into()));
        config.connect_timeout(limit.unwrap_or(DIAL_TIMEOUT));
        let passfile = parameters
            .path("passfile")?
            .or_else(|| parameters.in_home(".pgpass"));
        let order = parameters.choice("load_balance_hosts", &["disable", "random"])?;
        Ok(Self {
            shuffles_hosts: order == Some("random"),
            host_ranking: Ranking::new(),
            address_ranking: Ranking::new(),
            connect_timeout: limit.unwrap_or(2 * DIAL_TIMEOUT),
            passfile: passfile.filter(|_| config.get_password().is_none()),
            tls: Tls::new(&parameters, &hosts)?,
            lease: match parameters.number("lease_ms") {
                Ok(None) => LEASE,
                Ok(Some(millis @ 500..=3_600_000)) => Duration::from_millis(millis),
                _ => return Err(invalid("lease_ms must be between 500 and 3600000")),
            },
            config,
            hosts,
        })
    }

    pub(super) fn response_timeout(&self) -> Duration {
        4 * self.lease
    }
}

/// Refuses demands on the server that the driver cannot enforce.
fn refuse_unsupported(parameters: &Parameters, hosts: &[Host]) -> Result<(), Fault> {
    parameters.refuse(
        "require_auth",
        "use channel_binding=require, which allows only SCRAM",
    )?;
    parameters.choice("min_protocol_version", &["3.0"])?;
    parameters.choice("target_session_attrs", &["any", "read-write", "primary"])?;
    if hosts.iter().any(Host::is_socket) {
        parameters.refuse(
            "requirepeer",
            "use a socket folder that only the server can write to",
        )?;
    }
    parameters
        .choice("gssencmode", &["disable", "prefer"])
        .map(drop)
}

fn set_session(config: &mut Config, parameters: &Parameters) -> Result<(), Fault> {
    if let Some(user) = parameters.text("user")? {
        config.user(user);
    }
    if let Some(password) = parameters.bytes("password") {
        config.password(password);
    }
    if let Some(database) = parameters.text("dbname")? {
        config.dbname(database);
    }
    if let Some(options) = parameters.text("options")? {
        config.options(options);
    }
    let fallback = parameters.text("fallback_application_name")?;
    let application = parameters.text("application_name")?.or(fallback);
    let binding = match parameters.choice("channel_binding", &["disable", "prefer", "require"])? {
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        _ => ChannelBinding::Prefer,
    };
    config
        .application_name(application.unwrap_or("nacp"))
        .channel_binding(binding)
        .target_session_attrs(TargetSessionAttrs::ReadWrite);
    Ok(())
}

fn set_tcp(config: &mut Config, parameters: &Parameters) -> Result<(), Fault> {
    config.keepalives(parameters.number::<i64>("keepalives")? != Some(0));
    if let Some(seconds) = positive(parameters, "keepalives_idle")? {
        config.keepalives_idle(Duration::from_secs(seconds.into()));
    }
    if let Some(seconds) = positive(parameters, "keepalives_interval")? {
        config.keepalives_interval(Duration::from_secs(seconds.into()));
    }
    let retries = positive(parameters, "keepalives_retries")?;
    if let Some(count) = positive(parameters, "keepalives_count")?.or(retries) {
        config.keepalives_retries(count);
    }
    if let Some(millis) = positive(parameters, "tcp_user_timeout")? {
        config.tcp_user_timeout(Duration::from_millis(millis.into()));
    }
    Ok(())
}

/// Zero and negative numbers select the default.
fn positive(parameters: &Parameters, name: &str) -> Result<Option<u32>, Fault> {
    let number = parameters.number::<i64>(name)?.filter(|number| *number > 0);
    Ok(number.map(|number| number.try_into().unwrap_or(u32::MAX)))
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, host) in self.hosts.iter().enumerate() {
            f.write_str(if index == 0 { "postgres://" } else { "," })?;
            f.write_str(&host.to_string().replace('/', "%2F"))?;
        }
        write!(f, "/{}", self.config.get_dbname().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use tokio_postgres::config::SslMode;

    use super::*;

    /// `variables` is a list such as `A=1 B=2`.
    fn parse(url: &str, variables: &str) -> Result<Settings, Fault> {
        Settings::parse(url, |name| {
            let mut pairs = variables.split(' ').chain(["HOME=/nonexistent"]);
            pairs.find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.into()))
        })
    }

    #[test]
    fn the_url_overrides_the_environment() {
        let variables = "PGUSER=u PGPASSWORD=p PGSSLMODE=require";
        for (url, user, password, mode) in [
            ("postgres://a/db", "u", &b"p"[..], SslMode::Require),
            ("postgres://:@a/db?sslmode=", "u", b"p", SslMode::Require),
            (
                "postgresql://v:%40%ff@a?sslmode=disable",
                "v",
                b"@\xff",
                SslMode::Disable,
            ),
            (
                "postgres://v:w@a/db?user=me@corp&password=1+1%",
                "me@corp",
                b"1+1%",
                SslMode::Require,
            ),
        ] {
            let settings = parse(url, variables).unwrap();
            assert_eq!(settings.config.get_user(), Some(user), "{url}");
            assert_eq!(settings.config.get_password(), Some(password), "{url}");
            assert_eq!(settings.tls.mode, mode, "{url}");
        }
    }

    #[test]
    fn hosts_and_ports_pair_up_as_in_libpq() {
        for (url, variables, expected) in [
            ("a,[::1]:7/db", "", "a:5432,[::1]:7/db"),
            ("a:1,b,c:3/db", "PGPORT=9", "a:1,b:5432,c:3/db"),
            ("a,b/db", "PGPORT=9", "a:5432,b:5432/db"),
            ("a/db", "PGPORT=9 PGHOST=z PGDATABASE=z", "a:9/db"),
            ("a/db?port=", "PGPORT=9", "a:5432/db"),
            (
                "",
                "PGHOST=a,/run PGPORT=1,2 PGDATABASE=db",
                "a:1,%2Frun:2/db",
            ),
            (":7/db", "PGHOST=a", "a:7/db"),
            ("a:1/db?host=b", "", "b:1/db"),
            ("a:1/db?port=2&dbname=other", "", "a:2/other"),
            ("u:p@/db?host=a&port=7", "", "a:7/db"),
            ("/db?host=a&host=b", "", "b:5432/db"),
            ("/db?host=a,b&port=7", "", "a:7,b:7/db"),
            ("a:1,b:2/db?port=7", "", "a:7,b:7/db"),
            ("/db?hostaddr=::1", "", "[::1]:5432/db"),
        ] {
            let settings = parse(&format!("postgres://{url}"), variables).unwrap();
            assert_eq!(
                settings.to_string(),
                format!("postgres://{expected}"),
                "{url}"
            );
        }
    }

    #[test]
    fn older_spellings_require_tls_and_never_weaken_verification() {
        for (query, variables, mode) in [
            ("ssl=true", "", SslMode::Require),
            ("requiressl=1", "", SslMode::Require),
            ("", "PGREQUIRESSL=1", SslMode::Require),
            ("", "PGREQUIRESSL=1 PGSSLMODE=disable", SslMode::Disable),
            ("ssl=true&sslmode=disable", "", SslMode::Disable),
        ] {
            let settings = parse(&format!("postgres://h?{query}"), variables).unwrap();
            assert_eq!(settings.tls.mode, mode, "{query} {variables}");
        }
        let error = parse("postgres://h?sslmode=verify-ca&ssl=true", "")
            .err()
            .unwrap();
        assert!(
            error.to_string().starts_with("sslmode=verify-ca needs"),
            "{error}"
        );
    }

    #[test]
    fn times_have_the_units_of_libpq() {
        let url = "postgres://h?keepalives_idle=7&keepalives_count=3&tcp_user_timeout=9";
        let config = parse(url, "").unwrap().config;
        assert_eq!(config.get_keepalives_idle(), Duration::from_secs(7));
        assert_eq!(config.get_keepalives_retries(), Some(3));
        assert_eq!(
            config.get_tcp_user_timeout(),
            Some(&Duration::from_millis(9))
        );
        for (value, seconds) in [("", 6), ("0", 6), ("1", 2), ("10", 10)] {
            let settings = parse("postgres://h", &format!("PGCONNECT_TIMEOUT={value}")).unwrap();
            assert_eq!(settings.connect_timeout, Duration::from_secs(seconds));
        }
    }

    #[test]
    fn a_demand_that_cannot_be_met_is_refused_by_name_in_the_url_and_in_the_environment() {
        for (name, variable, value) in [
            ("service", "PGSERVICE", "jobs"),
            ("require_auth", "PGREQUIREAUTH", "scram-sha-256"),
            // It applies only to Unix sockets.
            #[cfg(unix)]
            ("requirepeer", "PGREQUIREPEER", "postgres"),
            ("gssencmode", "PGGSSENCMODE", "require"),
            ("sslcertmode", "PGSSLCERTMODE", "require"),
            ("sslcrldir", "PGSSLCRLDIR", "lists"),
            ("sslcrl", "PGSSLCRL", "without-roots.crl"),
            ("sslnegotiation", "PGSSLNEGOTIATION", "direct"),
            (
                "ssl_max_protocol_version",
                "PGSSLMAXPROTOCOLVERSION",
                "TLSv1.1",
            ),
            ("channel_binding", "PGCHANNELBINDING", "yes"),
            ("min_protocol_version", "PGMINPROTOCOLVERSION", "3.2"),
            ("target_session_attrs", "PGTARGETSESSIONATTRS", "standby"),
        ] {
            let url = "postgres://h,%2Frun/db";
            let error = parse(&format!("{url}?password=p&{name}={value}"), "")
                .err()
                .unwrap();
            assert!(
                error.to_string().starts_with(&format!("{name} ")),
                "{error}"
            );
            let error = parse(url, &format!("{variable}={value}")).err().unwrap();
            assert!(
                error
                    .to_string()
                    .starts_with(&format!("{name} (from {variable}) ")),
                "{error}"
            );
        }
    }

    #[test]
    fn an_invalid_url_is_explained_without_its_password() {
        for (url, expected) in [
            ("mysql://u:secret@h", "must start with"),
            ("postgres://u:secret@/db", "must name a host"),
            ("postgres://u:secret@h,/db", "must name a host"),
            ("postgres://u:a@secret@h", "%40"),
            ("postgres://u:1/secret@h", "%2F"),
            ("postgres://u:1/a?secret=b@h", "%3F"),
            ("postgres://h?password=a@secret", "%40"),
            ("postgres://h?password=a&secret=b", "%26"),
            ("postgres://h?password=secret%00", "%00"),
            (
                "postgres://h?sslpassword=secret",
                "sslpassword is not supported",
            ),
            ("postgres://u:secret/db", "port must be"),
            ("postgres://u:secret@a,b,c?port=1,2", "port must have"),
            ("postgres://u:secret@a,b?hostaddr=::1", "hostaddr must have"),
            ("postgres://u:secret@[::1", "IPv6"),
            ("postgres://u:secret@h?sslmod=require", "`sslmod`"),
            ("postgres://u:secret@h?ssl=1", "`ssl`"),
            ("postgres://u:secret@h?sslmode=yes", "sslmode must be"),
            (
                "postgres://u:secret@h?channel_binding=",
                "channel_binding must be",
            ),
            (
                "postgres://u:secret@h?sslmode=require&sslrootcert=system",
                "verify-full",
            ),
            ("postgres://u:secret@h?sslcert=a.pem", "sslkey"),
            ("postgres://u:secret@h?lease_ms=0", "lease_ms"),
        ] {
            let error = parse(url, "").err().unwrap().to_string();
            assert!(
                error.contains(expected) && !error.contains("secret"),
                "{url}: {error}"
            );
        }
    }
}

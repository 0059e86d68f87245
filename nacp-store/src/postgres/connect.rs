//! Finds the server that accepts writes, among the hosts of the URL.

use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;

use tokio::net::lookup_host;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::error::ConnectStoreErrorKind::{Refused, Unavailable};
use super::error::Fault;
use super::host::Host;
use super::passfile::{self, Lookup};
use super::ranking::Ranking;
use super::settings::Settings;
use super::task::Task;
use super::timeout::timeout;

/// A connection to a server that accepted writes when it was opened.
pub(super) struct Connection {
    pub(super) client: Client,
    pub(super) task: Task,
}

/// Tries the hosts in order, starting with the last good one, and skips those that are read-only.
/// Each address has its own timeout and its own error.
pub(super) async fn connect(settings: &Settings) -> Result<Connection, Fault> {
    let tls = settings.tls.connector().await?;
    let mut failures = Vec::new();
    let hosts = (0..settings.hosts.len()).collect();
    for index in order(settings, &settings.host_ranking, hosts) {
        let trial = settings.host_ranking.begin(index);
        let result = connect_to_host(settings, &settings.hosts[index], &tls).await;
        trial.finish(result.is_ok());
        match result {
            Ok(connection) => return Ok(connection),
            Err(more) => failures.extend(more),
        }
    }
    Err(Fault::of_hosts(failures))
}

async fn connect_to_host(
    settings: &Settings,
    host: &Host,
    tls: &MakeRustlsConnect,
) -> Result<Connection, Vec<(String, Fault)>> {
    let resolved = resolve(settings, host).await;
    let addresses = resolved.map_err(|fault| vec![(host.to_string(), fault)])?;
    let addresses = order(settings, &settings.address_ranking, addresses);
    let mut failures = Vec::new();
    for address in &addresses {
        let name = match address {
            Some(address) if addresses.len() > 1 => format!("{host} at {address}"),
            _ => host.to_string(),
        };
        let trial = settings.address_ranking.begin(*address);
        let result = log_in(settings, host, *address, tls).await;
        trial.finish(result.is_ok());
        match result {
            Ok(connection) => return Ok(connection),
            Err(fault) => failures.push((name, fault)),
        }
    }
    Err(failures)
}

fn order<T: Copy + Eq>(settings: &Settings, ranking: &Ranking<T>, mut items: Vec<T>) -> Vec<T> {
    if settings.shuffles_hosts {
        items.sort_by_cached_key(|_| RandomState::new().hash_one(()));
    }
    ranking.sort(&mut items);
    items
}

/// Returns at least one address. A Unix socket has `None`.
async fn resolve(settings: &Settings, host: &Host) -> Result<Vec<Option<IpAddr>>, Fault> {
    if host.is_socket() || host.address.is_some() {
        return Ok(vec![host.address]);
    }
    let lookup = lookup_host((host.name.as_str(), host.port));
    let cause = match timeout(settings.connect_timeout, lookup).await {
        Ok(Ok(found)) => {
            let addresses: Vec<_> = found.map(|address| Some(address.ip())).collect();
            if !addresses.is_empty() {
                return Ok(addresses);
            }
            "it has no address".to_owned()
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the lookup timed out".to_owned(),
    };
    Err(Fault::Hosts(
        Unavailable,
        format!("cannot resolve the host: {cause}"),
    ))
}

/// Connects with the password for this host, and explains where a wrong or missing one was looked for.
async fn log_in(
    settings: &Settings,
    host: &Host,
    address: Option<IpAddr>,
    tls: &MakeRustlsConnect,
) -> Result<Connection, Fault> {
    let mut config = settings.config.clone();
    config.host(&host.name).port(host.port);
    if let Some(address) = address {
        config
            .hostaddr(address)
            .ssl_mode(settings.tls.mode)
            .ssl_negotiation(settings.tls.negotiation);
    } else {
        config.ssl_mode(SslMode::Disable);
    }
    let Some(path) = &settings.passfile else {
        return guard_password(settings, config, tls).await;
    };
    let Lookup {
        password,
        explanation,
    } = passfile::look_up(path, host, &config).await;
    if let Some(password) = password {
        config.password(password);
    }
    guard_password(settings, config, tls).await.map_err(|fault| {
        let cause = fault.to_string();
        // tokio-postgres has no other sign of this error.
        if cause.ends_with("password missing") {
            let advice =
                "the server needs a password: set it in the URL, PGPASSWORD or the password file";
            Fault::Hosts(Refused, format!("{advice} ({explanation})"))
        } else if has_state(&fault, &SqlState::INVALID_PASSWORD) {
            Fault::Hosts(Refused, format!("{cause} ({explanation})"))
        } else {
            fault
        }
    })
}

/// Sends a password to another machine only over TLS, unless `sslmode` is set.
async fn guard_password(
    settings: &Settings,
    mut config: Config,
    tls: &MakeRustlsConnect,
) -> Result<Connection, Fault> {
    const ADVICE: &str = "a password goes beyond loopback only over TLS: enable it at the server, or set sslmode=disable";
    let is_guarded = |address: &IpAddr| settings.tls.guards_password(*address);
    if config.get_password().is_none() || !config.get_hostaddrs().iter().any(is_guarded) {
        return negotiate(settings, config, tls).await;
    }
    let attempted = attempt(settings, config.ssl_mode(SslMode::Require), tls).await;
    attempted.map_err(|fault| {
        let cause = fault.to_string();
        // tokio-postgres has no other sign of a server without TLS.
        match cause.ends_with("server does not support TLS") || is_rejection(&fault) {
            true => Fault::Hosts(Refused, format!("{cause} ({ADVICE})")),
            false => fault,
        }
    })
}

/// Where TLS is optional, tries again without it if `pg_hba.conf` rejects the connection, as libpq does.
async fn negotiate(
    settings: &Settings,
    mut config: Config,
    tls: &MakeRustlsConnect,
) -> Result<Connection, Fault> {
    match attempt(settings, &config, tls).await {
        Err(first) if config.get_ssl_mode() == SslMode::Prefer && is_rejection(&first) => {
            let second = attempt(settings, config.ssl_mode(SslMode::Disable), tls).await;
            second.map_err(|second| if is_rejection(&second) { first } else { second })
        }
        result => result,
    }
}

fn is_rejection(fault: &Fault) -> bool {
    has_state(fault, &SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
}

fn has_state(fault: &Fault, state: &SqlState) -> bool {
    matches!(fault, Fault::Driver(error) if error.code() == Some(state))
}

async fn attempt(
    settings: &Settings,
    config: &Config,
    tls: &MakeRustlsConnect,
) -> Result<Connection, Fault> {
    let limit = settings.connect_timeout;
    let (client, connection) = timeout(limit, config.connect(tls.clone())).await??;
    let major = connection
        .parameter("server_version")
        .and_then(|version| version.split('.').next()?.parse::<u32>().ok());
    if major.is_some_and(|major| major < 14) {
        return Err(Fault::OldServer);
    }
    Ok(Connection {
        task: Task::spawn(connection),
        client,
    })
}

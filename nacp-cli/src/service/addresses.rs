//! Finds addresses that cannot be bound, without binding them: a running instance may hold them.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::Path;

use nacp::net::SocketUrl;
use nacp::transport::Address;
use tokio::net::lookup_host;

use crate::client::target::Place;
use crate::error::failure::Failure;

pub(super) async fn check(listen: &[Place], metrics: Option<&Address>) -> Result<(), Failure> {
    let mut used = HashSet::new();
    let metrics = metrics.cloned().map(Place::Tcp);
    for place in listen.iter().chain(&metrics) {
        let unusable =
            |why: &str| Failure::local("listen", format!("cannot listen on `{place}`: {why}"));
        let endpoint = if let Place::Unix(path) = place {
            check_path(Path::new(path)).map_err(unusable)?;
            Some(path.clone())
        } else if let Some(host) = host(place) {
            let resolved = lookup_host(host.to_string()).await;
            let first = resolved
                .map_err(|error| unusable(&error.to_string()))?
                .next();
            first
                .filter(|addr| addr.port() != 0)
                .map(|addr| addr.to_string())
        } else {
            None
        };
        if endpoint.is_some_and(|endpoint| !used.insert(endpoint)) {
            return Err(unusable("the configuration uses this address twice"));
        }
    }
    Ok(())
}

/// Returns whether only this machine can connect. Any host name but `localhost` counts as public.
pub(super) fn is_local(place: &Place) -> bool {
    let is_loopback = |host: String| {
        host.to_ascii_lowercase().starts_with("localhost:")
            || host
                .parse()
                .is_ok_and(|addr: SocketAddr| addr.ip().to_canonical().is_loopback())
    };
    matches!(place, Place::Unix(_)) || host(place).is_some_and(|host| is_loopback(host.to_string()))
}

fn host(place: &Place) -> Option<Address> {
    SocketUrl::to_listen_on(&place.to_string())
        .ok()?
        .host()
        .cloned()
}

fn check_path(path: &Path) -> Result<(), &'static str> {
    if !cfg!(unix) {
        Err("Unix sockets need a Unix system")
    } else if path.is_file() || path.is_dir() {
        Err("the path exists and is not a socket")
    } else if path
        .parent()
        .is_some_and(|folder| !Path::new(".").join(folder).is_dir())
    {
        Err("its directory does not exist")
    } else {
        Ok(())
    }
}

//! The lists `host`, `hostaddr` and `port`.

use std::fmt;
use std::net::IpAddr;

use super::conninfo::Parameters;
use super::error::{Fault, invalid};

const DEFAULT_PORT: u16 = 5432;

#[derive(Debug, Clone)]
pub(super) struct Host {
    /// A host name, an address, or the folder of a Unix socket.
    pub(super) name: String,
    /// Replaces the lookup of `name`.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

impl Host {
    /// Returns at least one host.
    pub(super) fn list(parameters: &Parameters) -> Result<Vec<Self>, Fault> {
        let list = |name| -> Result<Vec<&str>, Fault> {
            let text = parameters.text(name)?;
            Ok(text.into_iter().flat_map(|text| text.split(',')).collect())
        };
        let (names, addresses, ports) = (list("host")?, list("hostaddr")?, list("port")?);
        let count = names.len().max(addresses.len()).max(1);
        if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
            return Err(parameters.error("hostaddr", "must have one entry for each host"));
        }
        if ports.len() > 1 && ports.len() != count {
            return Err(parameters.error("port", "must have one entry, or one for each host"));
        }
        let host = |index: usize| {
            let port = ports.get(index).or_else(|| ports.first());
            let [name, address, port] = [names.get(index), addresses.get(index), port]
                .map(|entry| entry.copied().filter(|entry| !entry.is_empty()));
            Self::new(parameters, name, address, port)
        };
        (0..count).map(host).collect()
    }

    fn new(
        parameters: &Parameters,
        name: Option<&str>,
        address: Option<&str>,
        port: Option<&str>,
    ) -> Result<Self, Fault> {
        // libpq's default is a socket folder that is chosen when it is compiled.
        let name = name.or(address).ok_or_else(|| {
            invalid("the URL or PGHOST must name a host or a socket folder, as in ?host=/var/run/postgresql")
        })?;
        if name.starts_with('@') {
            return Err(parameters.error("host", "must not be an abstract socket"));
        }
        let address = address.map(str::parse).transpose();
        let port = port.map_or(Ok(DEFAULT_PORT), |port| port.trim().parse());
        Ok(Self {
            name: name.to_owned(),
            address: address.map_err(|_| parameters.error("hostaddr", "must be an IP address"))?,
            port: port.map_err(|_| parameters.error("port", "must be a number up to 65535"))?,
        })
    }

    pub(super) fn is_socket(&self) -> bool {
        cfg!(unix) && self.address.is_none() && self.name.starts_with('/')
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.contains(':') && !self.is_socket() {
            write!(f, "[{}]:{}", self.name, self.port)
        } else {
            write!(f, "{}:{}", self.name, self.port)
        }
    }
}

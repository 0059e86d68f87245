use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use nacp_proto::{AppId, AppIdError};
use nacp_transport_tcp::Address;
#[cfg(feature = "ws")]
use nacp_transport_ws::RequestHeaders;
use thiserror::Error;

use crate::url::{Scheme, SocketUrl, without_query};

/// The app to connect to and its addresses: `[APP@]ADDRESS[,ADDRESS…]`, where each address has its own scheme, or
/// `SCHEME://APP@HOST:PORT[,HOST:PORT…]`, where the scheme applies to all of them. Beside an encrypted address, a plain one must
/// start with `tcp://`, so `app@tls://a:1,b:2` is an error.
///
/// Several addresses are replicas of one app, such as the gateways of a fabric. They are tried in order, and after a
/// disconnect the others are tried first. A comma in a URL's query belongs to that URL, unless an address follows.
/// In the path or query of a `wss://` or `https://` URL, that address must have a scheme.
///
/// The transport defines the address syntax: see [`Sockets`](crate::Sockets). Without an app, the node registers to `*` and
/// learns the name from the response. The reference implementation does not respond to that.
///
/// ```
/// use nacp_net::Target;
///
/// let target: Target = "math@127.0.0.1:7000".parse()?;
/// assert_eq!(target.app().map(|app| app.as_str()), Some("math"));
/// assert_eq!(target.address(), "127.0.0.1:7000");
/// assert_eq!("127.0.0.1:7000".parse::<Target>()?.app(), None);
/// let gateways: Target = "gateway@one:7420,two:7420".parse()?;
/// assert_eq!(gateways.addresses(), ["one:7420", "two:7420"]);
/// # Ok::<(), nacp_net::TargetError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Target {
    app: Option<AppId>,
    /// At least one; the first is dialled next.
    addresses: Vec<String>,
    #[cfg(feature = "ws")]
    pub(crate) http_headers: RequestHeaders,
    pub(crate) exposes_http_headers: bool,
}

/// Why a [`Target`] is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TargetError {
    /// The part before the `@` is not a valid app id.
    #[error("the target's app id is invalid: {0}")]
    App(AppIdError),
    /// An address is empty.
    #[error("the target has no address")]
    NoAddress,
    /// The target starts with a scheme, and either its app or the scheme of an address is unclear.
    #[error("the target is ambiguous: write APP@SCHEME://HOST:PORT")]
    Ambiguous,
    /// This address has no scheme, and another one is encrypted.
    #[error(
        "`{0}` would not be encrypted, unlike the other addresses: prefix it with tls:// or tcp://"
    )]
    Unencrypted(String),
    /// This address has no scheme and leads to another machine, and the app has a certificate or a CA.
    #[error(
        "`{0}` would not be encrypted, although TLS keys are set: prefix it with tls:// or tcp://"
    )]
    UnusedKeys(String),
}

impl Target {
    /// Creates a target for any app at `address`, which is not split at `@` or commas.
    pub fn at(address: impl Into<String>) -> Self {
        Self::new(None, vec![address.into()])
    }

    const fn new(app: Option<AppId>, addresses: Vec<String>) -> Self {
        Self {
            app,
            addresses,
            #[cfg(feature = "ws")]
            http_headers: RequestHeaders::new(),
            exposes_http_headers: false,
        }
    }

    /// Adds a fallback address. Beside an encrypted address, a plain one must start with `tcp://`, or no address is dialled.
    #[must_use]
    pub fn or(mut self, address: impl Into<String>) -> Self {
        self.addresses.push(address.into());
        self
    }

    /// Requires the peer to be `app`.
    #[must_use]
    pub fn expect(mut self, app: AppId) -> Self {
        self.app = Some(app);
        self
    }

    /// Sets the HTTP headers of every WebSocket handshake and HTTP request to this target. Its other addresses ignore them.
    ///
    /// They count as credentials: dialling `ws://` or `http://` beyond loopback fails with
    /// [`TransportError::Exposed`](crate::TransportError::Exposed) before anything is sent. They are meant for the HTTP server,
    /// so the target need not name an app.
    #[cfg(feature = "ws")]
    #[must_use]
    pub fn http_headers(mut self, headers: RequestHeaders) -> Self {
        self.http_headers = headers;
        self
    }

    /// Returns whether any HTTP header is set, which needs the feature `ws`.
    pub const fn has_http_headers(&self) -> bool {
        cfg_select! {
            feature = "ws" => !self.http_headers.is_empty(),
            _ => false,
        }
    }

    /// Allows sending the HTTP headers, the URL's query and a proxy's password unencrypted to another machine.
    /// `nacp::Builder::expose_auth` does this for every target.
    #[must_use]
    pub const fn expose_http_headers(mut self) -> Self {
        self.exposes_http_headers = true;
        self
    }

    /// Returns the expected app.
    pub const fn app(&self) -> Option<&AppId> {
        self.app.as_ref()
    }

    /// Returns the address to dial next.
    pub fn address(&self) -> &str {
        self.addresses.first().map_or("", String::as_str)
    }

    /// Returns all addresses, in the order in which they are tried.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns a copy for logs, without the query of any URL, which may contain a token. `Debug` omits queries too, but
    /// `Display` shows them.
    #[must_use]
    pub fn redacted(&self) -> Self {
        let mut copy = self.clone();
        for address in &mut copy.addresses {
            address.truncate(without_query(address).len());
        }
        copy
    }

    /// Returns whether a failover among its addresses may lead beyond this machine, by their spelling.
    #[doc(hidden)]
    pub fn has_remote_fallback(&self) -> bool {
        let urls = self
            .addresses
            .iter()
            .filter_map(|it| it.parse::<SocketUrl>().ok());
        let mut hosts = urls.filter_map(|url| Some(url.host()?.to_string()));
        self.addresses.len() > 1 && hosts.any(|host| !crate::locality::is_loopback_host(&host))
    }

    /// Moves the first `by` addresses to the end, so that the following one is dialled next.
    pub fn rotate(&mut self, by: usize) {
        let count = self.addresses.len();
        self.addresses.rotate_left(by % count.max(1));
    }
}

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        let (scheme, app, addresses) = split(text)?;
        let addresses = split_addresses(scheme, addresses)?;
        check_encryption(&addresses)?;
        let app = app.map(AppId::new).transpose().map_err(TargetError::App)?;
        Ok(Self::new(app, addresses))
    }
}

/// Returns the scheme that precedes the app, the app, and the addresses.
fn split(text: &str) -> Result<(Option<Scheme>, Option<&str>, &str), TargetError> {
    let (scheme, rest) = match Scheme::split(text) {
        Some((Scheme::Unix, path)) if path.starts_with(['/', '.']) => {
            return Ok((None, None, text));
        }
        Some((Scheme::Unix, _)) | None => (None, text),
        Some((scheme, rest)) => (Some(scheme), rest),
    };
    // Both an app id and a path may contain `@`, but a host does not.
    let mut separators = rest.match_indices('@').map(|(at, _)| at);
    let before_scheme = separators.find(|at| Scheme::split(&rest[at + 1..]).is_some());
    let Some(at) = before_scheme.or_else(|| rest.rfind('@')) else {
        return Ok((None, None, text));
    };
    let app = &rest[..at];
    let is_ambiguous = match scheme {
        Some(Scheme::Ws | Scheme::Wss) => app.contains(['/', '?']),
        // In `USER:PASSWORD@HOST`, the password would become an app id, which messages show.
        Some(Scheme::Http | Scheme::Https) => app.contains(['/', '?', ':']),
        Some(_) => app.contains("://"),
        None => before_scheme.is_none() && suggests_encryption(app),
    };
    if is_ambiguous {
        return Err(TargetError::Ambiguous);
    }
    Ok((scheme, Some(app), &rest[at + 1..]))
}

/// Keeps a query whole, since its second half would otherwise be logged as an address, with any token in it.
fn split_addresses(scheme: Option<Scheme>, list: &str) -> Result<Vec<String>, TargetError> {
    let mut addresses: Vec<String> = Vec::new();
    for part in list.split(',') {
        let address = with_scheme(scheme, part)?;
        let continues = |url: &str| match Scheme::split(url) {
            _ if Scheme::split(part).is_some() => false,
            // No plain address can be meant, as that needs `tcp://`.
            Some((Scheme::Wss | Scheme::Https, rest))
                if scheme.is_none() && !part.contains("://") =>
            {
                rest.contains(['/', '?'])
            }
            Some((Scheme::Ws | Scheme::Wss | Scheme::Http | Scheme::Https, rest)) => {
                rest.contains('?') && address.parse::<SocketUrl>().is_err()
            }
            _ => false,
        };
        match addresses.last_mut() {
            Some(url) if continues(url) => url.extend([",", part]),
            _ => addresses.push(address),
        }
    }
    Ok(addresses)
}

/// Refuses an address that would be plain TCP by default, beside one that is meant to be encrypted.
pub(crate) fn check_encryption(addresses: &[String]) -> Result<(), TargetError> {
    let is_encrypted = |address: &String| match Scheme::split(address) {
        Some((scheme, _)) => scheme.is_encrypted(),
        None => suggests_encryption(address),
    };
    let is_bare = |address: &&String| {
        Scheme::split(address).is_none() && !address.contains("://") && !is_encrypted(address)
    };
    match addresses.iter().find(is_bare) {
        Some(bare) if addresses.iter().any(is_encrypted) => Err(TargetError::Unencrypted(
            without_query(bare).escape_debug().to_string(),
        )),
        _ => Ok(()),
    }
}

/// An app id may be a URI, but `ssl://gateway@host:7420` must not be dialled in plain text.
fn suggests_encryption(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["tls:/", "wss:/", "ssl:/", "https:/"]
        .iter()
        .any(|scheme| text.contains(scheme))
}

fn with_scheme(scheme: Option<Scheme>, address: &str) -> Result<String, TargetError> {
    match (scheme, Scheme::split(address)) {
        _ if address.is_empty() => Err(TargetError::NoAddress),
        (Some(scheme), None) => Ok(format!("{}{address}", scheme.prefix())),
        (Some(scheme), Some((own, _))) if own != scheme => Err(TargetError::Ambiguous),
        _ => Ok(address.to_owned()),
    }
}

macro_rules! try_from_strings {
    ($($text:ty),+) => {
        $(
            impl TryFrom<$text> for Target {
                type Error = TargetError;

                fn try_from(text: $text) -> Result<Self, TargetError> {
                    text.parse()
                }
            }
        )+
    };
}

try_from_strings!(&str, String, &String);

impl From<Address> for Target {
    fn from(address: Address) -> Self {
        Self::at(address.to_string())
    }
}

impl From<&Address> for Target {
    fn from(address: &Address) -> Self {
        Self::at(address.to_string())
    }
}

impl From<SocketAddr> for Target {
    fn from(address: SocketAddr) -> Self {
        Address::from(address).into()
    }
}

impl From<std::convert::Infallible> for TargetError {
    fn from(never: std::convert::Infallible) -> Self {
        match never {}
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Target");
        fields.field("app", &self.app);
        fields.field("addresses", &self.redacted().addresses);
        #[cfg(feature = "ws")]
        fields.field("http_headers", &self.http_headers);
        fields.field("exposes_http_headers", &self.exposes_http_headers);
        fields.finish()
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(app) = &self.app {
            write!(f, "{app}@")?;
        }
        f.write_str(&self.addresses.join(","))
    }
}

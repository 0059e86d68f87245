use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use nacp::connection::TransportError;
use nacp::net::{Scheme, SocketUrl};
use nacp::proto::{AppId, AppIdError};
use nacp::transport::{Address, AddressError};
use thiserror::Error;

use crate::error::features::missing;
use crate::error::password::is_database_address;
use crate::escape::escaped;

/// Where an app can be reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    Tcp(Address),
    Tls(Address),
    /// A URL that begins with `ws://`, `wss://`, `http://` or `https://`.
    Web(String),
    /// The path of a Unix socket.
    Unix(String),
}

/// Reads where to dial over plain TCP.
pub(crate) fn address_to_dial(text: &str) -> Result<Address, TargetError> {
    Place::read(text, str::parse)?.into_tcp()
}

/// Reads where to listen over plain TCP: port 0 is a free one.
pub(crate) fn address_to_listen_on(text: &str) -> Result<Address, TargetError> {
    Place::to_listen_on(text)?.into_tcp()
}

impl Place {
    /// Parses an address with the library's parser, and explains common mistakes.
    fn read(
        text: &str,
        parse: fn(&str) -> Result<SocketUrl, TransportError>,
    ) -> Result<Self, TargetError> {
        if is_database_address(text) {
            return Err(TargetError::Database);
        }
        let (_, rest) = text.split_once("://").unwrap_or(("", text));
        if rest.parse::<u16>().is_ok() {
            return Err(TargetError::PortAlone(rest.into()));
        }
        let url = match parse(text) {
            Ok(url) => url,
            Err(TransportError::Address { why, .. }) => return Err(why.into()),
            Err(error) => return Err(TargetError::Other(error.to_string())),
        };
        Ok(match (url.scheme(), url.host()) {
            (Scheme::Tcp, Some(host)) => Self::Tcp(host.clone()),
            (Scheme::Tls, Some(host)) => Self::Tls(host.clone()),
            (Scheme::Unix, _) => Self::Unix(url.path().to_owned()),
            _ => Self::Web(url.to_string()),
        })
    }

    fn into_tcp(self) -> Result<Address, TargetError> {
        match self {
            Self::Tcp(address) => Ok(address),
            Self::Tls(_) | Self::Web(_) | Self::Unix(_) => Err(TargetError::NotTcp),
        }
    }

    /// Whether certificates are shown there.
    pub(crate) fn is_encrypted(&self) -> bool {
        match self {
            Self::Tls(_) => true,
            Self::Web(url) => url.starts_with("wss://") || url.starts_with("https://"),
            Self::Tcp(_) | Self::Unix(_) => false,
        }
    }

    pub(crate) const fn is_web(&self) -> bool {
        matches!(self, Self::Web(_))
    }

    /// Returns whether it is reached by Streamable HTTP.
    pub(crate) fn is_http(&self) -> bool {
        matches!(self, Self::Web(url) if url.starts_with("http"))
    }

    /// Where to listen: port 0 is a free one.
    pub(crate) fn to_listen_on(text: &str) -> Result<Self, TargetError> {
        match Self::read(text, SocketUrl::to_listen_on)? {
            place if place.is_http() => Err(TargetError::Http),
            place => Ok(place),
        }
    }
}

/// Omits the query of a URL, which may contain a token.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Tls(address) => write!(f, "tls://{address}"),
            Self::Web(_) => f.write_str(&escaped(
                nacp::connection::Target::from(self).redacted().address(),
            )),
            Self::Unix(path) => write!(f, "unix:{}", escaped(path)),
        }
    }
}

impl From<&Place> for nacp::connection::Target {
    fn from(place: &Place) -> Self {
        Self::at(match place {
            Place::Tcp(address) => address.to_string(),
            Place::Tls(address) => format!("tls://{address}"),
            Place::Web(url) => url.clone(),
            Place::Unix(path) => format!("unix:{path}"),
        })
    }
}

/// The app to connect to: `[APP@]PLACE`. Without `APP`, or with `*`, any app is accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) app: Option<AppId>,
    pub(crate) address: Place,
    /// Further addresses of the same app, written after commas.
    pub(crate) fallbacks: Vec<Place>,
    /// Whether an address was written with `tcp://`, which allows plain text where TLS might be expected.
    pub(crate) allows_plain: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum TargetError {
    #[error("{0}")]
    Address(#[from] AddressError),
    #[error("{0}")]
    App(#[from] AppIdError),
    #[error("host is missing: for this machine write 127.0.0.1:{0}")]
    PortAlone(Box<str>),
    #[error("cannot listen for Streamable HTTP: use HOST:PORT, tls://, ws://, wss:// or unix:")]
    Http,
    #[error("expected an app's address, not a connection string")]
    Database,
    #[error("only plain TCP is supported here: write HOST:PORT")]
    NotTcp,
    #[error("{0}")]
    Other(String),
}

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        // The credentials would become the app's id, which messages show.
        if is_database_address(text) {
            return Err(TargetError::Database);
        }
        let text = text.trim_prefix("*@");
        let target = match text.parse::<nacp::connection::Target>() {
            Ok(target) => target,
            Err(nacp::connection::TargetError::App(error)) => return Err(error.into()),
            Err(nacp::connection::TargetError::NoAddress) => return Err(AddressError::Empty.into()),
            Err(error) => return Err(TargetError::Other(error.to_string())),
        };
        let is_tcp = |text: &String| text.trim_start().to_ascii_lowercase().starts_with("tcp://");
        let read = |text: &str| Place::read(text, str::parse);
        let others = target.addresses().iter().skip(1).map(|text| read(text));
        let (address, fallbacks) = match (read(target.address())?, others.collect()) {
            // The comma is part of a path.
            (Place::Unix(_) | Place::Web(_), Err(_)) => {
                (read(&target.addresses().join(","))?, Vec::new())
            }
            (first, others) => (first, others?),
        };
        let is_http = address.is_http() || fallbacks.iter().any(Place::is_http);
        if is_http && !cfg!(feature = "streamable-http") {
            let message = missing("an HTTP address", "streamable-http");
            return Err(TargetError::Other(message));
        }
        Ok(Self {
            app: target.app().cloned(),
            address,
            fallbacks,
            allows_plain: target.addresses().iter().any(is_tcp),
        })
    }
}

impl Target {
    /// Returns all addresses in the order in which they are tried.
    pub(crate) fn places(&self) -> impl Iterator<Item = &Place> {
        std::iter::once(&self.address).chain(&self.fallbacks)
    }

    /// Returns the library's target for `app` at these addresses.
    pub(crate) fn expecting(&self, app: Option<&AppId>) -> nacp::connection::Target {
        let address = |place: &Place| match place {
            Place::Tcp(address) if self.allows_plain => format!("tcp://{address}"),
            Place::Tcp(_) | Place::Tls(_) | Place::Web(_) | Place::Unix(_) => {
                nacp::connection::Target::from(place).address().to_owned()
            }
        };
        let mut target = nacp::connection::Target::at(address(&self.address));
        for place in &self.fallbacks {
            target = target.or(address(place));
        }
        match app {
            Some(app) => target.expect(app.clone()),
            None => target,
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(app) = &self.app {
            write!(f, "{app}@")?;
        }
        let has_encrypted = self.places().any(Place::is_encrypted);
        for (index, place) in self.places().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let is_mixed = has_encrypted && matches!(place, Place::Tcp(_));
            write!(f, "{comma}{}{place}", if is_mixed { "tcp://" } else { "" })?;
        }
        Ok(())
    }
}

/// A part of a pattern that other tools read as a wildcard, and that stands for itself here.
pub(crate) fn foreign_wildcard(pattern: &str) -> Option<&str> {
    let is_foreign = |part: &&str| matches!(*part, ">" | "#" | "**");
    pattern.split(':').find(is_foreign)
}

/// The name or pattern of an event. `order:7` is one, though it may be an address; what can be nothing else is none.
pub(crate) fn event_name(text: &str) -> Result<String, String> {
    let is_address = text
        .parse::<Target>()
        .is_ok_and(|target| match target.address {
            Place::Tcp(address) => {
                let address = address.to_string();
                address.parse::<SocketAddr>().is_ok() || address.starts_with("localhost:")
            }
            Place::Tls(_) | Place::Web(_) => true,
            Place::Unix(_) => false,
        });
    if is_address {
        return Err(format!("this is an address: use -t {text}"));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::{Target, TargetError, event_name, foreign_wildcard};
    use nacp::proto::AppIdError;
    use nacp::transport::AddressError;

    fn parse(text: &str) -> Result<Target, TargetError> {
        text.parse()
    }

    #[test]
    fn the_last_at_sign_parts_app_and_address() {
        let target = parse("a@b@localhost:7000").unwrap();
        assert_eq!(target.app.as_ref().map(|app| app.as_str()), Some("a@b"));
        assert_eq!(target.to_string(), "a@b@localhost:7000");
    }

    #[test]
    fn the_form_of_a_place_says_how_to_get_there() {
        for text in [
            "a@tls://[::1]:7000",
            "tls://h:1",
            "ws://h:1/nacp",
            "a@wss://h",
            "unix:/run/a.sock",
            "a@unix:b",
        ] {
            assert_eq!(parse(text).unwrap().to_string(), text);
        }
        assert_eq!(parse("tls://h:0"), Err(AddressError::PortZero.into()));
        assert_eq!(parse("ws:///nacp"), Err(AddressError::Empty.into()));
    }

    #[test]
    fn a_plain_address_beside_an_encrypted_one_must_be_explicit() {
        for text in ["a@tls://h:1,g:2", "a@g:2,tls://h:1", "a@wss://h,g:2"] {
            assert_eq!(
                parse(text).unwrap_err().to_string(),
                "`g:2` would not be encrypted, unlike the other addresses: prefix it with tls:// or tcp://"
            );
        }
        for text in ["a@tls://h:1,tcp://g:2", "a@h:1,g:2", "a@wss://h/x,y"] {
            assert_eq!(parse(text).unwrap().to_string(), text);
        }
        assert_eq!(parse("tls://a@h:1,g:2"), parse("a@tls://h:1,tls://g:2"));
    }

    #[test]
    fn the_library_learns_that_plain_text_is_meant() {
        for text in ["tls://h:1,tcp://g:2", "tcp://h:1", "h:1,g:2"] {
            assert_eq!(parse(text).unwrap().expecting(None).to_string(), text);
        }
    }

    #[test]
    fn a_comma_belongs_to_the_path_of_a_secure_url_unless_a_scheme_follows() {
        for (text, fallbacks) in [
            ("wss://h/x,g:2", 0),
            ("a@wss://h/?to=f:1,g:2,i:3", 0),
            ("wss://h/x,tcp://g:2", 1),
            ("wss://h/x,unix:/a", 1),
            ("ws://h/x,g:2", 1),
        ] {
            let target = parse(text).unwrap();
            assert_eq!(
                (&*target.to_string(), target.fallbacks.len()),
                (text.split('?').next().unwrap(), fallbacks)
            );
            assert!(fallbacks > 0 || text.ends_with(target.expecting(None).address()));
        }
    }

    #[test]
    fn an_address_is_no_name_of_an_event_if_it_can_be_nothing_else() {
        for name in ["order:7", "clock:*", "*", "unix:login", "login:a@b"] {
            assert_eq!(event_name(name).as_deref(), Ok(name));
        }
        for address in ["127.0.0.1:7", "a@[::1]:7", "localhost:7", "a@tls://h:1"] {
            let refused = format!("this is an address: use -t {address}");
            assert_eq!(event_name(address), Err(refused));
        }
    }

    #[test]
    fn the_wildcards_of_other_tools_are_known_as_such() {
        for (pattern, part) in [("clock:>", ">"), ("clock:**", "**"), ("#", "#")] {
            assert_eq!(foreign_wildcard(pattern), Some(part));
        }
        for pattern in ["clock:*", "*", "a>b:c#"] {
            assert_eq!(foreign_wildcard(pattern), None);
        }
    }

    #[test]
    fn addresses_are_accepted_as_people_type_them() {
        for (typed, meant) in [
            ("tls://gateway@h:1", "gateway@tls://h:1"),
            ("tls://gateway@h:1,i:2", "gateway@tls://h:1,tls://i:2"),
            ("a@TLS://h:1/", "a@tls://h:1"),
            ("tcp://h:1/", "h:1"),
            ("unix:/run/a,b", "unix:/run/a,b"),
        ] {
            assert_eq!(parse(typed).unwrap().to_string(), meant);
        }
    }

    #[test]
    fn a_star_and_nothing_both_mean_whoever_is_there() {
        assert_eq!(parse("*@[::1]:7000").unwrap(), parse("[::1]:7000").unwrap());
        assert_eq!(parse("[::1]:7000").unwrap().app, None);
    }

    #[test]
    fn what_is_no_target_is_refused_before_any_dial() {
        assert_eq!(parse("@h:1"), Err(AppIdError::Empty.into()));
        assert_eq!(parse("h:0"), Err(AddressError::PortZero.into()));
        assert_eq!(parse(""), Err(AddressError::Empty.into()));
        assert_eq!(parse(":7000"), Err(AddressError::MissingHost.into()));
        let port = parse("7000").unwrap_err().to_string();
        let told = "host is missing: for this machine write 127.0.0.1:7000";
        assert_eq!(port, told);
        let ambiguous = parse("::1:7000").unwrap_err().to_string();
        assert!(ambiguous.contains("[::1]:7000"), "{ambiguous}");
        for bad in [
            "h:", "h:65536", "h:-1", "h:+1", "h:7000x", "[::1", "::1]:7", "[]:7", "h",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
        assert!(parse("h:65535").is_ok());
    }
}

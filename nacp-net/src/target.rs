use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use nacp_proto::{AppId, AppIdError};
use nacp_transport_tcp::Address;
use thiserror::Error;

macro_rules! texts {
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

texts!(&str, String, &String);

/// Whom to connect to, and where: `[APP@]ADDRESS[,ADDRESS…]`.
///
/// Several addresses are those of an app that runs more than once, such as the gateways of one fabric: they are tried in turn,
/// and when the connection is lost, the others first.
///
/// What an address looks like is the transport's affair: `HOST:PORT` for TCP. Without an app the
/// node registers to `*` and learns the name from the answer; a peer of the reference
/// implementation stays silent to that.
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
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Target {
    app: Option<AppId>,
    /// At least one; the first is dialled next.
    addresses: Vec<String>,
}

/// Why a text is no [`Target`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TargetError {
    /// What is before the `@` names no app.
    #[error("the target names no app: {0}")]
    App(AppIdError),
    /// There is no address.
    #[error("the target has no address")]
    NoAddress,
}

impl Target {
    /// Whoever answers at this address, which may hold commas.
    pub fn at(address: impl Into<String>) -> Self {
        Self {
            app: None,
            addresses: vec![address.into()],
        }
    }

    /// Tries this address, too.
    #[must_use]
    pub fn or(mut self, address: impl Into<String>) -> Self {
        self.addresses.push(address.into());
        self
    }

    /// Expects this app there.
    #[must_use]
    pub fn expect(mut self, app: AppId) -> Self {
        self.app = Some(app);
        self
    }

    /// The app that is expected, if one is.
    pub const fn app(&self) -> Option<&AppId> {
        self.app.as_ref()
    }

    /// Where to dial next.
    pub fn address(&self) -> &str {
        self.addresses.first().map_or("", String::as_str)
    }

    /// All its addresses, in the order in which they are tried.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Moves the first `by` addresses to the end, so that the following one is dialled next.
    pub fn rotate(&mut self, by: usize) {
        let count = self.addresses.len();
        self.addresses.rotate_left(by % count.max(1));
    }
}

impl FromStr for Target {
    type Err = TargetError;

    /// Splits at the last `@`: a name may hold one, an address does not.
    fn from_str(text: &str) -> Result<Self, TargetError> {
        let (app, address) = match text.rsplit_once('@') {
            Some((app, address)) => (Some(AppId::new(app).map_err(TargetError::App)?), address),
            None => (None, text),
        };
        let addresses: Vec<_> = address.split(',').map(str::to_owned).collect();
        if addresses.iter().any(String::is_empty) {
            return Err(TargetError::NoAddress);
        }
        Ok(Self { app, addresses })
    }
}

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

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(app) = &self.app {
            write!(f, "{app}@")?;
        }
        f.write_str(&self.addresses.join(","))
    }
}

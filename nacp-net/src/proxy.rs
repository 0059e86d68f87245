//! Chooses the HTTP proxy for a WebSocket or for Streamable HTTP (specification, section 14).

mod bypass;
mod server;

use std::str::FromStr;
use std::{env, io};

use nacp_transport_tcp::ConnectError;

use self::bypass::is_bypassed;
pub(crate) use self::server::Server;
use crate::error::ProxyError;
use crate::url::{Scheme, SocketUrl};

/// The HTTP proxy through which `ws://`, `wss://`, `http://` and `https://` addresses are dialled, with `CONNECT`.
///
/// It is parsed from `[http://][USER:PASSWORD@]HOST[:PORT]`, or from `env` for [`from_env`](Self::from_env). The default port
/// is 80. Credentials are percent-decoded and sent with Basic authentication. Neither `Debug` nor an error shows them.
/// They are not encrypted, so they go beyond loopback only with [`Target::expose_http_headers`](crate::Target::expose_http_headers).
///
/// ```
/// let sockets = nacp_net::Sockets::default().proxy("http://proxy.example:3128".parse()?);
/// # Ok::<(), nacp_net::ProxyError>(())
/// ```
#[derive(Debug, Clone)]
pub struct Proxy(Option<Server>);

impl Proxy {
    /// Takes the proxy from the environment at each dial.
    ///
    /// The first variable that is not empty applies: `http_proxy` (without TLS only), `https_proxy` or `all_proxy`, each in
    /// lower and then in upper case. Loopback hosts and those in `no_proxy` are dialled directly.
    pub const fn from_env() -> Self {
        Self(None)
    }

    /// Returns the variable that [`from_env`](Self::from_env) would use for an address.
    pub fn variable_for(url: &SocketUrl) -> Option<&'static str> {
        select(url, &read_variable).map(|(name, _)| name)
    }

    pub(crate) fn server_for(&self, url: &SocketUrl) -> Result<Option<Server>, ProxyError> {
        if self.0.is_some() {
            return Ok(self.0.clone());
        }
        select(url, &read_variable)
            .map(|(name, value)| Server::parse(&value, Some(name)))
            .transpose()
    }
}

impl FromStr for Proxy {
    type Err = ProxyError;

    fn from_str(text: &str) -> Result<Self, ProxyError> {
        if text.trim().eq_ignore_ascii_case("env") {
            return Ok(Self::from_env());
        }
        Ok(Self(Some(Server::parse(text, None)?)))
    }
}

fn read_variable(name: &str) -> Option<String> {
    Some(env::var_os(name)?.to_string_lossy().into_owned())
}

/// Returns the name and the value of the variable that applies to an address.
fn select(
    url: &SocketUrl,
    read: &dyn Fn(&str) -> Option<String>,
) -> Option<(&'static str, String)> {
    let first = |names: &[&'static str]| {
        let mut set = names.iter().filter_map(|name| Some((*name, read(name)?)));
        set.find(|(_, value)| !value.trim().is_empty())
    };
    let plain = match url.scheme() {
        // Under CGI, a request's `Proxy` header becomes `HTTP_PROXY`. Windows ignores the case of names.
        Scheme::Ws | Scheme::Http if read("REQUEST_METHOD").is_some() => {
            first(&["http_proxy"]).filter(|_| !cfg!(windows))
        }
        Scheme::Ws | Scheme::Http => first(&["http_proxy", "HTTP_PROXY"]),
        Scheme::Wss | Scheme::Https => None,
        Scheme::Tcp | Scheme::Tls | Scheme::Unix => return None,
    };
    let selected =
        plain.or_else(|| first(&["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"]))?;
    let (_, exceptions) = first(&["no_proxy", "NO_PROXY"]).unwrap_or_default();
    (!is_bypassed(url.host()?, &exceptions)).then_some(selected)
}

pub(crate) fn unused_hint(variable: &str) -> String {
    format!("{variable} is set but unused: set the `proxy` option to `env` to use it")
}

/// Adds a hint to the error's cause, unless that would cost its OS error code. Programs match on the code, kind and variant.
pub(crate) fn add_hint(error: &mut ConnectError, hint: &str) {
    let cause = match error {
        ConnectError::Resolve { source, .. } => Some(source),
        ConnectError::Unreachable { attempts } => attempts.last_mut().map(|last| &mut last.error),
        ConnectError::PortZero | ConnectError::ResolveTimeout { .. } | _ => None,
    };
    if let Some(cause) = cause.filter(|cause| cause.raw_os_error().is_none()) {
        *cause = io::Error::new(cause.kind(), format!("{cause}; {hint}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_variable_for_the_scheme_applies() {
        for (url, variables, expected) in [
            (
                "ws://a",
                "HTTP_PROXY=p http_proxy=p https_proxy=p",
                Some("http_proxy"),
            ),
            ("ws://a", "http_proxy= HTTP_PROXY=p", Some("HTTP_PROXY")),
            ("ws://a", "HTTP_PROXY=p REQUEST_METHOD=GET", None),
            ("ws://a", "HTTPS_PROXY=p all_proxy=p", Some("HTTPS_PROXY")),
            ("wss://a", "http_proxy=p", None),
            ("wss://a", "ALL_PROXY=p", Some("ALL_PROXY")),
            ("wss://a", "https_proxy=p no_proxy= NO_PROXY=a", None),
            (
                "wss://a",
                "https_proxy=p no_proxy=b NO_PROXY=a",
                Some("https_proxy"),
            ),
            ("http://a", "http_proxy=p https_proxy=p", Some("http_proxy")),
            ("https://a", "http_proxy=p", None),
            ("tls://a:1", "all_proxy=p", None),
        ] {
            let read = |name: &str| {
                let mut pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
                Some(pairs.find(|pair| pair.0 == name)?.1.to_owned())
            };
            let selected = select(&url.parse().unwrap(), &read).map(|(name, _)| name);
            assert_eq!(selected, expected, "{url} with {variables}");
        }
    }

    #[test]
    fn a_hint_keeps_the_kind_and_the_code_of_the_cause() {
        let hinted = |source| {
            let host = "a".into();
            let mut error = ConnectError::Resolve { host, source };
            add_hint(&mut error, "a hint");
            let ConnectError::Resolve { source, .. } = error else {
                panic!("{error}");
            };
            source
        };
        let source = hinted(io::Error::new(io::ErrorKind::NotFound, "no addresses"));
        assert_eq!(source.kind(), io::ErrorKind::NotFound);
        assert_eq!(source.to_string(), "no addresses; a hint");
        let source = hinted(io::Error::from_raw_os_error(101));
        assert_eq!(source.raw_os_error(), Some(101));
    }
}

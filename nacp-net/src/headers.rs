use std::collections::BTreeMap;
use std::fmt;

/// The HTTP request headers of a WebSocket handshake, or of the GET that opened a Streamable HTTP session.
///
/// The client controls every header that a reverse proxy does not overwrite. `Debug` omits the values, which may be credentials.
///
/// ```
/// let headers = nacp_net::HttpHeaders::from_iter([("Cookie", "a=1"), ("cookie", "b=2")]);
/// assert_eq!(headers.get("COOKIE"), Some("a=1; b=2"));
/// assert_eq!(format!("{headers:?}"), r#"{"cookie"}"#);
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
pub struct HttpHeaders(BTreeMap<String, String>);

impl HttpHeaders {
    /// Returns the value of a header, ignoring the case of `name`.
    ///
    /// Repeated headers are joined with `, ` (cookies with `; `), and invalid UTF-8 is replaced with U+FFFD.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(&name.to_ascii_lowercase()).map(String::as_str)
    }

    /// Returns the names in lower case and alphabetical order, with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }
}

impl<N: AsRef<str>, V: AsRef<[u8]>> FromIterator<(N, V)> for HttpHeaders {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(headers: I) -> Self {
        let mut map = BTreeMap::<String, String>::new();
        for (name, value) in headers {
            let name = name.as_ref().to_ascii_lowercase();
            let value = String::from_utf8_lossy(value.as_ref());
            let separator = if name == "cookie" { "; " } else { ", " };
            map.entry(name)
                .and_modify(|joined| joined.extend([separator, &*value]))
                .or_insert_with(|| value.into_owned());
        }
        Self(map)
    }
}

impl fmt::Debug for HttpHeaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

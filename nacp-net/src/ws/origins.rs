use std::sync::Arc;

use nacp_transport_ws::http::Uri;

use crate::locality::is_loopback_host;

/// The origins that may connect. A browser lets any page open a WebSocket, with the user's client certificate and inside
/// the user's network.
#[derive(Debug, Clone, Default)]
pub(crate) struct Origins(Arc<[String]>);

impl Origins {
    pub(crate) fn new<O: Into<String>>(origins: impl IntoIterator<Item = O>) -> Self {
        Self(origins.into_iter().map(Into::into).collect())
    }

    pub(super) fn allows(&self, origin: &str) -> bool {
        self.lists(origin) || is_loopback(origin)
    }

    pub(super) fn lists(&self, origin: &str) -> bool {
        let is_named = |known: &String| {
            known == "*" || known.trim_end_matches('/').eq_ignore_ascii_case(origin)
        };
        self.0.iter().any(is_named)
    }
}

pub(super) fn is_loopback(origin: &str) -> bool {
    let uri = origin.parse::<Uri>();
    uri.is_ok_and(|uri| uri.host().is_some_and(is_loopback_host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_and_listed_origins_are_allowed() {
        let origins = Origins::new(["https://example.org"]);
        for (origin, allowed) in [
            ("https://example.org", true),
            ("http://example.org", false),
            ("https://example.org.evil.com", false),
            ("http://localhost:8000", true),
            ("http://127.0.0.1", true),
            ("http://[::1]:8000", true),
            ("http://localhost.evil.com", false),
            ("http://127.0.0.1.evil.com", false),
            ("null", false),
        ] {
            assert_eq!(origins.allows(origin), allowed, "{origin}");
        }
        assert!(Origins::new(["https://example.org/"]).allows("https://example.org"));
        assert!(Origins::new(["*"]).allows("null"));
    }
}

//! Streamable HTTP: a session is one long GET for the server's bytes, and a series of POSTs for the client's (specification, 14.1).

#[cfg(feature = "streamable-http")]
mod client;
mod pipe;
#[cfg(feature = "http-sessions")]
mod sessions;

use nacp_transport_ws::http::header::CONTENT_TYPE;
use nacp_transport_ws::http::{HeaderMap, HeaderName};

#[cfg(feature = "streamable-http")]
pub(crate) use self::client::{History, dial};
#[cfg(feature = "http-sessions")]
pub use self::sessions::Sessions;

/// Names the session. Whoever knows its value can write into that session.
const SESSION: HeaderName = HeaderName::from_static("x-nact-session");

/// Says that the server waits for a slow reader. NASDK's ends the session instead.
const BACKPRESSURE: HeaderName = HeaderName::from_static("x-nact-backpressure");

const MEDIA_TYPE: &str = "application/octet-stream";

/// The first bytes of the GET's body: the version and the magic of NACT.
const PREFACE: &[u8] = &[0x01, 0xCF];

fn has_media_type(headers: &HeaderMap) -> bool {
    let value = headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok());
    let essence = value.and_then(|it| it.split(';').next());
    essence.is_some_and(|it| it.trim().eq_ignore_ascii_case(MEDIA_TYPE))
}

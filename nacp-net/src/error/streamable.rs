use std::io::{self, ErrorKind};
use std::time::Duration;

use nacp_transport_ws::http::StatusCode;
use thiserror::Error;

/// Why a session at an `http://` or `https://` address failed. It is the cause of a [`TransportError::Io`](crate::TransportError::Io),
/// and never contains the session's id, a header or the URL's query.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StreamableHttpError {
    /// The URL has a character that must be percent-encoded.
    #[error("the URL is not valid in an HTTP request: percent-encode its path and query")]
    Url,
    /// The GET or a POST has got a status other than 2xx. Redirects are not followed.
    #[error("the server has responded with HTTP {status}")]
    Refused {
        /// The status of the response.
        status: StatusCode,
    },
    /// The response to the GET names no session, or has another media type.
    #[error("the server has opened no Streamable HTTP session: check the URL's path")]
    NoSession,
    /// A proxy or a middleware has compressed the body of the GET, although the request did not allow that.
    #[error("the session's response is compressed: exclude its path from compression")]
    Compressed,
    /// The body of the GET does not begin as that of NACT 1 does.
    #[error("the session's response does not begin with the preface of NACT 1")]
    Preface,
    /// The server has ended three sessions in a row while it replayed its messages, as NASDK does if they exceed its
    /// `maxBufferedBytes`. Nothing was dialled, so that it forgets them.
    #[error(
        "the server's replay overflows each session, so it is not dialled for another {} s: raise its `maxBufferedBytes`",
        remaining.as_secs()
    )]
    #[non_exhaustive]
    Overflowing {
        /// The time until the address is dialled again.
        remaining: Duration,
    },
}

impl From<StreamableHttpError> for io::Error {
    fn from(error: StreamableHttpError) -> Self {
        let kind = match error == StreamableHttpError::Url {
            true => ErrorKind::InvalidFilename,
            false => ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

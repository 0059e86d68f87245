use std::fmt;
use std::time::Duration;

use nacp_proto::{AppId, Body, Headers, Payload, RequestKind, RequestOptions, Text};

/// An outgoing request, for [`Node::request`](crate::Node::request).
#[derive(Clone, PartialEq)]
#[expect(clippy::exhaustive_structs, reason = "built by whoever asks")]
pub struct Request {
    /// The destination app.
    pub to: AppId,
    /// Ability or event.
    pub kind: RequestKind,
    /// The name of the ability or event.
    pub target: Text,
    /// The argument.
    pub payload: Payload,
    /// The timeout, counted from the call and sent to the app. `None` waits as long as the link exists.
    pub limit: Option<Duration>,
    /// The idempotency key of a job.
    pub key: Option<Text>,
    /// Metadata that is sent to a native app.
    pub headers: Headers,
}

/// Omits the values of headers, which may be credentials.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("to", &self.to)
            .field("kind", &self.kind)
            .field("target", &self.target)
            .field("payload", &self.payload)
            .field("limit", &self.limit)
            .field("key", &self.key)
            .field("headers", &self.headers.keys())
            .finish_non_exhaustive()
    }
}

impl Request {
    /// Rounds up, so that the handler does not give up while its caller still waits.
    #[inline]
    pub(crate) fn limit_ms(&self) -> Option<u64> {
        let limit = self.limit?.saturating_add(Duration::from_nanos(999_999));
        Some(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX))
    }

    pub(crate) fn options(&self) -> Option<Box<RequestOptions>> {
        if self.key.is_none() && self.limit.is_none() && self.headers.is_empty() {
            return None;
        }
        let options = RequestOptions {
            key: self.key.clone(),
            limit_ms: self.limit_ms(),
            headers: self.headers.clone(),
            parent_id: None,
        };
        Some(Box::new(options))
    }

    pub(crate) fn to_body(&self) -> Body {
        Body::Request {
            kind: self.kind,
            target: Some(self.target.clone()),
            payload: self.payload.clone(),
            options: self.options(),
        }
    }
}

/// The target of a request for a job with streams (specification, 17.1).
pub const OPEN_STREAMS: &str = "NApp.stream";

#[inline]
pub(crate) fn opens_streams(kind: RequestKind, target: &str) -> bool {
    kind == RequestKind::Event && target == OPEN_STREAMS
}

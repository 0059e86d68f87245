//! Reads the method, the address and the headers of a request.

use std::borrow::Cow;

use axum::extract::Request;
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, Uri};
use nacp_jobs::Failure;
use nacp_jobs::http::{Problem, Verb};
use nacp_proto::{Headers, Text};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// What a request says before its body.
pub(super) struct Head {
    pub(super) name: Text,
    pub(super) verb: Verb,
    /// Those that its handler receives.
    pub(super) headers: Headers,
    /// The address of its keyed job.
    pub(super) location: String,
}

impl Head {
    pub(super) fn read(
        name: Text,
        request: &Request,
        forwarded: &[String],
    ) -> Result<Self, Problem> {
        let (uri, headers) = (request.uri(), request.headers());
        let verb = match *request.method() {
            Method::POST => {
                check_content(headers)?;
                if key_in_query(uri)?.is_some() {
                    return Err(Problem::malformed(
                        "a POST takes its key as the header `Idempotency-Key`",
                    ));
                }
                Verb::Post {
                    key: key_in_header(headers)?,
                    is_async: prefers_async(headers),
                }
            }
            Method::GET | Method::HEAD => Verb::Get(key_in_query(uri)?),
            Method::DELETE => Verb::Delete(key_in_query(uri)?),
            _ => Verb::Other,
        };
        let key = match &verb {
            Verb::Post { key, .. } | Verb::Get(key) | Verb::Delete(key) => key.as_deref(),
            Verb::Other => None,
        };
        let key = utf8_percent_encode(key.unwrap_or_default(), RESERVED);
        let mut kept = Headers::new();
        for name in forwarded {
            kept.extend(joined(headers, name)?.map(|value| (name.clone(), value)));
        }
        Ok(Self {
            name,
            location: format!("{}?key={key}", uri.path()),
            verb,
            headers: kept,
        })
    }
}

/// Returns the handler's name. `uri` is without the prefix of a nested router.
pub(super) fn name(uri: &Uri) -> Result<Text, Problem> {
    let path = uri.path();
    decode(path.strip_prefix('/').unwrap_or(path), "the name")
}

fn decode(encoded: &str, what: &str) -> Result<Text, Problem> {
    let text = percent_decode_str(encoded).decode_utf8();
    text.map(Text::new).map_err(|_| not_text(what))
}

fn not_text(what: &str) -> Problem {
    Problem::malformed(format!("{what} is not UTF-8"))
}

/// A page of another site can send other types without a preflight.
fn check_content(headers: &HeaderMap) -> Result<(), Problem> {
    let given = joined(headers, CONTENT_TYPE.as_str())?.unwrap_or_default();
    let essence = given.split(';').next().unwrap_or_default().trim();
    let detail = if !essence.eq_ignore_ascii_case("application/json") {
        "a POST needs `Content-Type: application/json`, even without a body"
    } else if (headers.get_all(CONTENT_ENCODING).iter()).any(|it| it != "identity") {
        "the body must not be compressed"
    } else {
        return Ok(());
    };
    Err(Problem::new(415, Failure::UNSUPPORTED, detail))
}

fn key_in_header(headers: &HeaderMap) -> Result<Option<Text>, Problem> {
    const NAME: &str = "idempotency-key";
    if headers.get_all(NAME).iter().count() > 1 {
        return Err(Problem::malformed("there are several `Idempotency-Key`s"));
    }
    Ok(joined(headers, NAME)?.map(|key| {
        // The IETF's draft quotes the key, and most clients do not.
        let quoted = key.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        Text::new(quoted.filter(|it| !it.is_empty()).unwrap_or(&key))
    }))
}

fn key_in_query(uri: &Uri) -> Result<Option<Text>, Problem> {
    let pairs = uri.query().unwrap_or_default().split('&');
    let mut keys = pairs.filter_map(|pair| pair.strip_prefix("key="));
    match (keys.next(), keys.next()) {
        (Some(key), None) => decode(&key.replace('+', " "), "the key").map(Some),
        (None, _) => Ok(None),
        (Some(_), Some(_)) => Err(Problem::malformed("the query has several keys")),
    }
}

fn prefers_async(headers: &HeaderMap) -> bool {
    let values = headers.get_all("prefer").iter();
    let values = values.map(|value| String::from_utf8_lossy(value.as_bytes()));
    let is_async = |value: Cow<'_, str>| {
        let mut names = value.split(',').filter_map(|it| it.split(';').next());
        names.any(|name| name.trim().eq_ignore_ascii_case("respond-async"))
    };
    values.into_iter().any(is_async)
}

/// Returns a header's values as one list.
fn joined(headers: &HeaderMap, name: &str) -> Result<Option<String>, Problem> {
    let values = headers.get_all(name).iter();
    let values = values.map(|value| str::from_utf8(value.as_bytes()));
    let values = values.collect::<Result<Vec<_>, _>>();
    let values = values.map_err(|_| not_text(&format!("the header `{name}`")))?;
    Ok((!values.is_empty()).then(|| values.join(", ")))
}

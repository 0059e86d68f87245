//! Reads the method, the address and the headers of a request.

use std::time::Duration;

use axum::extract::Request;
use axum::http::header::{ACCEPT, CONTENT_ENCODING, CONTENT_TYPE, COOKIE};
use axum::http::{HeaderMap, Method, Version};
use nacp_jobs::Failure;
use nacp_jobs::http::{Content, Head, Problem, Verb, query};
use nacp_proto::{Headers, Text};
use sfv::visitor::Ignored;
use sfv::{BareItemFromInput, Parser};

pub(super) const LAST_EVENT_ID: &str = "last-event-id";

/// `path` is without the prefix of a nested router.
pub(super) fn head(path: &str, request: &Request) -> Result<Head, Problem> {
    let headers = request.headers();
    let verb = match *request.method() {
        Method::POST => Verb::Post,
        Method::GET => Verb::Get,
        Method::HEAD => Verb::Head,
        Method::DELETE => Verb::Delete,
        _ => Verb::Other,
    };
    let mut head = Head {
        name: query::decode(path, "the name")?,
        verb,
        query: request.uri().query().unwrap_or_default().to_owned(),
        accepts_events: members(headers, ACCEPT.as_str()).any(|it| it == "text/event-stream"),
        is_reconnect: headers.contains_key(LAST_EVENT_ID),
        lacks_chunks: request.version() < Version::HTTP_11,
        ..Head::default()
    };
    // A preference that is unknown or invalid is ignored, and so is a repeated one (RFC 7240, section 2).
    for preference in members(headers, "prefer") {
        match preference.split_once('=') {
            Some((name, seconds)) if name.trim() == "wait" => {
                let seconds = seconds.trim().trim_matches('"').parse().ok();
                head.wait = head.wait.or_else(|| seconds.map(Duration::from_secs));
            }
            _ => head.is_async |= verb == Verb::Post && preference == "respond-async",
        }
    }
    if verb == Verb::Post {
        (head.content, head.key) = (content(headers)?, key(headers)?);
    }
    Ok(head)
}

/// Returns those of the `forwarded` headers that a request has.
pub(super) fn for_handler(headers: &HeaderMap, forwarded: &[String]) -> Result<Headers, Problem> {
    let mut kept = Headers::new();
    for name in forwarded {
        kept.extend(joined(headers, name)?.map(|value| (name.clone(), value)));
    }
    Ok(kept)
}

fn content(headers: &HeaderMap) -> Result<Content, Problem> {
    if (headers.get_all(CONTENT_ENCODING).iter()).any(|it| it != "identity") {
        let mut problem =
            Problem::new(415, Failure::UNSUPPORTED, "the body must not be compressed");
        problem.accepted = Some("identity");
        return Err(problem);
    }
    let given = joined(headers, CONTENT_TYPE.as_str())?.unwrap_or_default();
    Ok(match essence(&given).as_str() {
        "application/json" => Content::Json,
        "application/octet-stream" => Content::Bytes,
        _ => Content::Other,
    })
}

/// The IETF's draft makes the key a structured string (RFC 9651), and most clients send it without quotes.
fn key(headers: &HeaderMap) -> Result<Option<Text>, Problem> {
    const NAME: &str = "idempotency-key";
    if headers.get_all(NAME).iter().count() > 1 {
        return Err(Problem::malformed("there are several `Idempotency-Key`s"));
    }
    match joined(headers, NAME)? {
        Some(key) if key.starts_with('"') => {
            let mut found = None;
            let parsed =
                Parser::new(&key).parse_item_with_visitor(|item: BareItemFromInput<'_>| {
                    found = item.as_string().map(|it| Text::new(it.as_str()));
                    Ignored
                });
            let invalid = |why| format!("the `Idempotency-Key` is no valid quoted string: {why}");
            parsed.map_err(|why| Problem::malformed(invalid(why)))?;
            Ok(found)
        }
        key => Ok(key.map(Text::new)),
    }
}

/// Returns the [`essence`] of each member of a header that is a list.
fn members(headers: &HeaderMap, name: &str) -> impl Iterator<Item = String> {
    let values = headers.get_all(name).into_iter();
    let values = values.filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(essence)
}

/// Returns a value in lower case, and without its parameters.
fn essence(value: &str) -> String {
    let essence = value.split(';').next().unwrap_or_default();
    essence.trim().to_ascii_lowercase()
}

/// Returns a header's values as one list. HTTP/2 may split the cookies (RFC 9113, section 8.2.3).
fn joined(headers: &HeaderMap, name: &str) -> Result<Option<String>, Problem> {
    let values = headers.get_all(name).iter();
    let values = values.map(|value| str::from_utf8(value.as_bytes()));
    let values = values.collect::<Result<Vec<_>, _>>();
    let values = values.map_err(|_| Problem::not_text(&format!("the header `{name}`")))?;
    let separator = if name == COOKIE { "; " } else { ", " };
    Ok((!values.is_empty()).then(|| values.join(separator)))
}

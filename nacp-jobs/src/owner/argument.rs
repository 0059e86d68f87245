//! Decodes the arguments of reserved requests.

use std::collections::BTreeMap;

use nacp_link::Answer;
use nacp_proto::{Payload, PayloadError};
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::failure::bad_argument;
use crate::wire::history::JobQuery;

/// Bounds the decoding that any peer can cause. Only the input in an `NApp.steer` may be larger.
const MAX_ARGUMENT: usize = 1 << 20;

pub fn decode<T: DeserializeOwned>(payload: &Payload) -> Result<T, Answer> {
    if payload.len() > MAX_ARGUMENT {
        return Err(bad_argument(&"it exceeds 1 MiB"));
    }
    payload
        .decode_with_path()
        .map_err(|error| bad_argument(&error))
}

/// Decodes a query. It refuses a field that it would ignore, since the query would then match more jobs than its sender meant.
pub fn query(payload: &Payload, has_pages: bool) -> Result<JobQuery, Answer> {
    let fields: BTreeMap<String, Option<IgnoredAny>> = decode(payload)?;
    for (field, value) in fields {
        let problem = match field.as_str() {
            "limit" | "cursor" if has_pages => continue,
            "stages" | "name" | "key" | "maxAgeMs" | "batch" | "id"
                if has_pages || value.is_some() =>
            {
                continue;
            }
            "stages" | "name" | "key" | "maxAgeMs" | "batch" | "id" => "must not be null",
            _ => "is not a field of this query",
        };
        return Err(bad_argument(&format!("`{field:.64}` {problem}")));
    }
    decode(payload)
}

/// Checks a job's argument. `NApp.attempt` adds one level of nesting, and a worker disconnects over a message with too many.
pub fn check_depth(argument: &Payload) -> Result<(), PayloadError> {
    let nested = Payload::array(std::slice::from_ref(argument));
    Payload::from_received(nested.into_bytes()).map(drop)
}

/// Splits an array into a decoded header, a job's argument and an optional third item.
pub fn split<T: DeserializeOwned>(
    payload: &Payload,
) -> Result<(T, Payload, Option<Payload>), Answer> {
    let mut items = payload.items();
    let (header, argument) = items
        .next()
        .zip(items.next())
        .ok_or_else(|| bad_argument(&"expected an array of two items"))?;
    Ok((decode(&header)?, argument, items.next()))
}

//! Decodes the arguments of reserved requests.

use nacp_link::Answer;
use nacp_proto::{Payload, PayloadError};
use serde::de::DeserializeOwned;

use crate::failure::bad_argument;

/// Bounds the decoding that any peer can cause. Only the input in an `NApp.steer` may be larger.
const MAX_ARGUMENT: usize = 1 << 20;

pub(crate) fn decode<T: DeserializeOwned>(payload: &Payload) -> Result<T, Answer> {
    if payload.len() > MAX_ARGUMENT {
        return Err(bad_argument(&"it exceeds 1 MiB"));
    }
    payload.decode().map_err(|error| bad_argument(&error))
}

/// Checks a job's argument. `NApp.attempt` adds one level of nesting, and a worker disconnects over a message with too many.
pub(crate) fn check_depth(argument: &Payload) -> Result<(), PayloadError> {
    let nested = Payload::array(std::slice::from_ref(argument));
    Payload::from_received(nested.into_bytes()).map(drop)
}

/// Splits an array into a decoded header, a job's argument and an optional third item.
pub(crate) fn split<T: DeserializeOwned>(
    payload: &Payload,
) -> Result<(T, Payload, Option<Payload>), Answer> {
    let mut items = payload.items();
    let (header, argument) = items
        .next()
        .zip(items.next())
        .ok_or_else(|| bad_argument(&"expected an array of two items"))?;
    Ok((decode(&header)?, argument, items.next()))
}

//! Adds keys to an introduction or its response (specification, 9.2).

use nacp_proto::Payload;
use serde::Serialize;

/// Concatenates two CBOR maps of fewer than 24 entries in total.
pub(crate) fn extend(map: &Payload, keys: &impl Serialize) -> Option<Payload> {
    const MAP: u8 = 0xa0;
    let keys = Payload::new(keys).ok()?;
    let (head, entries) = map.as_cbor().split_first()?;
    let (added, more) = keys.as_cbor().split_first()?;
    let head = head.checked_add(added.checked_sub(MAP)?)?;
    Payload::from_cbor([&[head], entries, more].concat()).ok()
}

//! Reads and adds the keys of a payload that `nacp-proto`'s types do not have.

use bytes::Bytes;
use nacp_proto::Payload;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Reads them from an encoded register.
pub(crate) fn register_keys<K: DeserializeOwned>(message: Bytes) -> Option<K> {
    #[derive(Deserialize)]
    struct Register<K> {
        payload: K,
    }
    let register: Register<K> = Payload::from_cbor(message).ok()?.decode().ok()?;
    Some(register.payload)
}

/// Concatenates two CBOR maps of fewer than 24 entries in total. Decoding them instead could alter a credential.
pub(crate) fn extend(map: &Payload, keys: &impl Serialize) -> Option<Payload> {
    const MAP: u8 = 0xa0;
    let keys = Payload::binary(keys).ok()?;
    let (head, entries) = map.as_cbor().split_first()?;
    let (added, more) = keys.as_cbor().split_first()?;
    let head = head.checked_add(added.checked_sub(MAP)?)?;
    Payload::from_cbor([&[head], entries, more].concat()).ok()
}

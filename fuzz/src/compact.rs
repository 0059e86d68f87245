use bytes::{Bytes, BytesMut};
use nacp_proto::{Compact, Message};

/// Treats the input as what follows the marker of a compact message. If it decodes, it must survive re-encoding as a map
/// and back, byte for byte.
pub fn compact(data: &[u8]) {
    let bytes = Bytes::from([&[0xfc], data].concat());
    let Ok(decoded) = Message::decode(&bytes) else {
        return;
    };
    let message = decoded.into_message().unwrap();
    let mut again = Message::decode(&message.encode().to_bytes())
        .unwrap()
        .into_message()
        .unwrap();
    // CBOR need not preserve the bits of a NaN.
    again.time = message.time.filter(|time| time.is_nan()).or(again.time);
    let Some(compact) = Compact::new(&again) else {
        return assert!(message.body.payload().unwrap().len() > Compact::MAX_PAYLOAD);
    };
    let mut encoded = BytesMut::new();
    compact.encode_into(&mut encoded);
    assert_eq!(encoded, bytes);
    assert_eq!(compact.encoded_len(), bytes.len());
}

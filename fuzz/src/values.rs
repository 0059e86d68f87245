#[path = "../../nacp-proto/tests/codec/values/node.rs"]
mod node;

use ciborium::Value;
use nacp_proto::Payload;

use node::Node;

/// As CBOR, the input is read or refused, and what was read can be written. As the choices that build a value of nested shapes, it
/// arrives equal unless JSON fails too.
pub fn values(data: &[u8]) {
    if let Ok(payload) = Payload::from_received(data.to_vec()) {
        if let Ok(node) = payload.decode_with_path::<Node>() {
            check_written(&node);
        }
        if let Ok(value) = payload.to_value::<Value>() {
            check_written(&value);
        }
    } else {
        assert_eq!(Payload::try_decode::<Node>(data), None);
    }

    let mut choices = data.chunks(3);
    // The product spreads a few bytes over all 64 bits.
    let mut next = || {
        let bytes = choices.next().unwrap_or_default().iter();
        let number = bytes.fold(0, |number, byte| number << 8 | u64::from(*byte));
        number.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    };
    let sent = Node::build(&mut next, 5);
    let arrived = Payload::new(&sent).unwrap().decode::<Node>();
    if arrived.as_ref() != Ok(&sent) {
        let json = serde_json::to_string(&sent).unwrap();
        assert_ne!(serde_json::from_str(&json).ok(), Some(sent), "{arrived:?}");
    }
}

/// What the serializer accepts is portable, and is the same when it is read and written again.
fn check_written(value: &impl serde::Serialize) {
    let Ok(payload) = Payload::new(value) else {
        return;
    };
    let portable = Payload::from_cbor(payload.into_bytes()).unwrap();
    let once = Payload::new(&portable).unwrap();
    assert_eq!(Payload::new(&once).unwrap().as_cbor(), once.as_cbor());
}

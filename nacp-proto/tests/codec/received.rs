//! `Payload::from_received` accepts the same payloads as the message decoder.

use nacp_proto::{AppId, Body, Decoded, Message, MessageId, Payload, Response};

#[test]
fn a_payload_can_be_rebuilt_exactly_if_it_can_be_received() {
    let [from, to] = ["a", "b"].map(|name| AppId::new(name).unwrap());
    let id = MessageId::new("1").unwrap();
    let response = Response::ok(id.clone(), Payload::new("@@@").unwrap());
    let message = Message::new(id, from, to, Body::Response(response));
    let encoded = message.encode().to_bytes();
    let at = encoded
        .windows(4)
        .position(|item| item == b"\x63@@@")
        .unwrap();
    let (before, after) = (&encoded[..at], &encoded[at + 4..]);
    let nested = |levels| [vec![0x81; levels], vec![0]].concat();
    for (cbor, is_valid) in [
        (vec![0xa1, 0x82, 1, 2, 3], true),
        (vec![0x7f, 0x61, b'a', 0xff], true),
        (nested(127), true),
        (nested(128), false),
        (vec![], false),
        (vec![0x82, 1], false),
        (vec![1, 2], false),
    ] {
        let received = Message::decode(&[before, &cbor, after].concat().into());
        let is_received = matches!(received, Ok(Decoded::Message(_)));
        assert_eq!(is_received, is_valid, "{cbor:x?}");
        let rebuilt = Payload::from_received(cbor.clone()).ok();
        assert_eq!(
            rebuilt.as_ref().map(Payload::as_cbor),
            is_valid.then_some(&cbor[..])
        );
    }
}

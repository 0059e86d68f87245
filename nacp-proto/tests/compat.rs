//! The deprecated API of 0.1.
#![expect(deprecated, reason = "the subject of these tests")]

use nacp_proto::ciborium::Value;
use nacp_proto::{AppId, Body, Message, MessageId, Payload, Response, SmolStr, js_integer};
use serde::{Deserialize, Serialize};

#[test]
fn a_message_is_rebuilt_from_its_parts() {
    let [from, to] = ["a", "b"].map(|name| AppId::new(name).unwrap());
    let [id, parent] = ["2", "1"].map(|id| MessageId::new(id).unwrap());
    let response = Response::not_ok(parent, smol_str::SmolStr::new("busy"));
    let mut message = Message::new(id, from, to, Body::Response(response));
    message.time = Some(7.0);
    let (envelope, body) = message.clone().into_parts();
    assert_eq!((envelope.from.as_str(), envelope.to.as_str()), ("a", "b"));
    assert_eq!(Message::from_parts(envelope, body), message);
}

#[test]
fn an_id_returns_its_text() {
    for text in ["seven", "67e55044-10b1-426f-9247-bb680e5fe0c8"] {
        let id = MessageId::new(text).unwrap();
        assert_eq!(id.text_in(&mut [0; MessageId::UUID_TEXT_LEN]), text);
        assert_eq!(id.text_len(), text.len());
        assert_eq!(id.to_smol_str(), SmolStr::new_static(text));
    }
    assert_eq!(SmolStr::new_inline("seven"), "seven");
}

#[test]
fn js_integer_writes_floats_between_32_and_53_bits() {
    #[derive(Serialize, Deserialize)]
    struct Tick(#[serde(with = "js_integer")] i64);

    for (number, is_float) in [
        ((1 << 32) - 1, false),
        (1 << 32, true),
        (-(1 << 32) - 1, true),
        ((1 << 53) - 1, true),
        (1 << 53, false),
    ] {
        let tick = Tick(number);
        assert_eq!(Value::serialized(&tick).unwrap().is_float(), is_float);
        assert_eq!(
            Payload::new(&tick).unwrap().decode::<Tick>().unwrap().0,
            number
        );
    }
}

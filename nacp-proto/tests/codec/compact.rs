//! The compact envelope (specification, section 3.3).

use bytes::{Bytes, BytesMut};
use nacp_proto::{
    AppId, Body, Compact, DecodeError, Decoded, Message, MessageId, Payload, RequestKind,
    RequestOptions, Response, Signal,
};

/// The id and time of every vector.
const HEAD: &str = "11111111111111111111111111111111 4278bcfe56800000";
const PARENT: &str = "22222222222222222222222222222222";

fn bytes(hex: &str) -> Bytes {
    let digits = hex
        .replace("HEAD", HEAD)
        .replace("PARENT", PARENT)
        .replace(' ', "");
    (0..digits.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap())
        .collect()
}

const fn id(byte: u8) -> MessageId {
    MessageId::from_uuid_bytes([byte; 16])
}

fn message(body: Body) -> Message {
    let [from, to] = ["a", "b"].map(|name| AppId::new(name).unwrap());
    Message {
        time: Some(1_700_000_000_000.0),
        ..Message::new(id(0x11), from, to, body)
    }
}

fn request(kind: RequestKind, target: &str, options: Option<RequestOptions>) -> Body {
    Body::Request {
        kind,
        target: Some(target.into()),
        payload: Payload::new(&[1, 2]).unwrap(),
        options: options.map(Box::new),
    }
}

fn limit() -> RequestOptions {
    RequestOptions {
        limit_ms: Some(10_000),
        ..RequestOptions::default()
    }
}

fn response(payload: Payload) -> Response {
    Response {
        kind: Some(RequestKind::Ability),
        ..Response::ok(id(0x22), payload)
    }
}

fn vectors() -> [(&'static str, Body); 5] {
    [
        (
            "fc 00 HEAD 0161 0162 03616464 820102",
            request(RequestKind::Ability, "add", None),
        ),
        (
            "fc 01 HEAD 0000000000002710 0161 0162 03616464 820102",
            request(RequestKind::Ability, "add", Some(limit())),
        ),
        (
            "fc 02 HEAD PARENT 0161 0162 03",
            Body::Response(response(Payload::new(&3).unwrap())),
        ),
        (
            "fc 03 HEAD PARENT 0161 0162 f6",
            Body::Signal {
                parent_id: id(0x22),
                signal: Signal::Normal(Payload::null()),
            },
        ),
        (
            "fc 04 HEAD PARENT 0161 0162 33333333333333333333333333333333",
            Body::Ack {
                parent_id: id(0x22),
                more: vec![id(0x33)],
            },
        ),
    ]
}

#[test]
fn the_specifications_vectors_encode_and_decode() {
    for (hex, body) in vectors() {
        let parent = matches!(body, Body::Response(_)).then_some(id(0x22));
        let (message, mut encoded) = (message(body), BytesMut::new());
        let compact = Compact::new(&message).unwrap();
        compact.encode_into(&mut encoded);
        assert_eq!(encoded, bytes(hex), "{hex}");
        assert_eq!(compact.encoded_len(), encoded.len());
        assert_eq!(Compact::response_parent(&encoded), parent);
        assert_eq!(Message::decode(&bytes(hex)), Ok(Decoded::Message(message)));
    }
}

#[test]
fn an_invalid_field_is_named() {
    for (hex, field) in [
        ("fc 05 HEAD PARENT 0161 0162 03", "form"),
        ("fc 00 11", "id"),
        ("fc 00 PARENT 42", "t"),
        ("fc 01 HEAD 00", "limit"),
        ("fc 02 HEAD 22", "parentId"),
        ("fc 02 HEAD PARENT 00 0162 03", "from"),
        ("fc 02 HEAD PARENT 0161 01ff 03", "to"),
        ("fc 00 HEAD 0161 0162 0361", "target"),
        ("fc 02 HEAD PARENT 0161 0162", "payload"),
        ("fc 02 HEAD PARENT 0161 0162 0303", "payload"),
        ("fc 04 HEAD PARENT 0161 0162 33", "more"),
    ] {
        assert_eq!(
            Message::decode(&bytes(hex)),
            Err(DecodeError::Compact { field }),
            "{hex}"
        );
    }
}

#[test]
fn a_message_that_would_lose_a_field_has_no_compact_form() {
    let ability = |options| request(RequestKind::Ability, "add", Some(options));
    let text_id = MessageId::new("m1").unwrap();
    for body in [
        request(RequestKind::Event, "add", None),
        request(RequestKind::Ability, &"x".repeat(256), None),
        ability(RequestOptions {
            key: Some("k".into()),
            ..limit()
        }),
        ability(RequestOptions {
            parent_id: Some(id(1)),
            ..limit()
        }),
        ability(RequestOptions {
            headers: [("k".into(), "v".into())].into(),
            ..limit()
        }),
        Body::Response(Response::not_ok(id(1), "forbidden")),
        Body::Response(Response {
            seq: Some(0),
            ..response(Payload::null())
        }),
        Body::Signal {
            parent_id: id(1),
            signal: Signal::Abort,
        },
        Body::Ack {
            parent_id: id(1),
            more: vec![text_id],
        },
    ] {
        let message = message(body);
        assert!(Compact::new(&message).is_none(), "{message:?}");
    }
}

#[test]
fn a_payload_of_more_than_4096_bytes_has_no_compact_form() {
    let fits = |len| {
        Compact::new(&message(Body::Response(response(Payload::byte_string(
            vec![0; len],
        )))))
        .is_some()
    };
    // A byte string of this length has a head of three bytes.
    assert_eq!([4093, 4094].map(fits), [true, false]);
}

#[test]
fn the_previous_message_does_not_change_the_result() {
    let previous = Decoded::Message(message(Body::Unregister));
    for apps in ["0161 0162", "0162 0161", "026161 0162", "0161 01ff"] {
        let next = bytes(&format!("fc 02 HEAD PARENT {apps} 03"));
        assert_eq!(
            Message::decode_after(&next, Some(&previous)),
            Message::decode(&next)
        );
    }
}

#[test]
fn an_ack_has_at_most_1024_more_ids() {
    let error = |more| {
        Message::decode(&bytes(&format!(
            "fc 04 HEAD PARENT 0161 0162 {}",
            PARENT.repeat(more)
        )))
        .err()
    };
    assert_eq!(
        [1024, 1025].map(error),
        [None, Some(DecodeError::Compact { field: "more" })]
    );
}

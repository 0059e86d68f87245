//! The path in a decode error.

use std::collections::BTreeMap;
use std::net::IpAddr;

use nacp_proto::{Payload, PayloadReadError};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

data! {
    #[serde(deny_unknown_fields)]
    struct Line { price: u16, quantity: u16 }
    struct Order { lines: Vec<Line> }
    enum Tree { Leaf(u8), Node(Box<Self>) }
    #[serde(tag = "type")]
    enum Command { Place(Order) }
    struct Flat { #[serde(flatten)] order: Order }
}

fn error<T: DeserializeOwned>(sent: &Value) -> String {
    let decoded = Payload::new(sent).unwrap().decode_with_path::<T>();
    decoded.err().unwrap().to_string()
}

fn received(hex: &str) -> Payload {
    Payload::from_received(hex::decode(hex).unwrap()).unwrap()
}

fn order(line: &Value) -> Value {
    json!({"type": "Place", "lines": [{"price": 1, "quantity": 1}, line]})
}

#[test]
fn a_wrong_value_is_named_also_in_tagged_and_flattened_types() {
    for bad in [
        json!("2"),
        json!(70_000),
        json!(-1),
        json!(0.5),
        json!(null),
        json!(true),
    ] {
        let sent = order(&json!({"price": 1, "quantity": bad}));
        for error in [
            error::<Order>(&sent),
            error::<Command>(&sent),
            error::<Flat>(&sent),
        ] {
            assert!(error.starts_with("lines[1].quantity: "), "{error}");
        }
    }
}

#[test]
fn equal_values_in_a_tagged_type_are_named_by_what_contains_them() {
    let sent = json!([order(&json!({"price": "2", "quantity": "2"}))]);
    assert_eq!(
        error::<Vec<Command>>(&sent),
        r#"[0].lines[1]: invalid type: string "2", expected u16"#
    );
}

#[test]
fn a_fault_of_a_container_does_not_blame_its_last_item() {
    for (line, expected) in [
        (json!({"price": 1}), "missing field `quantity`"),
        (json!({}), "missing field `price`"),
        (
            json!({"a": 1}),
            "unknown field `a`, expected `price` or `quantity`",
        ),
        (
            json!([1, 1]),
            "invalid type: sequence, expected struct Line (send a map of its fields)",
        ),
    ] {
        assert_eq!(
            error::<Order>(&order(&line)),
            format!("lines[1]: {expected}")
        );
    }
    assert_eq!(error::<Order>(&json!({"a": [1]})), "missing field `lines`");
    assert_eq!(
        error::<Vec<(u8,)>>(&json!([[1, 2]])),
        "[0]: more items than expected"
    );
}

#[test]
fn the_path_is_that_of_the_reading_that_got_furthest() {
    let sent = Payload::new(&("::1", bytes::Bytes::from_static(b"a"), true)).unwrap();
    let error = sent.decode::<(IpAddr, Value, u8)>().unwrap_err();
    assert_eq!(
        error.to_string(),
        "[2]: invalid type: boolean `true`, expected u8"
    );
}

#[test]
fn decode_keeps_the_variants_that_have_no_room_for_a_path() {
    // A tagged map of indefinite length: {-2: [1, 256]}.
    let sent = received("d90103bf219f01190100ffff");
    type Map = BTreeMap<i8, Vec<u8>>;
    assert_eq!(sent.decode::<Map>(), Err(PayloadReadError::TooWide));
    let error = sent.decode_with_path::<Map>().unwrap_err();
    assert_eq!(
        error.to_string(),
        "[-2][1]: the number does not fit the requested type"
    );
    let error = received("8161ff")
        .decode_with_path::<Vec<String>>()
        .unwrap_err();
    assert_eq!(error.to_string(), "[0]: a string is not valid UTF-8");
}

#[test]
fn keys_are_escaped_and_errors_are_short() {
    const FAULT: &str = "invalid type: unit value, expected u8";
    let keyed = |key: &str| error::<BTreeMap<String, u8>>(&json!({key: null}));
    assert_eq!(
        keyed("a.\"\n\u{202e}"),
        format!(r#"["a.\"\n\u{{202e}}"]: {FAULT}"#)
    );
    assert_eq!(keyed(""), format!(r#"[""]: {FAULT}"#));
    assert_eq!(
        keyed(&"é".repeat(9999)),
        format!(r#"["{}…"]: {FAULT}"#, "é".repeat(40))
    );

    let deep = (0..120).fold(json!({"Leaf": null}), |tree, _| json!({"Node": tree}));
    let nodes = ".Node".repeat(5);
    assert_eq!(
        error::<Tree>(&deep),
        format!("Node{nodes}…{nodes}.Leaf: {FAULT}")
    );

    let unknown = error::<Line>(&json!({"é\u{1b}".repeat(9999): 1}));
    assert!(
        unknown.len() < 4096 && !unknown.contains('\u{1b}'),
        "{unknown}"
    );
    assert!(
        unknown.ends_with("expected `price` or `quantity`"),
        "{unknown}"
    );
}

#[test]
fn no_damaged_payload_causes_a_panic() {
    let sent = Payload::new(&order(&json!({"7": [1_u64 << 40], "price": "7"}))).unwrap();
    for (at, byte) in (0..sent.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
        let mut cbor = sent.as_cbor().to_vec();
        cbor[at] = byte;
        if let Ok(payload) = Payload::from_received(cbor) {
            let _ = (payload.decode::<Flat>(), payload.decode::<Value>());
        }
    }
}

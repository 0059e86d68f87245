//! Arguments that people write.

use std::collections::BTreeMap;
use std::net::IpAddr;

use nacp_proto::{Payload, UnknownFields};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Argument {
    #[serde(alias = "sum")]
    amount: Option<u32>,
    retired: IgnoredAny,
    address: Option<IpAddr>,
    shapes: Vec<Shape>,
    labels: BTreeMap<String, IgnoredAny>,
    any: Value,
}

#[derive(Deserialize)]
enum Shape {
    Dot {},
}

fn refusal(json: &Value) -> Option<String> {
    let payload = Payload::new(json).unwrap();
    let decode = |unknown| payload.decode_argument::<Argument>(unknown).err();
    assert_eq!(decode(UnknownFields::Ignore), None);
    Some(decode(UnknownFields::Refuse)?.to_string())
}

#[test]
fn an_alias_a_retired_field_and_the_keys_of_a_map_are_known() {
    let json = json!({"sum": 1, "retired": {"a": 1}, "labels": {"b": 2}, "any": {"c": 3}});
    assert_eq!(refusal(&json), None);
}

#[test]
fn an_unknown_field_is_named_with_its_path_in_either_form() {
    let known = "expected one of `amount`, `sum`, `retired`, `address`, `shapes`, `labels`, `any`";
    for (json, expected) in [
        (
            json!({"ammount": 5}),
            format!("unknown field `ammount`, {known}"),
        ),
        (
            json!({"address": "::1", "z\n": 5}),
            format!("unknown field `z\\n`, {known}"),
        ),
        (
            json!({"shapes": [{"Dot": {"x": 1}}]}),
            "shapes[0].Dot: unknown field `x`, there are no fields".to_owned(),
        ),
    ] {
        assert_eq!(refusal(&json), Some(expected));
    }
}

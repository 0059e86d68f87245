//! Reads what users type or pipe in, and converts between payloads and JSON.
//!
//! What JSON lacks is written as an object with one key: `{"$bytes": "hex"}`, `{"$float": "NaN"}`,
//! `{"$bigint": "digits"}`, `{"$map": [[key, value], ..]}` and `{"$tag": number, "value": ..}`. All of
//! them are read too.
//!
//! Both directions transcode without a tree, which would take many times the memory and lose the order of keys.

pub(crate) mod argument;
mod bigint;
mod cursor;
pub(crate) mod duration;
mod from_json;
pub(crate) mod input;
pub(crate) mod items;
pub(crate) mod label;
pub(crate) mod overflow;
pub(crate) mod share;
pub(crate) mod size;
mod syntax;
pub(crate) mod template;
mod to_json;
pub(crate) mod toml_text;

use nacp::proto::{Headers, Payload, READABLE_FORM, UnknownFields};

pub use from_json::{ValueError, payload};
pub use syntax::SyntaxError;
pub use to_json::Json;
pub(crate) use to_json::{shown, shown_answer, to_json};

/// Returns the headers of a request whose argument a person has written, and whose result is shown as JSON.
pub(crate) fn headers() -> Headers {
    let (name, value) = READABLE_FORM;
    let mut headers = Headers::from([(name.to_owned(), value.to_owned())]);
    UnknownFields::Refuse.set_in(&mut headers);
    headers
}

/// Returns whether `text` is a bare word, such as the version `1.10`, that is spelled otherwise as the `value` for which it was taken.
pub(crate) fn is_respelled(text: &str, value: &Payload) -> bool {
    let text = text.trim();
    !text.starts_with(['{', '[', '"']) && Json::new(value).to_string() != text
}

#[cfg(test)]
mod tests {
    use super::{Json, payload, shown};
    use nacp::proto::Payload;
    use serde_json::json;

    fn cbor(json: &str) -> String {
        hex::encode(payload(json).unwrap().as_cbor())
    }

    #[test]
    fn what_is_written_as_json_is_shown_as_the_same_json() {
        for text in [
            r#"{"a":1,"b":[true,null,"x",-3,2.5]}"#,
            r#"{"$bytes":"00ff"}"#,
            r#"{"$float":"NaN"}"#,
            r#"{"$float":"-inf"}"#,
            r#"{"$bigint":"-18446744073709551616"}"#,
            r#"{"$map":[[1,"one"],[true,2]]}"#,
            r#"{"$tag":1,"value":1700000000}"#,
            "9007199254740993",
            "1700000000000",
        ] {
            let value: serde_json::Value = serde_json::from_str(text).unwrap();
            assert_eq!(shown(&payload(text).unwrap()), value, "{text}");
        }
    }

    #[test]
    fn numbers_and_the_order_of_keys_survive_a_round_trip() {
        for text in [
            r#"{"z":1.0,"a":{"y":1,"b":-0.0}}"#,
            "[0.9856906946328695,4294967295.0,4294967296,-4294967297,9007199254740992,0.1,-2.0]",
            "[1267650600228229401496703205376,-9223372036854775809,-18446744073709551617]",
            r#"{"$map":[[2,1.0],["a",{"$tag":7,"value":{"b":1,"a":2}}]]}"#,
            r#"{"$bytes":1,"$tag":"é\n"}"#,
            &"9".repeat(400),
            &format!("[{}0]", "0,".repeat(300)),
        ] {
            let sent = payload(text).unwrap();
            assert_eq!(Json::new(&sent).to_string(), text);
            // Progress and checkpoints take this path through serde.
            let nested: Payload = Payload::new(&sent).unwrap().decode().unwrap();
            assert_eq!(Json::new(&nested).to_string(), text);
        }
    }

    #[test]
    fn what_a_payload_would_lose_is_refused() {
        let error = |json: &str| payload(json).unwrap_err().to_string();
        assert_eq!(
            error(r#"[{"b":1,"a":2,"\u0062":3}]"#),
            r#"ambiguous: the field "b" appears twice"#
        );
        assert_eq!(
            error(r#"{"a":1e-400}"#),
            "not exact: a float would round 1e-400 to 0.0; shorten it, or send a string"
        );
        assert_eq!(cbor("0.10000000000000001"), cbor("0.1"));
    }

    #[test]
    fn every_encoding_of_a_value_is_written_alike() {
        for (cbor, json) in [
            ("bf7f61616162ff9f01f7ffff", r#"{"ab":[1,null]}"#),
            ("bf015f41014102ffff", r#"{"$map":[[1,{"$bytes":"0102"}]]}"#),
            ("82fa4f800000fbc1e65a0bc0000000", "[4294967296,-3000000000]"),
            ("c24101", "1"),
            ("c201", r#"{"$tag":2,"value":1}"#),
            ("8161ff", r#"{"$cbor":"8161ff"}"#),
            ("81f0", r#"{"$cbor":"81f0"}"#),
        ] {
            let received = Payload::from_received(hex::decode(cbor).unwrap()).unwrap();
            assert_eq!(Json::new(&received).to_string(), json);
        }
    }

    #[test]
    fn what_has_no_value_is_refused() {
        let error = |json: &str| payload(json).unwrap_err().to_string();
        assert_eq!(
            error(&("[".repeat(9999) + &"]".repeat(9999))),
            "nested more than 126 levels deep"
        );
        assert!(error("[1e999]").starts_with("not JSON: number out of range"));
        assert_eq!(
            error(r#"{"$map":[[1]]}"#),
            "`$map` does not hold pairs of a key and a value"
        );
    }

    #[test]
    fn nothing_is_the_empty_map_and_null_stays_null() {
        assert_eq!(cbor(" \n"), "a0");
        assert_eq!(cbor("null"), "f6");
    }

    #[test]
    fn integers_that_javascript_holds_exactly_never_reach_it_as_bigint() {
        assert_eq!(cbor("4294967295"), "1affffffff");
        assert_eq!(cbor("-4294967296"), "3affffffff");
        assert_eq!(cbor("4294967296"), "fb41f0000000000000");
        assert_eq!(cbor("9007199254740993"), "1b0020000000000001");
    }

    #[test]
    fn bytes_and_their_javascript_form_show_alike() {
        let tagged = Payload::from_cbor(hex::decode("d8404200ff").unwrap()).unwrap();
        assert_eq!(shown(&tagged), json!({"$bytes": "00ff"}));
    }

    #[test]
    fn a_form_that_holds_something_else_is_named() {
        let error = payload(r#"{"$bytes":"0g"}"#).unwrap_err().to_string();
        assert_eq!(error, "`$bytes` does not hold hexadecimal digits");
        assert!(
            payload("{")
                .unwrap_err()
                .to_string()
                .starts_with("not JSON: ")
        );
    }

    #[test]
    fn an_answer_has_the_keys_and_dates_of_a_schema() {
        for (sent, answer) in [
            (
                r#"{"$map":[[-1,1],[true,2],["a",3],[5000000000,4]]}"#,
                r#"{"-1":1,"true":2,"a":3,"5000000000":4}"#,
            ),
            (
                r#"{"$map":[[{"$tag":1,"value":7},{"$tag":1,"value":-1.5}]]}"#,
                r#"{"7000":-1500}"#,
            ),
            (
                r#"{"$map":[[1,{"$map":[[2,{}],[null,{"$map":[[3,4]]}]]}]]}"#,
                r#"{"1":{"$map":[[2,{}],[null,{"3":4}]]}}"#,
            ),
            (r#"{"$tag":1,"value":"a"}"#, r#"{"$tag":1,"value":"a"}"#),
            (
                r#"{"$map":[["1","a"],[1,"b"]]}"#,
                r#"{"$map":[["1","a"],[1,"b"]]}"#,
            ),
            (
                r#"{"$map":[[{"$tag":1,"value":7},1],[7000,2]]}"#,
                r#"{"$map":[[7000,1],[7000,2]]}"#,
            ),
        ] {
            assert_eq!(Json::answer(&payload(sent).unwrap()).to_string(), answer);
        }
    }
}

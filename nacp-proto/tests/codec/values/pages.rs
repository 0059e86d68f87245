//! What a page could send as JSON decodes to the same value, and a value has the shape of JSON (specification, 3.1.10).
//!
//! The last tests list the exceptions.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroI64;
use std::time::Duration;

use bytes::Bytes;
use chrono::{DateTime, FixedOffset, NaiveDate, Utc};
use nacp_proto::{EpochMillis, Payload, PayloadReadError};
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRng, TestRunner};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use uuid::Uuid;

use super::javascript::{Js, has_shape, iso};

const SEED: u64 = 1;
const CASES: usize = 1500;
const MILLIS: i64 = 1_767_323_045_678;

data! {
    // One enum for all values keeps the number of generic instances small.
    enum Leaf {
        I8(i8), I16(i16), I32(i32), I64(i64), I128(i128), U8(u8), U16(u16), U32(u32), U64(u64), U128(u128), F32(f32), F64(f64),
        NonZero(NonZeroI64), Bool(bool), Char(char), Text(String), Unit(()), Marker(Marker), Maybe(Option<Option<i64>>),
        Tuple((u8, f32, Option<char>)), Newtype(Port), Pair(Pair), Array([u8; 2]), Set(BTreeSet<i64>), Octets(Vec<u8>), Bytes(Bytes),
        ByNumber(BTreeMap<i64, u8>), ByWide(BTreeMap<u128, u8>), ByBool(BTreeMap<bool, u8>), ByPort(BTreeMap<Port, u8>),
        ByChar(BTreeMap<char, u8>), ById(BTreeMap<Uuid, u8>), ByIp(BTreeMap<IpAddr, u8>), ByText(BTreeMap<String, u8>),
        ByColour(BTreeMap<Colour, u8>), ByRatio(BTreeMap<Ratio, u8>),
        External(External), Internal(Internal), Adjacent(Adjacent), Untagged(Untagged), Settings(Settings), Json(Value),
        Id(Uuid), Ip(IpAddr), V4(Ipv4Addr), Socket(SocketAddr), Duration(Duration),
        Time(DateTime<Utc>), Zoned(DateTime<FixedOffset>), Day(NaiveDate), Millis(EpochMillis),
    }
    struct Marker;
    struct Pair(i64, Option<f32>);
    #[derive(Eq, PartialOrd, Ord)] struct Port(u16);
    #[derive(Eq, PartialOrd, Ord)] enum Colour { Red, Green }
    struct Ratio(f64);
    enum External { Unit, New(u64), Pair(u8, f32), Named { n: i64 } }
    #[serde(tag = "type")] enum Internal { Unit, Named { n: i64, x: f32 }, At { at: DateTime<Utc>, id: Option<Uuid> } }
    #[serde(tag = "t", content = "c")] enum Adjacent { Unit, New(i64), Pair(Uuid, f32), At { at: DateTime<Utc> } }
    #[serde(untagged)] enum Untagged { Int(i64), Float(f64), Id(Uuid), Text(String), Nothing }
    struct Settings { #[serde(default)] retries: u32, note: Option<String>, #[serde(flatten)] rest: BTreeMap<String, f32> }

    struct Field<T> { value: T }
    struct Flat<T> { #[serde(flatten)] rest: T }
    #[serde(tag = "t")] enum Tagged<T> { It(T) }
    #[serde(tag = "t", content = "c")] enum Beside { It(Leaves) }
    #[serde(untagged)] enum Either<A, B> { First(A), Second(B) }
    enum Shape { Plain(Leaves), Adjacent(Beside), Internal(Tagged<Leaves>), Untagged(Either<bool, Leaves>), Flat(Flat<Leaves>) }
}

type Leaves = Field<Vec<Leaf>>;

impl Eq for Ratio {}

impl Ord for Ratio {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Ratio {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The variants of [`Leaf`], and the JSON that they take. [`Page::value`] fills in the strings that start with `$`.
const TEMPLATES: [(&str, &str); 18] = [
    (
        "I8 I16 I32 I64 U8 U16 U32 U64 F32 F64 NonZero Newtype Maybe Millis",
        r#"["$number"]"#,
    ),
    ("I128 U128 F32 F64", r#"["$number", "$huge"]"#),
    ("Bool Char Text Unit Marker Maybe", r#"["$atom"]"#),
    (
        "Tuple Pair",
        r#"[["$byte", "$number", "$atom"], ["$number", "$number"]]"#,
    ),
    (
        "Array Set Octets Bytes",
        r#"[[], ["$byte", "$byte"], ["$byte", "$number", "$byte"]]"#,
    ),
    (
        "ByNumber ByWide ByPort ByText ByRatio",
        r#"[{"$number": 1}, {"$byte": "$byte", "$number": 2}]"#,
    ),
    (
        "ByChar ByColour ByText",
        r#"[{"true": 1}, {"7": 1, "é": 2}, {"Red": "$byte"}]"#,
    ),
    ("ByBool", r#"[{}, {"true": 1, "false": "$byte"}]"#),
    ("ById ByIp", r#"[{"$id": "$byte"}, {"$ip": "$byte"}]"#),
    (
        "External",
        r#"["Unit", {"Unit": null}, {"New": "$number"}, {"Pair": ["$byte", "$number"]}, {"Named": {"n": "$number"}}]"#,
    ),
    (
        "Internal",
        r#"[{"type": "Unit"}, {"type": "Named", "n": "$number", "x": "$number"}, {"type": "At", "at": "$date", "id": "$id"}]"#,
    ),
    (
        "Adjacent",
        r#"[{"t": "Unit"}, {"t": "New", "c": "$number"}, {"t": "Pair", "c": ["$id", "$number"]}, {"t": "At", "c": {"at": "$date"}}]"#,
    ),
    (
        "Untagged Json",
        r#"["$plain", "$id", {"a": ["$plain", "$plain"], "1": "$plain"}]"#,
    ),
    (
        "Settings",
        r#"[{}, {"retries": "$number", "note": "$atom"}, {"1": "$number", "x": "$number"}]"#,
    ),
    (
        "Id Ip V4 Socket",
        r#"["$id", "$ip", "127.0.0.1:80", "[::1]:443"]"#,
    ),
    ("Duration", r#"[{"secs": "$number", "nanos": "$byte"}]"#),
    (
        "Time Zoned Text",
        r#"["$date", "$date", "2026-01-02T03:04:05+05:30"]"#,
    ),
    ("Day", r#"["2026-01-02"]"#),
];

/// Generates what a page might send. Much of it is wrong for its type, and `serde_json` decides what is not.
struct Page(TestRng);

impl Page {
    fn below(&mut self, count: usize) -> usize {
        self.0.next_u32() as usize % count
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }

    fn signed(&mut self) -> i64 {
        self.0.next_u64().cast_signed() >> self.below(64)
    }

    fn number(&mut self) -> Js {
        let limit = 1_i128 << self.pick(&[0, 7, 8, 15, 16, 24, 31, 32, 32, 53, 63, 64]);
        let near = (limit + self.pick(&[-1, 0, 1])) * self.pick(&[1, -1]);
        let random = self.signed();
        let integer = self.pick(&[near, near, random.into()]);
        match self.below(8) {
            0 => Js::Number(self.pick(&[-0.0, -0.0, 0.1, 1e-50, 1e21, 3e38, 123_456_789.5])),
            1 => Js::Number(random as f64 / 1000.0),
            2 | 3 => Js::BigInt(integer),
            _ => Js::Number(integer as f64),
        }
    }

    fn atom(&mut self) -> Js {
        match self.below(5) {
            0 => self.pick(&[Js::Null, Js::Undefined]),
            1 => self.pick(&[Js::Bool(true), Js::Bool(false)]),
            2 => self.number(),
            _ => Js::Text(
                self.pick(&["", "7", "😀", "true", "sixteen letters!", "\u{feff}a\0"])
                    .into(),
            ),
        }
    }

    fn date(&mut self) -> Js {
        // A float of seconds holds milliseconds up to 2^42.
        let millis = self.signed() % (1000 << 42);
        let millis = self.pick(&[millis, millis / 1000 * 1000, MILLIS]);
        self.pick(&[Js::Date(millis), Js::Text(iso(millis))])
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only numbers are exceptions"
    )]
    fn value(&mut self, placeholder: &str) -> Js {
        match placeholder {
            "$number" => self.number(),
            "$byte" => Js::Number(self.below(256) as f64),
            "$huge" => Js::BigInt(i128::from(self.signed()) << 60 | 1),
            "$atom" => self.atom(),
            "$date" => self.date(),
            "$id" => Js::Text(Uuid::from_u64_pair(self.0.next_u64(), 1).to_string()),
            "$ip" => Js::Text(self.pick(&["127.0.0.1", "::1", "fe80::1:2"]).into()),
            // Without the exceptions that the last tests list for types that take any number.
            "$plain" => match self.atom() {
                Js::Number(n) if n == 0.0 || n == -4_294_967_296.0 => Js::Number(n.abs()),
                Js::BigInt(n) if serde_json::Number::from_i128(n).is_none() => Js::Number(n as f64),
                atom => atom,
            },
            text => Js::Text(text.into()),
        }
    }

    fn fill(&mut self, template: &Value) -> Js {
        match template {
            Value::Null => Js::Null,
            Value::Bool(value) => Js::Bool(*value),
            Value::Number(n) => Js::Number(n.as_f64().unwrap()),
            Value::String(text) => self.value(text),
            Value::Array(items) => Js::Array(items.iter().map(|it| self.fill(it)).collect()),
            Value::Object(fields) => {
                let entry = |(key, value): (&String, _)| {
                    let key = self.value(key).stringify().replace('"', "");
                    (key, self.fill(value))
                };
                let unique: BTreeMap<_, _> = fields.iter().map(entry).collect();
                self.vary(unique.into_iter().collect())
            }
        }
    }

    /// Reorders an object, which can put a tag behind its content, and sometimes leaves a property undefined.
    fn vary(&mut self, mut entries: Vec<(String, Js)>) -> Js {
        let turn = self.below(entries.len() + 1);
        entries.rotate_left(turn);
        if self.below(8) == 0
            && let Some((_, value)) = entries.first_mut()
        {
            *value = Js::Undefined;
        }
        Js::Object(entries)
    }

    /// Returns a value that `serde_json` takes as the variant that it names.
    fn leaf(&mut self, templates: &[(&'static str, Vec<Value>)]) -> (&'static str, Js) {
        let (name, choices) = &templates[self.below(templates.len())];
        loop {
            let template = &choices[self.below(choices.len())];
            let leaf = Js::object([(name, self.fill(template))]);
            if serde_json::from_str::<Leaf>(&leaf.stringify()).is_ok() {
                return (name, leaf);
            }
        }
    }

    fn shapes(&mut self, leaves: Vec<Js>) -> [Js; 5] {
        let (value, tag) = (Js::Array(leaves), Js::Text("It".into()));
        let unknown = self.pick(&["$atom", "$atom", "$atom", "$date"]);
        let unknown = self.value(unknown);
        let fields = Js::object([("value", value.clone()), ("unknown", unknown.clone())]);
        let mut beside = [("t", tag.clone()), ("c", fields.clone())];
        beside.rotate_left(self.below(2));
        [
            ("Plain", fields.clone()),
            ("Adjacent", Js::object(beside)),
            (
                "Internal",
                Js::object([("value", value), ("t", tag), ("unknown", unknown)]),
            ),
            ("Untagged", fields.clone()),
            ("Flat", fields),
        ]
        .map(|entry| Js::object([entry]))
    }
}

fn templates() -> Vec<(&'static str, Vec<Value>)> {
    let rows = TEMPLATES.iter().flat_map(|(names, choices)| {
        let choices: Vec<Value> = serde_json::from_str(choices).unwrap();
        names.split(' ').map(move |name| (name, choices.clone()))
    });
    rows.collect()
}

/// Returns how a value differs from its JSON, apart from its keys and dates.
fn difference_in_shape(shape: &Shape) -> Option<String> {
    // It has no integers beyond 64 bits.
    let json = serde_json::to_value(shape).ok()?;
    let sent = super::form::Form::Quoted
        .encode(shape)
        .unwrap()
        .to_value()
        .unwrap();
    (!has_shape(&sent, &json)).then(|| format!("{json} is sent as {sent:?}"))
}

#[test]
fn what_serde_json_decodes_has_the_same_value_here_and_returns_in_the_same_shape() {
    let config = ProptestConfig {
        rng_seed: RngSeed::Fixed(SEED),
        ..ProptestConfig::default()
    };
    let (mut page, templates) = (Page(TestRunner::new(config).new_rng()), templates());
    let (mut failures, mut reached) = (Vec::new(), BTreeSet::new());
    for _ in 0..CASES {
        let leaves = (0..=page.below(4)).map(|_| page.leaf(&templates));
        let (names, leaves): (Vec<_>, Vec<_>) = leaves.unzip();
        for (kind, sent) in page.shapes(leaves).into_iter().enumerate() {
            let json = sent.stringify();
            let Ok(expected) = serde_json::from_str::<Shape>(&json) else {
                continue;
            };
            reached.extend(names.iter().map(|name| (kind, *name)));
            let decoded = sent.encode().decode::<Shape>();
            if decoded.as_ref() != Ok(&expected) {
                failures.push(format!("{json} from {sent:?} is {decoded:?}"));
            }
            // See `a_value_differs_from_json_in_floats_and_bytes`.
            if !names.contains(&"ByRatio") {
                failures.extend(difference_in_shape(&expected));
            }
        }
    }
    failures.sort_by_key(String::len);
    let shortest = failures[..failures.len().min(20)].join("\n");
    assert_eq!(failures.len(), 0, "seed {SEED}:\n{shortest}");
    let names: BTreeSet<_> = templates.iter().map(|(name, _)| *name).collect();
    let lacks = |name: &&str| (0..5).any(|kind| !reached.contains(&(kind, *name)));
    let lacking: Vec<_> = names.into_iter().filter(lacks).collect();
    assert_eq!(
        lacking,
        ["I128", "U128"],
        "serde's buffer has no such integers"
    );
}

fn decode<T: DeserializeOwned>(sent: &Js) -> Result<T, String> {
    sent.encode().decode().map_err(|error| error.to_string())
}

/// Decodes a value inside serde's buffer.
fn buffered<T: DeserializeOwned>(value: Js) -> Result<T, String> {
    let sent = Js::object([("value", value)]);
    decode(&sent).map(|it: Flat<Field<T>>| it.rest.value)
}

fn time(millis: i64) -> DateTime<Utc> {
    DateTime::from_timestamp_millis(millis).unwrap()
}

#[test]
fn an_integer_is_rounded_to_the_nearest_float() {
    assert_eq!(decode(&Js::Number(123_456_789.0)), Ok(123_456_792_f32));
    assert_eq!(decode(&Js::Number(-16_777_217.0)), Ok(-16_777_216_f32));
    assert_eq!(
        decode(&Js::BigInt((1 << 53) + 1)),
        Ok(9_007_199_254_740_992_f64)
    );
    let largest = Payload::new(&u128::MAX).unwrap();
    assert_eq!(largest.decode::<f32>(), Err(PayloadReadError::TooWide));
}

#[test]
fn the_integers_that_javascript_sends_as_floats_decode_in_a_buffered_type() {
    assert_eq!(buffered(Js::Number(-0.0)), Ok(0_u8));
    assert_eq!(
        buffered(Js::Number(-4_294_967_296.0)),
        Ok(-4_294_967_296_i64)
    );
}

#[test]
fn a_date_is_its_iso_text_for_a_type_that_takes_no_number() {
    for (millis, text) in [
        (0, "1970-01-01T00:00:00.000Z"),
        (-1, "1969-12-31T23:59:59.999Z"),
        (MILLIS, "2026-01-02T03:04:05.678Z"),
        (951_782_400_000, "2000-02-29T00:00:00.000Z"),
        (-62_167_219_200_000, "0000-01-01T00:00:00.000Z"),
        (-62_167_219_200_001, "-000001-12-31T23:59:59.999Z"),
        (253_402_300_800_000, "+010000-01-01T00:00:00.000Z"),
        (8_640_000_000_000_000, "+275760-09-13T00:00:00.000Z"),
        (-8_640_000_000_000_000, "-271821-04-20T00:00:00.000Z"),
    ] {
        assert_eq!(decode::<String>(&Js::Date(millis)).as_deref(), Ok(text));
        assert_eq!(buffered::<String>(Js::Date(millis)).as_deref(), Ok(text));
    }
}

#[test]
fn what_no_date_can_hold_is_no_text() {
    // NaN, infinity, a second beyond the last `Date`, the extremes of 64 bits, null, and a date of a date.
    for hex in [
        "c1f97e00",
        "c1f97c00",
        "c11b000007dba8218001",
        "c11bffffffffffffffff",
        "c13b7fffffffffffffff",
        "c1f6",
        "c1c1f6",
    ] {
        let payload = Payload::from_cbor(hex::decode(hex).unwrap()).unwrap();
        assert!(payload.decode::<String>().is_err(), "{hex}");
    }
}

#[test]
fn epoch_millis_keeps_its_value_beside_a_value_that_is_coerced() {
    let (date, rounded) = (Js::Date(MILLIS), Js::Number(16_777_217.0));
    let field = Js::object([("value", date.clone())]);
    let sent = Js::Array(vec![date.clone(), date, field, rounded]);
    let rest = Some(Field {
        value: EpochMillis(MILLIS),
    });
    let expected = (
        time(MILLIS),
        EpochMillis(MILLIS),
        Flat { rest },
        16_777_216_f32,
    );
    assert_eq!(decode(&sent), Ok(expected));
}

#[test]
fn text_that_an_integer_refuses_is_not_mistaken_for_a_date() {
    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(untagged)]
    enum Id {
        Number(i64),
        Text(String),
    }
    let sent = Js::Array(vec![Js::Text("XYZ".into()), Js::Date(MILLIS)]);
    assert_eq!(buffered(sent), Ok((Id::Text("XYZ".into()), time(MILLIS))));
}

#[test]
fn an_error_behind_a_date_names_the_actual_fault() {
    let sent = Js::Array(vec![Js::Date(MILLIS), Js::Bool(true)]);
    let fault = "[1]: invalid type: boolean `true`, expected u8";
    assert_eq!(decode::<(DateTime<Utc>, u8)>(&sent).unwrap_err(), fault);
    let fault = format!("value{fault}");
    assert_eq!(
        buffered::<(DateTime<Utc>, u8)>(sent.clone()).unwrap_err(),
        fault
    );
    assert_eq!(buffered::<(EpochMillis, u8)>(sent).unwrap_err(), fault);
}

#[test]
fn a_type_that_takes_an_item_as_it_is_keeps_that_value() {
    let (date, seconds) = (Js::Date(7000), 7_u64);
    assert_eq!(decode(&date), Ok(seconds));
    assert_eq!(decode(&Js::Date(7001)), Ok(7.001));
    assert_eq!(buffered(date.clone()), Ok(1000 * seconds));
    assert_eq!(decode(&date), Ok(Untagged::Int(7000)));
    let field = Js::object([("value", date)]);
    assert_eq!(decode(&field), Ok(Field { value: json!(7000) }));
    for float in [-0.0, -4_294_967_296.0] {
        assert_eq!(decode(&Js::Number(float)), Ok(Untagged::Float(float)));
        assert_eq!(decode(&Js::Number(float)), Ok(json!(float)));
    }
}

#[test]
fn a_date_reaches_a_flattened_option_as_whatever_that_holds() {
    fn flattened<T: DeserializeOwned>(value: Js) -> Option<T> {
        let flat: Flat<Option<Field<T>>> = decode(&Js::object([("value", value)])).unwrap();
        flat.rest.map(|it| it.value)
    }
    let (date, millis) = (Js::Date(MILLIS), EpochMillis(MILLIS));
    assert_eq!(flattened(date.clone()), Some(time(MILLIS)));
    assert_eq!(flattened(date.clone()), Some(millis));
    assert_eq!(flattened(date.clone()), Some(MILLIS));
    assert_eq!(flattened::<bool>(date.clone()), None);
    let both = Js::Array(vec![Js::Number(MILLIS as f64), date]);
    assert_eq!(flattened(both), Some((millis, time(MILLIS))));
}

#[test]
fn what_json_would_only_guess_is_refused() {
    let too_wide = PayloadReadError::TooWide.to_string();
    // `JSON.stringify` writes 2^60 as 1152921504606847000, which is 24 more.
    assert_eq!(decode::<u64>(&Js::Number(2_f64.powi(60))), Err(too_wide));
    assert!(decode::<Option<u8>>(&Js::Number(f64::NAN)).is_err());
    assert!(decode::<Bytes>(&Js::Text("AQI=".into())).is_err());
    assert!(decode::<Field<bool>>(&Js::Array(vec![Js::Bool(true)])).is_err());
    assert!(decode::<Vec<Value>>(&Js::Array(vec![Js::BigInt(1 << 64)])).is_err());
    assert!(decode::<Box<RawValue>>(&Js::object([("a", Js::Null)])).is_err());
    let both = Js::Array(vec![Js::Date(MILLIS); 2]);
    assert!(buffered::<(EpochMillis, DateTime<Utc>)>(both).is_err());
}

#[test]
fn a_value_differs_from_json_in_floats_and_bytes() {
    use ciborium::Value as Cbor;
    fn sent(value: &impl serde::Serialize) -> Cbor {
        Payload::new(value).unwrap().to_value().unwrap()
    }
    assert_eq!(sent(&0.1_f32), Cbor::Float(0.100_000_001_490_116_12));
    assert_eq!(sent(&f64::INFINITY), Cbor::Float(f64::INFINITY));
    let by_ratio = BTreeMap::from([(Ratio(0.5), 1)]);
    assert_eq!(sent(&by_ratio), Cbor::Map(vec![(0.5.into(), 1.into())]));
    let raw = RawValue::from_string("[]".into()).unwrap();
    assert_eq!(sent(&raw).as_map().map(|it| &it[0].1), Some(&"[]".into()));
    assert_eq!(sent(&vec![1_u8]), Cbor::Bytes(vec![1]));
    assert_eq!(
        sent(&[vec![1_u8]]),
        Cbor::Array(vec![Cbor::Array(vec![1.into()])])
    );
}

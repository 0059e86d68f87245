//! Whatever survives `serde_json` survives every form, or the error names the remedy.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::net::{IpAddr, Ipv4Addr};

use bytes::Bytes;
use nacp_proto::{EpochMillis, Payload};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde::de::{self, DeserializeOwned, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};
use uuid::Uuid;

use super::form::Form;

const MILLIS: u64 = 1_800_000_000_123;

/// Defines a newtype whose visitor has only the given methods.
macro_rules! visited {
    ($($name:ident($type:ty) by $hint:ident { $($visit:ident($input:ty) => $convert:expr),+ })+) => {$(
        #[derive(Debug, Clone, PartialEq, Serialize)]
        struct $name($type);

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                struct Only;
                impl Visitor<'_> for Only {
                    type Value = $type;

                    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                        f.write_str(stringify!($name))
                    }

                    $(fn $visit<E: de::Error>(self, value: $input) -> Result<$type, E> {
                        $convert(value).map_err(E::custom)
                    })+
                }
                from.$hint(Only).map(Self)
            }
        }
    )+};
}

visited! {
    Unsigned(u64) by deserialize_any { visit_u64(u64) => u64::try_from }
    Signed(i64) by deserialize_any { visit_i64(i64) => i64::try_from }
    Float(f64) by deserialize_any { visit_f64(f64) => f64::try_from }
    AsksSigned(u64) by deserialize_i64 { visit_u64(u64) => u64::try_from }
    AsksByte(i64) by deserialize_u8 { visit_u64(u64) => i64::try_from, visit_i64(i64) => i64::try_from }
    AsksFloat(u64) by deserialize_f64 { visit_u64(u64) => u64::try_from }
    AsksInteger(f64) by deserialize_u64 { visit_f64(f64) => f64::try_from }
    AsksBytes(String) by deserialize_bytes { visit_bytes(&[u8]) => |it| str::from_utf8(it).map(String::from) }
}

/// A key that is written as itself and parsed from a string.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Parsed(i128);

impl TryFrom<String> for Parsed {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self)
    }
}

fn as_bytes<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(bytes)
}

data! {
    // One enum for all values keeps the number of generic instances small.
    enum Leaf {
        I8(i8), I16(i16), I32(i32), I64(i64), I128(i128), U8(u8), U16(u16), U32(u32), U64(u64), U128(u128), F32(f32), F64(f64),
        Unsigned(Unsigned), Signed(Signed), Float(Float), AsksSigned(AsksSigned), AsksByte(AsksByte), AsksFloat(AsksFloat),
        AsksInteger(AsksInteger), AsksBytes(AsksBytes), Text(String), Json(Value), Id(Uuid), Ip(IpAddr), V4(Ipv4Addr),
        Bytes(Bytes), Listed(#[serde(serialize_with = "as_bytes")] Vec<u8>),
        ByNumber(BTreeMap<i64, u8>), ByText(BTreeMap<String, u8>), ById(BTreeMap<Uuid, u8>), ByParsed(BTreeMap<Parsed, u8>),
        FlatKeys(Flat<BTreeMap<Parsed, u8>>), TaggedKeys(Internal<BTreeMap<Parsed, u8>>),
    }
    struct Field<T> { value: T }
    struct Flat<T> { #[serde(flatten)] rest: T }
    #[serde(tag = "t")] enum Internal<T> { It(T) }
    #[serde(tag = "t", content = "c")] enum Adjacent { It(Leaves) }
    #[serde(untagged)] enum Untagged { Other(bool), It(Leaves) }
    enum Shape { Plain(Leaves), Adjacent(Adjacent), Internal(Internal<Leaves>), Untagged(Untagged), Flat(Flat<Leaves>) }
}

type Leaves = Field<Vec<Leaf>>;

fn keyed<K: Ord>(key: K) -> BTreeMap<K, u8> {
    BTreeMap::from([(key, 1)])
}

/// The integers around each limit of a Rust type, a CBOR head or a float's precision.
fn boundaries() -> Vec<i128> {
    let powers = [7, 8, 15, 16, 24, 31, 32, 53, 63, 64].map(|bits| 1_i128 << bits);
    let limits = powers.into_iter().chain([0, 24, i128::MAX - 1]);
    let around = limits.flat_map(|n| [n - 1, n, n + 1, 1 - n, -n, -n - 1]);
    around.chain([i128::MIN]).collect()
}

fn leaves(n: i128) -> Vec<Leaf> {
    use Leaf as L;
    let (signed, unsigned, float) = (n as i64, n as u64, n as f64);
    let (id, ip) = (Uuid::from_u128(n as u128), Ipv4Addr::from(n as u32));
    vec![
        L::I8(n as i8),
        L::I16(n as i16),
        L::I32(n as i32),
        L::I64(signed),
        L::I128(n),
        L::U8(n as u8),
        L::U16(n as u16),
        L::U32(n as u32),
        L::U64(unsigned),
        L::U128(n as u128),
        L::F32(n as f32),
        L::F64(float),
        L::Unsigned(Unsigned(unsigned)),
        L::Signed(Signed(signed)),
        L::Float(Float(float)),
        L::AsksSigned(AsksSigned(unsigned)),
        L::AsksByte(AsksByte(signed)),
        L::AsksFloat(AsksFloat(unsigned)),
        L::AsksInteger(AsksInteger(float / 2.0)),
        L::AsksBytes(AsksBytes(n.to_string())),
        L::Text(n.to_string()),
        L::Json(json!([signed, unsigned, null])),
        L::Id(id),
        L::Ip(ip.into()),
        L::V4(ip),
        L::Bytes(n.to_string().into()),
        L::Listed(n.to_string().into()),
        L::ByNumber(keyed(signed)),
        L::ByText(keyed(n.to_string())),
        L::ById(keyed(id)),
        L::ByParsed(keyed(Parsed(n))),
        L::FlatKeys(Flat {
            rest: keyed(Parsed(n)),
        }),
        L::TaggedKeys(Internal::It(keyed(Parsed(n)))),
    ]
}

fn call<T: DeserializeOwned>(form: Form, sent: &impl Serialize) -> Result<T, String> {
    let payload = form.encode(sent).map_err(|error| error.to_string())?;
    payload.decode().map_err(|error| error.to_string())
}

/// Returns whether an error with its remedy may take the place of these values.
fn needs_remedy(leaves: &[Leaf], error: &str) -> bool {
    let asks_integer = |it: &Leaf| matches!(it, Leaf::Float(_) | Leaf::AsksInteger(_));
    leaves.iter().any(asks_integer) && error.contains("`visit_u64` and `visit_i64`")
}

/// Returns whether 0.2.7 failed in the same way on its own form of these values.
fn was_unreadable(leaves: &[Leaf], error: &str) -> bool {
    let is_exempt =
        |it: &Leaf| matches!(it, Leaf::V4(_)) || leaves.len() > 1 && matches!(it, Leaf::Listed(_));
    let kinds = ["sequence", "map", "byte array", "integer"];
    let variant = error
        .split_once("unknown variant `")
        .and_then(|it| it.1.split('`').next());
    leaves.iter().any(is_exempt)
        && (kinds
            .iter()
            .any(|kind| error.contains(&format!("invalid type: {kind}")))
            || error.contains("data did not match any variant")
            || variant.is_some_and(|it| it.parse::<IpAddr>().is_ok()))
}

/// Returns how the values fail in each shape that survives JSON.
fn failures(leaves: &[Leaf]) -> Vec<String> {
    let field = || Field {
        value: leaves.to_vec(),
    };
    let mut failures = Vec::new();
    for (shape, is_buffered) in [
        (Shape::Plain(field()), false),
        (Shape::Adjacent(Adjacent::It(field())), false),
        (Shape::Internal(Internal::It(field())), true),
        (Shape::Untagged(Untagged::It(field())), true),
        (Shape::Flat(Flat { rest: field() }), true),
    ] {
        let json = serde_json::to_string(&shape).unwrap();
        if !serde_json::from_str(&json).is_ok_and(|back: Shape| back == shape) {
            continue;
        }
        for form in Form::ALL {
            match call::<Shape>(form, &shape) {
                Ok(back) if back == shape => {}
                Err(error) if is_buffered && needs_remedy(leaves, &error) => {}
                Err(error)
                    if is_buffered && form == Form::Binary && was_unreadable(leaves, &error) => {}
                back => failures.push(format!("{form:?} {json}: {back:?}")),
            }
        }
    }
    failures
}

#[test]
fn each_value_survives_at_each_boundary() {
    let all = boundaries().into_iter().flat_map(leaves);
    let failures: Vec<_> = all.flat_map(|leaf| failures(&[leaf])).collect();
    assert!(
        failures.is_empty(),
        "{} failures:\n{}",
        failures.len(),
        failures.join("\n")
    );
}

fn any_leaf() -> impl Strategy<Value = Leaf> {
    let random = (any::<i64>(), 0..64).prop_map(|(n, shift)| i128::from(n >> shift));
    let number = prop_oneof![prop::sample::select(boundaries()), random];
    (number, 0..leaves(0).len()).prop_map(|(n, index)| leaves(n).swap_remove(index))
}

const SEED: u64 = 1;

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(SEED), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn values_survive_beside_each_other(leaves in prop::collection::vec(any_leaf(), 2..8)) {
        prop_assert_eq!(failures(&leaves), [""; 0], "seed {}", SEED);
    }
}

#[test]
fn integer_keys_survive_beside_id_keys_and_numeric_names_in_a_tagged_enum() {
    let numbers = boundaries()
        .into_iter()
        .map(|n| Leaf::ByNumber(keyed(n as i64)));
    let others = [
        Leaf::ById(keyed(Uuid::max())),
        Leaf::ByText(keyed("404".into())),
    ];
    let value = numbers.chain(others).collect();
    let sent = Shape::Internal(Internal::It(Field { value }));
    for form in Form::ALL {
        assert_eq!(call(form, &sent).as_ref(), Ok(&sent));
    }
    let value = (keyed(7_u32), keyed(true), keyed(Uuid::max()));
    let sent = Internal::It(Field { value });
    assert_eq!(call(Form::Current, &sent), Ok(sent));
}

#[test]
fn a_flattened_map_takes_integer_keys_of_any_width_and_sign() {
    let rest: BTreeMap<_, _> = boundaries().into_iter().map(|n| (n as i64, 1_u8)).collect();
    let sent = Flat { rest };
    assert_eq!(call(Form::Current, &sent).as_ref(), Ok(&sent));
    let error = call::<Flat<BTreeMap<i64, u8>>>(Form::Quoted, &sent).unwrap_err();
    assert!(error.contains("use string keys"), "{error}");
}

#[test]
fn a_json_value_takes_bytes_dates_and_any_key() {
    let value = (Uuid::max(), EpochMillis(7), keyed(-1), keyed(true));
    let sent = Field { value };
    let rest = json!({"value": [vec![255; 16], 7, {"-1": 1}, {"true": 1}]});
    let value = rest["value"].clone();
    assert_eq!(call(Form::Binary, &sent), Ok(Field { value }));
    let whole = call::<Value>(Form::Binary, &sent).unwrap_err();
    assert!(whole.contains("`ciborium::Value`"), "{whole}");
    assert_eq!(call(Form::Binary, &sent), Ok(Flat { rest }));
}

#[test]
fn a_conversion_for_one_field_does_not_silently_drop_another() {
    data! { struct Both { other: Leaf, #[serde(flatten)] id: Option<Field<Uuid>> } }
    let (other, id) = (Leaf::Listed(vec![1]), Some(Field { value: Uuid::max() }));
    let sent = Internal::It(Both { other, id });
    let error = call::<Internal<Both>>(Form::Binary, &sent).unwrap_err();
    assert!(error.contains("invalid type: byte array"), "{error}");
    assert_eq!(call(Form::Current, &sent), Ok(sent));
}

#[test]
fn a_visitor_of_signed_integers_still_reads_a_timestamp() {
    let value = vec![
        Leaf::Signed(Signed(MILLIS as i64)),
        Leaf::ByNumber(keyed(1)),
    ];
    let field = Field { value };
    for sent in [
        Shape::Plain(field.clone()),
        Shape::Untagged(Untagged::It(field)),
    ] {
        assert_eq!(call(Form::Binary, &sent), Ok(sent));
    }
}

#[test]
fn a_visitor_of_either_sign_reads_a_timestamp_where_serde_discards_errors() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Stamp<T> {
        at: T,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Row<T> {
        id: Uuid,
        #[serde(flatten)]
        stamp: Option<Stamp<T>>,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Either<T> {
        Time(T),
        Number(f64),
    }
    fn check<T: Clone + Debug + PartialEq + Serialize + DeserializeOwned>(at: &T) {
        for form in Form::ALL {
            let stamp = Some(Stamp { at: at.clone() });
            let row = Row {
                id: Uuid::nil(),
                stamp,
            };
            assert_eq!(call(form, &row), Ok(row));
            let either = Either::Time(at.clone());
            assert_eq!(call(form, &either), Ok(either));
        }
    }
    check(&Signed(MILLIS as i64));
    check(&Unsigned(MILLIS));
}

#[test]
fn standard_types_take_no_value_of_another_kind() {
    let text = Payload::new("sixteen letters.").unwrap();
    assert!(text.decode::<Bytes>().is_err() && text.decode::<Uuid>().is_err());
    assert!(call::<String>(Form::Current, &7).is_err());
}

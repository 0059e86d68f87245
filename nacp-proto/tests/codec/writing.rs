//! The serializer, with ciborium as its reference (specification, 3.1).

use std::collections::BTreeMap;

use ciborium::Value;
use nacp_proto::{EpochMillis, Payload, PayloadError};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde::ser::{
    Error as _, SerializeMap as _, SerializeSeq as _, SerializeStructVariant as _,
    SerializeTupleVariant as _,
};
use serde::{Serialize, Serializer};

type Name = &'static str;

/// The calls of a `Serialize` that may break serde's rules.
#[derive(Debug, Clone)]
enum Calls {
    Integer(i128),
    Float(f64),
    Text(usize),
    Bytes,
    Failure,
    Some(Box<Self>),
    Newtype(Name, Box<Self>),
    /// The number is added to the length that is declared. The errors of its items are ignored.
    Compound(Shape, isize, Vec<Self>),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Shape {
    Seq,
    UnknownLength,
    Map,
    Tuple,
    Tag,
    Struct,
}

impl Serialize for Calls {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let (shape, lie, items) = match self {
            Self::Integer(value) => return out.serialize_i128(*value),
            Self::Float(value) => return out.serialize_f64(*value),
            Self::Text(len) => return out.serialize_str(&"a".repeat(*len)),
            Self::Bytes => return out.serialize_bytes(b"a"),
            Self::Failure => return Err(S::Error::custom("no")),
            Self::Some(inner) => return out.serialize_some(inner),
            Self::Newtype(name, inner) => {
                return out.serialize_newtype_variant(name, 0, "@@UNTAGGED@@", inner);
            }
            Self::Compound(shape, lie, items) => (*shape, *lie, items),
        };
        let len = items.len().saturating_add_signed(lie);
        match shape {
            Shape::Seq | Shape::UnknownLength => {
                let mut seq = out.serialize_seq((shape == Shape::Seq).then_some(len))?;
                items.iter().for_each(|it| drop(seq.serialize_element(it)));
                seq.end()
            }
            Shape::Map => {
                let mut map = out.serialize_map(Some(len / 2))?;
                items.iter().for_each(|it| drop(map.serialize_value(it)));
                map.end()
            }
            Shape::Tuple | Shape::Tag => {
                let name = if shape == Shape::Tag { "@@TAG@@" } else { "E" };
                let mut tuple = out.serialize_tuple_variant(name, 0, "@@TAGGED@@", len)?;
                items.iter().for_each(|it| drop(tuple.serialize_field(it)));
                tuple.end()
            }
            Shape::Struct => {
                let mut fields = out.serialize_struct_variant("E", 0, "V", len)?;
                (items.iter()).for_each(|it| drop(fields.serialize_field("f", it)));
                fields.end()
            }
        }
    }
}

impl Calls {
    /// Returns what must be written, or `None` if the calls must fail.
    fn expected(&self, is_key: bool) -> Option<Value> {
        let variant = |name: &str, content| Value::Map(vec![(name.into(), content)]);
        let value = match self {
            Self::Integer(n) if n.unsigned_abs() < 1 << 53 && !(-1 << 32..1 << 32).contains(n) => {
                (*n as f64).into()
            }
            Self::Integer(n) if is_key && !(-1 << 64..1 << 64).contains(n) => n.to_string().into(),
            Self::Integer(_) | Self::Float(_) | Self::Text(_) | Self::Bytes | Self::Failure => {
                Value::serialized(self).ok()?
            }
            Self::Some(inner) | Self::Newtype("@@TAG@@", inner) => inner.expected(is_key)?,
            Self::Newtype(_, inner) => variant("@@UNTAGGED@@", inner.expected(false)?),
            Self::Compound(shape, _, items) => {
                let all = || Option::<Vec<_>>::from_iter(items.iter().map(|it| it.expected(false)));
                match (shape, &items[..]) {
                    (Shape::Seq | Shape::UnknownLength, _) => all()?.into(),
                    (Shape::Tuple, _) => variant("@@TAGGED@@", all()?.into()),
                    (Shape::Struct, _) => variant(
                        "V",
                        Value::Map(all()?.into_iter().map(|it| ("f".into(), it)).collect()),
                    ),
                    (Shape::Map, _) => {
                        let entry = |it: &[Self]| {
                            Some((it[0].expected(true)?, it.get(1)?.expected(false)?))
                        };
                        Value::Map(items.chunks(2).map(entry).collect::<Option<_>>()?)
                    }
                    (Shape::Tag, [Self::Integer(tag), item]) => {
                        Value::Tag((*tag).try_into().ok()?, item.expected(false)?.into())
                    }
                    (Shape::Tag, _) => return None,
                }
            }
        };
        let mut untagged = &value;
        while let Value::Tag(_, inner) = untagged {
            untagged = inner;
        }
        let is_container = untagged.is_bytes() || untagged.is_array() || untagged.is_map();
        (!is_key || !is_container).then_some(value)
    }
}

fn calls() -> impl Strategy<Value = Calls> {
    let edges = (
        select(vec![0, 5, 8, 16, 32, 53, 63, 64, 100]),
        -1..=1_i128,
        select(vec![1, -1]),
    );
    let integer =
        edges.prop_map(|(bits, offset, sign)| Calls::Integer(sign * (1 << bits) + offset));
    let floats = vec![
        0.0,
        -0.0,
        1.5,
        0.1,
        65_505.0,
        1e300,
        f64::INFINITY,
        f64::NAN,
    ];
    let leaf = prop_oneof![
        6 => select(vec![0, 23, 24, 256]).prop_map(Calls::Text),
        6 => integer.clone(),
        2 => select(floats).prop_map(Calls::Float),
        1 => select(vec![Calls::Bytes, Calls::Bytes, Calls::Failure]),
    ];
    leaf.prop_recursive(3, 12, 4, move |inner| {
        let shape = select(vec![Shape::Seq, Shape::UnknownLength, Shape::Map, Shape::Tuple, Shape::Struct]);
        let lie = select(vec![0, 0, 0, 0, 1, -1, 30, 70_000]);
        let tagged = (integer.clone(), vec(inner.clone(), 0..3));
        prop_oneof![
            1 => inner.clone().prop_map(|it| Calls::Some(it.into())),
            1 => (select(vec!["E", "@@TAG@@"]), inner.clone()).prop_map(|(name, it)| Calls::Newtype(name, it.into())),
            1 => tagged.prop_map(|(tag, items)| Calls::Compound(Shape::Tag, 0, [vec![tag], items].concat())),
            6 => (shape, lie, vec(inner, 0..5)).prop_map(|(shape, lie, items)| Calls::Compound(shape, lie, items)),
        ]
    })
}

fn reference(value: &Value) -> Vec<u8> {
    let mut cbor = Vec::new();
    ciborium::into_writer(value, &mut cbor).unwrap();
    cbor
}

/// ciborium shortens the float of a wide integer if it can, and a reader takes only a float64 for one.
fn normal(payload: &Payload) -> Vec<u8> {
    Payload::from_cbor(payload.clone().into_bytes()).unwrap();
    reference(&ciborium::from_reader(payload.as_cbor()).unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4096, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_calls_give_a_portable_item_or_an_error(calls in calls()) {
        let expected = calls.expected(false).map(|it| reference(&it));
        let expected = expected.map(|it| reference(&ciborium::from_reader(&it[..]).unwrap()));
        prop_assert_eq!(Payload::new(&calls).ok().as_ref().map(normal), expected);
    }
}

fn hex_of(value: &impl Serialize) -> String {
    hex::encode(Payload::new(value).unwrap().as_cbor())
}

#[test]
fn a_length_that_was_not_declared_gets_the_shortest_head() {
    for (len, head) in [(0, "80"), (23, "97"), (24, "9818"), (256, "990100")] {
        let list = Calls::Compound(Shape::UnknownLength, 0, vec![Calls::Integer(1); len]);
        assert_eq!(
            hex_of(&(list, 2)),
            format!("82{head}{}02", "01".repeat(len))
        );
    }
}

#[test]
fn values_are_readable_but_keys_bytes_and_dates_keep_their_kind() {
    assert_eq!(
        hex_of(&std::net::Ipv4Addr::new(1, 2, 3, 4)),
        "67312e322e332e34"
    );
    assert_eq!(hex_of(&BTreeMap::from([(7, true)])), "a107f5");
    assert_eq!(hex_of(&[bytes::Bytes::from_static(&[1])]), "814101");
    assert_eq!(hex_of(&EpochMillis(7000)), "c107");
    assert_eq!(hex_of(&EpochMillis(1500)), "c1f93e00");
    assert_eq!(hex_of(&EpochMillis(i64::MAX)), "1b7fffffffffffffff");
}

#[test]
fn a_variant_with_fields_takes_two_levels() {
    let nested = |variants| {
        let wrap = |inner, _| Calls::Compound(Shape::Struct, 0, vec![inner]);
        Payload::new(&(0..variants).fold(Calls::Text(0), wrap))
    };
    assert_eq!(nested(63).unwrap().len(), 63 * 6 + 1);
    let too_deep = nacp_proto::ScanError::TooDeep { at: 63 * 6 };
    assert_eq!(nested(64), Err(PayloadError::NotWellFormed(too_deep)));
}

#[test]
fn a_value_may_create_a_payload_while_it_is_written() {
    struct Inner;
    impl Serialize for Inner {
        fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            out.serialize_bytes(Payload::new(&[2]).unwrap().as_cbor())
        }
    }
    assert!(Payload::new(&(1, Calls::Failure)).is_err());
    assert_eq!(hex_of(&(1, Inner, 3)), "830142810203");
}

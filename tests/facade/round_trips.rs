//! What survives serde_json survives a payload, also as 0.2.7 has written it where those bytes allow it.
//!
//! This tests `nacp-proto`, whose own tests are optimized. That would make these many generic instances slow to compile.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::{CString, OsString};
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::num::NonZeroU64;
use std::ops::Bound;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use nacp_proto::{EpochMillis, Payload};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use uuid::Uuid;

#[path = "../../nacp-proto/tests/codec/values/form.rs"]
mod form;

use form::Form;

const V4: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const V6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1);
const IP: IpAddr = IpAddr::V4(V4);

trait Data: Serialize + DeserializeOwned + PartialEq + Debug + Clone {}

impl<T: Serialize + DeserializeOwned + PartialEq + Debug + Clone> Data for T {}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Newtype<T>(T);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Unit;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Empty {}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Field<T> {
    value: T,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum External<T> {
    Unit,
    Newtype(T),
    Tuple(T, u8),
    Struct { value: T },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Internal<T> {
    Unit,
    Newtype(Field<T>),
    Struct { value: T },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", content = "content")]
enum Adjacent<T> {
    Unit,
    Newtype(T),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged<T> {
    Other { other: u8 },
    Newtype(T),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Lenient<T> {
    Exact(T),
    Other(Value),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Flat<T> {
    id: u8,
    #[serde(flatten)]
    rest: T,
}

/// What becomes of a value in the binary form of 0.2.7.
#[derive(Debug, Clone, Copy, PartialEq)]
enum IfBinary {
    Survives,
    /// Inside a tagged, untagged or flattened type, decoding fails.
    FailsIfBuffered,
}

#[derive(Default)]
struct Table {
    checked: usize,
    failures: Vec<String>,
}

impl Table {
    fn check<T: Data>(&mut self, value: &T, if_binary: IfBinary) {
        let json = serde_json::to_string(value).ok();
        let back = json.and_then(|json| serde_json::from_str::<T>(&json).ok());
        if back.as_ref() != Some(value) {
            return;
        }
        self.checked += 1;
        for form in Form::ALL {
            let encoded = form.encode(value).map_err(|error| error.to_string());
            let back = encoded.and_then(|it| it.decode::<T>().map_err(|error| error.to_string()));
            let is_right = if form != Form::Binary || if_binary == IfBinary::Survives {
                back.as_ref() == Ok(value)
            } else {
                back.is_err()
            };
            if !is_right {
                self.failures.push(format!("{form:?} {value:?}: {back:?}"));
            }
        }
    }

    /// Checks a value by itself and in the containers that serde reads without its buffer.
    fn unbuffered<T: Data>(&mut self, value: &T) {
        let value = || value.clone();
        let plain = (
            vec![Some(Newtype(value()))],
            External::Newtype(value()),
            External::Tuple(value(), 1),
            External::Struct { value: value() },
            Adjacent::Newtype(value()),
        );
        self.check(&value(), IfBinary::Survives);
        self.check(&plain, IfBinary::Survives);
    }

    /// Checks a value by itself and in every kind of container.
    fn row<T: Data>(&mut self, value: &T, buffered: IfBinary) {
        self.unbuffered(value);
        let value = || value.clone();
        let field = || Field { value: value() };
        self.check(&Internal::Struct { value: value() }, buffered);
        self.check(&Internal::Newtype(field()), buffered);
        self.check(&Untagged::Newtype(value()), buffered);
        let rest = field();
        self.check(&Flat { id: 1, rest }, buffered);
        // One address is read directly, and the other value through two buffers.
        let rest = Internal::Struct { value: value() };
        self.check(&(V4, Flat { id: 1, rest }), buffered);
    }

    fn assert_passed(self, checked: usize) {
        assert_eq!(self.failures, [""; 0], "{}", self.failures.join("\n"));
        assert_eq!(self.checked, checked, "cases that survive serde_json");
    }
}

/// Makes a table with one row. Each row is a tuple of values, which keeps the number of generic instances small.
fn survives<T: Data>(value: &T) -> Table {
    let mut table = Table::default();
    table.row(value, IfBinary::Survives);
    table
}

fn survives_unbuffered<T: Data>(value: &T) {
    let mut table = Table::default();
    table.unbuffered(value);
    table.assert_passed(2);
}

fn keyed<K: Ord>(key: K) -> BTreeMap<K, u8> {
    BTreeMap::from([(key, 1)])
}

#[test]
fn addresses_ids_and_dates_survive_in_every_container() {
    let ips = [IP, V6.into(), V4.to_ipv6_mapped().into()];
    let sockets = ips.map(|ip| SocketAddr::new(ip, 65_535));
    let dates = [-1, 0, 7000, 1_700_000_000_123].map(EpochMillis);
    survives(&(ips, sockets, Uuid::from_u128(7), dates)).assert_passed(7);
}

#[test]
fn numbers_text_and_bytes_survive_in_every_container() {
    let unsigned = [0, 1 << 32, (1 << 53) - 1, 1 << 53, u64::MAX];
    let signed = [-1, -(1 << 32), -(1 << 32) - 1, i64::MIN];
    let floats = (0.1_f32, [0.1, 2.0, 1e300, 1_700_000_000_001.0]);
    let bytes = (Bytes::from_static(b"ab"), vec![1_u8, 2, 3, 4], [7_u8; 16]);
    let text = ('é', String::new(), PathBuf::from("/a"));
    let system = (OsString::from("a"), CString::from(c"a"));
    survives(&(unsigned, signed, floats, bytes, text, system)).assert_passed(7);
    // serde's buffer has no 128-bit integers, so these survive JSON only outside it.
    survives_unbuffered(&([1 << 40, u128::MAX], [-1 - (1 << 63), i128::MIN]));
}

#[test]
fn units_options_enums_and_standard_types_survive_in_every_container() {
    let units = ((), Unit, Empty {}, [0_u8; 0]);
    let options = ([None, Some(Some(1))], Some(Empty {}));
    let enums = (
        External::<u8>::Unit,
        Internal::<u8>::Unit,
        Adjacent::<u8>::Unit,
    );
    let time = (Duration::MAX, UNIX_EPOCH + Duration::from_secs(1 << 33));
    let others = (1..2, Bound::Included(1), Ok::<_, ()>(NonZeroU64::MAX));
    let dynamic = json!({"a": [1, -1, 1.5, 2.0, null, 1_u64 << 40, [1, 2, 3, 4]]});
    let set = BTreeSet::from([1, 2]);
    survives(&(units, options, enums, time, others, dynamic, set)).assert_passed(7);
    survives(&()).assert_passed(6);
}

#[test]
fn every_json_map_key_survives() {
    let addresses = (
        HashMap::from([(IP, V4)]),
        keyed(V6),
        keyed(SocketAddr::new(IP, 80)),
        keyed(Newtype(IP)),
        keyed(Uuid::from_u128(7)),
    );
    survives(&addresses).assert_passed(7);
    survives(&(keyed('a'), keyed(External::<u8>::Unit))).assert_passed(7);
    // Inside serde's buffer, JSON's quoted keys stay strings.
    let scalars = (
        keyed(-1),
        keyed(1_u64 << 40),
        keyed(true),
        keyed(Newtype(1)),
        keyed(Some(1)),
        keyed(EpochMillis(1)),
    );
    survives_unbuffered(&scalars);
    survives_unbuffered(&(keyed(u128::MAX), keyed(i128::MIN)));
    let (mut table, rest) = (Table::default(), keyed(IP));
    table.check(&Flat { id: 1, rest }, IfBinary::Survives);
    table.assert_passed(1);
}

#[test]
fn an_address_survives_unless_it_was_written_as_an_array() {
    let mut table = Table::default();
    let row = (V4, V6, SocketAddrV4::new(V4, 80));
    table.row(&row, IfBinary::FailsIfBuffered);
    table.assert_passed(7);
}

#[test]
fn a_scope_id_an_untagged_address_and_any_date_survive() {
    let scoped: SocketAddr = "[fe80::1%3]:80".parse().unwrap();
    let rest = Some(Field { value: V4 });
    let value = (
        scoped,
        Lenient::Exact(V4),
        Flat { id: 1, rest },
        EpochMillis(i64::MAX),
    );
    assert_eq!(Payload::new(&value).unwrap().decode(), Ok(value));
}

#[test]
fn an_address_survives_where_serde_discards_errors() {
    let mut table = Table::default();
    let rest = Some(Field { value: IP });
    table.check(&Flat { id: 1, rest }, IfBinary::Survives);
    let socket = Lenient::Exact(SocketAddr::new(IP, 80));
    for value in [socket, Lenient::Other(json!({"V4": 1}))] {
        table.check(&value, IfBinary::Survives);
    }
    table.assert_passed(3);
}

#[test]
fn a_value_that_only_resembles_an_address_is_not_translated() {
    survives(&json!({"V4": [1, 2, 3, 4]})).assert_passed(7);
}

#[test]
fn raw_json_survives() {
    let raw = RawValue::from_string("[1,  2]".to_owned()).unwrap();
    for form in Form::ALL {
        let back: Box<RawValue> = form.encode(&raw).unwrap().decode().unwrap();
        assert_eq!(back.get(), "[1,  2]");
    }
}

#[test]
fn a_dynamic_value_beside_a_buffered_address_is_not_translated() {
    let date = Payload::new(&EpochMillis(7000)).unwrap();
    let lookalike = json!({"V4": [1, 2, 3, 4]});
    let value = (date, lookalike, Internal::Struct { value: IP });
    assert_eq!(Form::Binary.encode(&value).unwrap().decode(), Ok(value));
}

#[test]
fn a_map_that_is_no_address_is_refused() {
    let error = |json: Value| {
        let decoded = Payload::new(&json).unwrap().decode::<Internal<IpAddr>>();
        decoded.unwrap_err().to_string()
    };
    let with = |value: Value| json!({"type": "Struct", "value": value});
    assert_eq!(error(json!({"type": "Struct"})), "missing field `value`");
    assert_eq!(error(with(json!("nowhere"))), "invalid IP address syntax");
    for value in [
        json!({"V4": [1, 2, 3]}),
        json!({"V4": [1, 2, 3, 256]}),
        json!({"V4": [1, 2, 3, 4], "V6": 1}),
        json!({"V6": [1, 2, 3, 4]}),
    ] {
        assert_eq!(error(with(value)), "invalid type: map, expected IP address");
    }
}

//! A service that returns its arguments, which have each form that serde offers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use chrono::{DateTime, NaiveDate, Utc};
use nacp::HandlerError;
use uuid::Uuid;

macro_rules! data {
    ($($item:item)*) => {
        $(#[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)] $item)*
    };
}

data! {
    pub(crate) struct Point { x: i32, y: i32 }
    pub(crate) struct Marker;
    pub(crate) struct Empty {}
    pub(crate) struct Meters(f64);
    pub(crate) struct Pair(String, bool);

    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    #[serde(rename_all = "kebab-case")]
    pub(crate) enum Colour { DarkRed, Green }

    pub(crate) enum External { Unit, Newtype(u8), Tuple(u8, String), Struct { id: Uuid } }
    #[serde(tag = "type")]
    pub(crate) enum Internal { Unit, Newtype(Point), Empty(Empty), Struct { id: Uuid, size: u64, data: bytes::Bytes } }
    #[serde(tag = "t", content = "c")]
    pub(crate) enum Adjacent { Unit, Newtype(u8), Tuple(u8, String), Struct { id: Uuid } }
    #[serde(untagged)]
    pub(crate) enum Untagged { Unit, Number(u32), Text(String), Point(Point), List(Vec<Self>) }

    pub(crate) struct Flattened {
        name: String,
        #[serde(flatten)] point: Point,
        #[serde(flatten)] kind: Adjacent,
    }
    pub(crate) enum Mode {
        /// A comment changes the schema.
        Idle,
        Busy { load: u8 },
    }
    pub(crate) struct Optional {
        #[serde(flatten)] mode: Mode,
        #[serde(flatten)] kind: Option<Adjacent>,
    }
    pub(crate) struct Counts(BTreeMap<String, u8>);
    #[serde(tag = "type")]
    pub(crate) enum Tagged { Counts(Counts), None }
    pub(crate) struct Open {
        id: u8,
        #[serde(flatten)] rest: BTreeMap<String, String>,
    }

    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    pub(crate) struct Renamed {
        first_name: String,
        #[serde(rename = "a \"b\"")] quoted: u8,
        #[serde(rename(serialize = "out", deserialize = "in"))] turned: u8,
    }
    pub(crate) struct Defaults {
        #[serde(default)] count: u32,
        optional: Option<String>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")] tags: Vec<String>,
        #[serde(skip_deserializing)] computed: u8,
        #[serde(skip_serializing, default)] _secret: String,
    }
    pub(crate) struct Nested { all: Vec<Defaults> }
    pub(crate) struct Tree { left: Option<Box<Self>>, named: BTreeMap<String, Self> }
    pub(crate) struct Page<T> { items: Vec<T> }

    pub(crate) struct Maps {
        by_text: BTreeMap<String, u8>,
        by_number: BTreeMap<i64, bool>,
        by_enum: BTreeMap<Colour, u8>,
        by_id: BTreeMap<Uuid, u8>,
        set: BTreeSet<u8>,
    }
    pub(crate) struct Binary { bytes: bytes::Bytes, numbers: Vec<u8>, fixed: [u8; 2], own: other::Bytes }
    pub(crate) struct Numbers {
        unsigned: u64,
        signed: i64,
        wide: i128,
        single: f32,
        #[schemars(range(max = 1_000_000_000_000_u64))] bounded: u64,
    }
    pub(crate) struct Times { at: DateTime<Utc>, day: NaiveDate, took: Duration }
}

/// Types whose names are taken.
mod other {
    data! {
        pub(crate) struct Point { label: String }
        pub(crate) struct Bytes(Vec<u8>);
        pub(crate) struct Uint8Array(bool);
        pub(crate) struct ValuesClient(char);
        #[serde(rename = "a/b ~%\"")]
        pub(crate) struct Odd(u8);
    }
}

macro_rules! echo {
    ($($name:ident: $value:ty,)*) => {
        #[nacp::service(schema)]
        pub(crate) trait Values {
            $(async fn $name(&self, value: $value) -> Result<$value, HandlerError> { Ok(value) })*
        }
    };
}

echo! {
    external: External,
    internal: Internal,
    adjacent: Adjacent,
    untagged: Untagged,
    flattened: Flattened,
    optional: Optional,
    tagged: Tagged,
    open: Open,
    renamed: Renamed,
    defaults: Nested,
    tree: Tree,
    generics: (Page<u8>, Page<Colour>),
    equal_names: (Point, other::Point, other::Uint8Array, other::ValuesClient, other::Odd),
    tuples: (Marker, Meters, Pair, (), Result<u8, String>),
    maps: Maps,
    option: Option<Vec<Option<u8>>>,
    binary: Binary,
    numbers: Numbers,
    ids: (Uuid, IpAddr),
    times: Times,
    dynamic: serde_json::Value,
}

pub(crate) struct Echo;

impl Values for Echo {}

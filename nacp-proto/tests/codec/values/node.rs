//! A type that nests serde's shapes in any order. The fuzz target `values` reads it too.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use bytes::Bytes;
use chrono::{DateTime, Utc};
use nacp_proto::EpochMillis;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

macro_rules! shapes {
    ($($item:item)+) => {
        $(#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)] $item)+
    };
}

shapes! {
    pub(crate) enum Node {
        Unit, Unsigned(u64), Signed(i64), Huge(i128), Half(f64), Text(String), Bytes(Bytes), Id(Uuid), Ip(IpAddr), V4(Ipv4Addr),
        Socket(SocketAddr), Millis(EpochMillis), Time(DateTime<Utc>),
        Pair(Box<Self>, Option<Box<Self>>), List(Vec<Self>), ByNumber(BTreeMap<i64, Self>), ByFlag(BTreeMap<bool, Self>),
        ByIp(BTreeMap<IpAddr, Self>), Internal(Internal), Adjacent(Adjacent), Untagged(Untagged),
        Flat { id: u8, #[serde(flatten)] rest: Field },
        Maybe { id: u8, #[serde(flatten)] rest: Option<Field> },
        Extra { id: u8, #[serde(flatten)] rest: BTreeMap<String, Self> },
    }
    pub(crate) struct Field { value: Box<Node> }
    #[serde(tag = "t")] pub(crate) enum Internal { It { value: Box<Node> } }
    #[serde(tag = "t", content = "c")] pub(crate) enum Adjacent { It(Box<Node>) }
    #[serde(untagged)] pub(crate) enum Untagged { Ip(IpAddr), Text(String), Millis(EpochMillis), It(Field) }
}

impl Node {
    /// Builds a value from any numbers, with at most `depth` containers inside each other.
    pub(crate) fn build(next: &mut dyn FnMut() -> u64, depth: u32) -> Self {
        let (kind, n) = (next(), next() >> (next() % 64));
        let signed = if n % 2 == 0 {
            n.cast_signed()
        } else {
            !n.cast_signed()
        };
        let v4 = Ipv4Addr::from(n as u32);
        let ip = if n % 3 == 0 {
            v4.to_ipv6_mapped().into()
        } else {
            IpAddr::V4(v4)
        };
        let millis = signed % 4_000_000_000_000;
        let mut inner = || Self::build(next, depth - 1);
        let field = |node| Field {
            value: Box::new(node),
        };
        match kind % if depth == 0 { 17 } else { 34 } {
            0 => Self::Unit,
            1 => Self::Unsigned(n),
            2 => Self::Signed(signed),
            3 => Self::Huge(i128::from(signed) << 20),
            4 => Self::Half(signed as f64 / 2.0),
            5 => Self::Text(n.to_string()),
            6 => Self::Bytes(n.to_string().into()),
            7 => Self::Id(Uuid::from_u128(n.into())),
            8 => Self::Ip(ip),
            9 => Self::V4(v4),
            10 => Self::Socket(SocketAddr::new(ip, n as u16)),
            11 => Self::Millis(EpochMillis(millis)),
            12 => Self::Time(DateTime::from_timestamp_millis(millis).unwrap()),
            13 => Self::Untagged(Untagged::Ip(ip)),
            14 => Self::Untagged(Untagged::Text(n.to_string())),
            15 => Self::Untagged(Untagged::Millis(EpochMillis(millis))),
            16 => Self::Maybe { id: 1, rest: None },
            17 | 18 => Self::Pair(inner().into(), (n % 4 > 0).then(|| inner().into())),
            19..=22 => Self::List((0..n % 5).map(|_| inner()).collect()),
            23 | 24 => Self::ByNumber([(signed, inner()), (1, inner())].into()),
            25 => Self::ByFlag([(n % 2 == 0, inner())].into()),
            26 => Self::ByIp([(ip, inner())].into()),
            27 => Self::Internal(Internal::It {
                value: inner().into(),
            }),
            28 => Self::Adjacent(Adjacent::It(inner().into())),
            29 => Self::Untagged(Untagged::It(field(inner()))),
            30 => Self::Flat {
                id: 1,
                rest: field(inner()),
            },
            31 | 32 => Self::Maybe {
                id: 1,
                rest: Some(field(inner())),
            },
            _ => Self::Extra {
                id: 1,
                rest: [(n.to_string(), inner())].into(),
            },
        }
    }
}

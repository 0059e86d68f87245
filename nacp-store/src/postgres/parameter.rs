use std::error::Error;
use std::fmt;

use bytes::BytesMut;
use tokio_postgres::types::{IsNull, ToSql, Type};

/// A statement's parameter. tokio-postgres logs the `Debug` form, which therefore shows only the length of keys and values.
#[derive(Clone, Copy)]
pub(super) enum Parameter<'a> {
    Flag(bool),
    Integer(i64),
    Bytes(Option<&'a [u8]>),
    Array(&'a [&'a [u8]]),
    /// The text forms of `ctid`s.
    Address(Option<&'a str>),
    Addresses(&'a [Option<&'a str>]),
}

type Encoded = Result<IsNull, Box<dyn Error + Send + Sync>>;

impl ToSql for Parameter<'_> {
    fn to_sql(&self, ty: &Type, out: &mut BytesMut) -> Encoded {
        match self {
            Self::Flag(value) => value.to_sql_checked(ty, out),
            Self::Integer(value) => value.to_sql_checked(ty, out),
            Self::Bytes(value) => value.to_sql_checked(ty, out),
            Self::Array(value) => value.to_sql_checked(ty, out),
            Self::Address(value) => value.to_sql_checked(ty, out),
            Self::Addresses(value) => value.to_sql_checked(ty, out),
        }
    }

    /// Each variant checks the type when it is encoded.
    fn accepts(_: &Type) -> bool {
        true
    }

    fn to_sql_checked(&self, ty: &Type, out: &mut BytesMut) -> Encoded {
        self.to_sql(ty, out)
    }
}

impl fmt::Debug for Parameter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(value) => value.fmt(f),
            Self::Integer(value) => value.fmt(f),
            Self::Address(value) => value.fmt(f),
            Self::Addresses(items) => write!(f, "<{} items>", items.len()),
            Self::Bytes(None) => f.write_str("NULL"),
            Self::Bytes(Some(value)) => write!(f, "<{} bytes>", value.len()),
            Self::Array(items) => {
                let bytes: usize = items.iter().map(|item| item.len()).sum();
                write!(f, "<{} items, {bytes} bytes>", items.len())
            }
        }
    }
}

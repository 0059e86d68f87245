//! A serializer adapter that selects serde's human-readable form and writes map keys as strings.

use serde::ser::{self, Serialize, Serializer};

/// Wraps a value, a serializer or one of its compound states, so that the form reaches every nested value.
pub(crate) struct Readable<T> {
    inner: T,
    is_key: bool,
}

impl<T> Readable<T> {
    pub(crate) const fn new(inner: T) -> Self {
        Self {
            inner,
            is_key: false,
        }
    }
}

impl<T: Serialize> Serialize for Readable<T> {
    fn serialize<S: Serializer>(&self, inner: S) -> Result<S::Ok, S::Error> {
        let is_key = self.is_key;
        self.inner.serialize(Readable { inner, is_key })
    }
}

type Name = &'static str;

macro_rules! quoted_as_keys {
    ($($method:ident($type:ty);)+) => {
        $(fn $method(self, value: $type) -> Result<S::Ok, S::Error> {
            if self.is_key {
                self.inner.collect_str(&value)
            } else {
                self.inner.$method(value)
            }
        })+
    };
}

macro_rules! unchanged {
    ($($method:ident($($argument:ident: $type:ty),*);)+) => {
        $(fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        })+
    };
}

macro_rules! wrappers {
    ($($method:ident($($argument:ident: $type:ty),*);)+) => {
        $(fn $method<T: Serialize + ?Sized>(self, $($argument: $type,)* inner: &T) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument,)* &Readable { inner, is_key: self.is_key })
        })+
    };
}

macro_rules! compounds {
    ($($method:ident($($argument:ident: $type:ty),*) -> $state:ident;)+) => {
        $(type $state = Readable<S::$state>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$state, S::Error> {
            self.inner.$method($($argument),*).map(Readable::new)
        })+
    };
}

impl<S: Serializer> Serializer for Readable<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn is_human_readable(&self) -> bool {
        true
    }

    quoted_as_keys! {
        serialize_bool(bool);
        serialize_i8(i8);
        serialize_i16(i16);
        serialize_i32(i32);
        serialize_i64(i64);
        serialize_i128(i128);
        serialize_u8(u8);
        serialize_u16(u16);
        serialize_u32(u32);
        serialize_u64(u64);
        serialize_u128(u128);
    }

    unchanged! {
        serialize_f32(value: f32);
        serialize_f64(value: f64);
        serialize_char(value: char);
        serialize_str(value: &str);
        serialize_bytes(value: &[u8]);
        serialize_none();
        serialize_unit();
        serialize_unit_struct(name: Name);
        serialize_unit_variant(name: Name, index: u32, variant: Name);
    }

    wrappers! {
        serialize_some();
        serialize_newtype_struct(name: Name);
        serialize_newtype_variant(name: Name, index: u32, variant: Name);
    }

    compounds! {
        serialize_seq(len: Option<usize>) -> SerializeSeq;
        serialize_tuple(len: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, len: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeTupleVariant;
        serialize_map(len: Option<usize>) -> SerializeMap;
        serialize_struct(name: Name, len: usize) -> SerializeStruct;
        serialize_struct_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeStructVariant;
    }
}

macro_rules! states {
    ($($state:ident::$method:ident($($field:ident)?);)+) => {
        $(impl<S: ser::$state> ser::$state for Readable<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($field: Name,)? value: &T) -> Result<(), S::Error> {
                self.inner.$method($($field,)? &Readable::new(value))
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        })+
    };
}

states! {
    SerializeSeq::serialize_element();
    SerializeTuple::serialize_element();
    SerializeTupleStruct::serialize_field();
    SerializeTupleVariant::serialize_field();
    SerializeStruct::serialize_field(field);
    SerializeStructVariant::serialize_field(field);
}

impl<S: ser::SerializeMap> ser::SerializeMap for Readable<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, inner: &T) -> Result<(), S::Error> {
        self.inner.serialize_key(&Readable {
            inner,
            is_key: true,
        })
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        self.inner.serialize_value(&Readable::new(value))
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.inner.end()
    }
}

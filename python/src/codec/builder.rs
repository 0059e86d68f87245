//! Deserializes Python values without a tree in between.

use std::cell::Cell;
use std::fmt;

use pyo3::IntoPyObjectExt as _;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyList};
use serde::de::{
    DeserializeSeed, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess, VariantAccess as _,
    Visitor,
};
use serde::{Deserialize, Deserializer};

use super::Tagged;

pub(super) struct Decoded {
    pub(super) value: Py<PyAny>,
    /// Whether there is a [`Tagged`] in it.
    pub(super) has_tags: bool,
}

impl<'de> Deserialize<'de> for Decoded {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Python::attach(|py| {
            let has_tags = &Cell::new(false);
            let value = Builder { py, has_tags }.deserialize(from)?.unbind();
            let has_tags = has_tags.get();
            Ok(Self { value, has_tags })
        })
    }
}

#[derive(Clone, Copy)]
struct Builder<'a, 'py> {
    py: Python<'py>,
    has_tags: &'a Cell<bool>,
}

impl<'de, 'py> DeserializeSeed<'de> for Builder<'_, 'py> {
    type Value = Bound<'py, PyAny>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_any(self)
    }
}

macro_rules! scalars {
    ($($method:ident($type:ty);)+) => {
        $(fn $method<E: Error>(self, value: $type) -> Result<Self::Value, E> {
            value.into_bound_py_any(self.py).map_err(E::custom)
        })+
    };
}

impl<'de, 'py> Visitor<'de> for Builder<'_, 'py> {
    type Value = Bound<'py, PyAny>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a Python value")
    }

    scalars! {
        visit_bool(bool);
        visit_i64(i64);
        visit_i128(i128);
        visit_u64(u64);
        visit_u128(u128);
        visit_f64(f64);
        visit_str(&str);
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(self.py.None().into_bound(self.py))
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Self::Value, E> {
        Ok(PyBytes::new(self.py, bytes).into_any())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let list = PyList::empty(self.py);
        while let Some(item) = items.next_element_seed(self)? {
            list.append(item).map_err(Error::custom)?;
        }
        Ok(list.into_any())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let map = PyDict::new(self.py);
        while let Some((key, value)) = entries.next_entry_seed(self, self)? {
            // Of the values that are built here, only these cannot be hashed.
            let unhashable = |_| Error::custom("a map has a list or a map as a key");
            map.set_item(key, value).map_err(unhashable)?;
        }
        Ok(map.into_any())
    }

    /// As for ciborium's `Value`, a tag is a variant that holds its number and its item.
    fn visit_enum<A: EnumAccess<'de>>(self, tag: A) -> Result<Self::Value, A::Error> {
        self.has_tags.set(true);
        let (IgnoredAny, content) = tag.variant()?;
        let pair = content.tuple_variant(2, self)?;
        let tagged = || {
            Tagged::new(pair.get_item(0)?.extract()?, pair.get_item(1)?.unbind())
                .into_bound_py_any(self.py)
        };
        tagged().map_err(Error::custom)
    }
}

//! Serializes Python values without a tree in between.

use ciborium::tag::Captured;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use serde::ser::Error as _;
use serde::{Serialize, Serializer};

use super::Tagged;

/// Fails unless the value consists of exactly the built-in types. A payload's limit of depth bounds the recursion.
pub(super) struct Plain<'py>(pub(super) Bound<'py, PyAny>);

impl Serialize for Plain<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let value = &self.0;
        if let Ok(text) = value.cast_exact::<PyString>() {
            out.serialize_str(text.to_str().map_err(S::Error::custom)?)
        } else if let Ok(number) = value.cast_exact::<PyInt>() {
            match number.extract() {
                Ok(signed) => out.serialize_i64(signed),
                Err(_) => out.serialize_u64(number.extract().map_err(S::Error::custom)?),
            }
        } else if let Ok(map) = value.cast_exact::<PyDict>() {
            out.collect_map(map.iter().map(|(key, value)| (Self(key), Self(value))))
        } else if let Ok(list) = value.cast_exact::<PyList>() {
            out.collect_seq(list.iter().map(Self))
        } else if let Ok(tuple) = value.cast_exact::<PyTuple>() {
            out.collect_seq(tuple.iter().map(Self))
        } else if let Ok(number) = value.cast_exact::<PyFloat>() {
            out.serialize_f64(number.value())
        } else if let Ok(flag) = value.cast_exact::<PyBool>() {
            out.serialize_bool(flag.is_true())
        } else if value.is_none() {
            out.serialize_none()
        } else if let Ok(bytes) = value.cast_exact::<PyBytes>() {
            out.serialize_bytes(bytes.as_bytes())
        } else if let Ok(tagged) = value.cast_exact::<Tagged>() {
            let Tagged { tag, value: item } = tagged.get();
            Captured(Some(*tag), Self(item.bind(value.py()).clone())).serialize(out)
        } else {
            Err(S::Error::custom("the type is not built in"))
        }
    }
}

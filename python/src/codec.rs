//! Converts between plain Python values and payloads.

use ciborium::Value;
use nacp::Payload;
use pyo3::IntoPyObjectExt as _;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use serde::de::DeserializeOwned;

use crate::failure::Failure;

/// Bounds the recursion. A payload has its own, lower limit.
const MAX_DEPTH: usize = 128;

/// A CBOR tag that has no Python type, with its value. It is sent on as it was received.
#[pyclass(frozen, get_all, module = "nacp")]
pub(crate) struct Tagged {
    tag: u64,
    value: Py<PyAny>,
}

#[pymethods]
impl Tagged {
    #[new]
    const fn new(tag: u64, value: Py<PyAny>) -> Self {
        Self { tag, value }
    }
}

/// Returns `None` unless the value consists of exactly the built-in types, so that no Python code runs here.
#[pyfunction]
pub(crate) fn encode<'py>(value: &Bound<'py, PyAny>) -> Option<Bound<'py, PyBytes>> {
    let payload = Payload::new(&from_python(value, MAX_DEPTH)?).ok()?;
    Some(PyBytes::new(value.py(), payload.as_cbor()))
}

fn from_python(value: &Bound<'_, PyAny>, depth: usize) -> Option<Value> {
    let inner = |item: Bound<'_, PyAny>| from_python(&item, depth.checked_sub(1)?);
    Some(if let Ok(text) = value.cast_exact::<PyString>() {
        Value::Text(text.to_str().ok()?.to_owned())
    } else if let Ok(number) = value.cast_exact::<PyInt>() {
        let signed = number.extract::<i64>().map(Value::from);
        signed
            .or_else(|_| number.extract::<u64>().map(Value::from))
            .ok()?
    } else if let Ok(map) = value.cast_exact::<PyDict>() {
        let entries = map.iter().map(|(key, value)| {
            let key = inner(key).filter(|key| !(key.is_bytes() || key.is_array()))?;
            Some((key, inner(value)?))
        });
        Value::Map(entries.collect::<Option<_>>()?)
    } else if let Ok(list) = value.cast_exact::<PyList>() {
        Value::Array(list.iter().map(inner).collect::<Option<_>>()?)
    } else if let Ok(tuple) = value.cast_exact::<PyTuple>() {
        Value::Array(tuple.iter().map(inner).collect::<Option<_>>()?)
    } else if let Ok(number) = value.cast_exact::<PyFloat>() {
        Value::Float(number.value())
    } else if let Ok(flag) = value.cast_exact::<PyBool>() {
        Value::Bool(flag.is_true())
    } else if let Ok(bytes) = value.cast_exact::<PyBytes>() {
        Value::Bytes(bytes.as_bytes().to_vec())
    } else if let Ok(tagged) = value.cast_exact::<Tagged>() {
        let Tagged { tag, value: item } = tagged.get();
        Value::Tag(*tag, Box::new(inner(item.bind(value.py()).clone())?))
    } else {
        value.is_none().then_some(Value::Null)?
    })
}

/// Returns the value, and whether there is a [`Tagged`] in it.
#[pyfunction]
pub(crate) fn decode<'py>(py: Python<'py>, cbor: &[u8]) -> PyResult<(Bound<'py, PyAny>, bool)> {
    let value = payload(cbor)?.to_value().map_err(Failure::from)?;
    let mut has_tags = false;
    Ok((to_python(py, value, &mut has_tags)?, has_tags))
}

fn to_python<'py>(
    py: Python<'py>,
    value: Value,
    has_tags: &mut bool,
) -> PyResult<Bound<'py, PyAny>> {
    match value {
        Value::Text(text) => text.into_bound_py_any(py),
        Value::Integer(number) => match i64::try_from(number) {
            Ok(small) => small.into_bound_py_any(py),
            Err(_) => i128::from(number).into_bound_py_any(py),
        },
        Value::Float(number) => number.into_bound_py_any(py),
        Value::Bool(flag) => flag.into_bound_py_any(py),
        Value::Bytes(bytes) => Ok(PyBytes::new(py, &bytes).into_any()),
        Value::Array(items) => {
            let items = items.into_iter().map(|item| to_python(py, item, has_tags));
            items.collect::<PyResult<Vec<_>>>()?.into_bound_py_any(py)
        }
        Value::Map(entries) => {
            let map = PyDict::new(py);
            for (key, value) in entries {
                if key.is_array() || key.is_map() {
                    return Err(Failure::invalid("a map has a list or a map as a key").into());
                }
                map.set_item(
                    to_python(py, key, has_tags)?,
                    to_python(py, value, has_tags)?,
                )?;
            }
            Ok(map.into_any())
        }
        Value::Tag(tag, value) => {
            *has_tags = true;
            Tagged::new(tag, to_python(py, *value, has_tags)?.unbind()).into_bound_py_any(py)
        }
        _ => Ok(py.None().into_bound(py)),
    }
}

pub(crate) fn payload(cbor: &[u8]) -> Result<Payload, Failure> {
    Ok(Payload::from_received(cbor.to_vec())?)
}

/// Reads options that the package has encoded.
pub(crate) fn read<T: DeserializeOwned>(cbor: &[u8]) -> Result<T, Failure> {
    Ok(payload(cbor)?.decode()?)
}

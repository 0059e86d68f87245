//! Converts between plain Python values and payloads.

mod builder;
mod plain;

use nacp::Payload;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use serde::de::DeserializeOwned;

use crate::failure::Failure;
use builder::Decoded;
use plain::Plain;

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
    let payload = Payload::new(&Plain(value.clone())).ok()?;
    Some(PyBytes::new(value.py(), payload.as_cbor()))
}

/// Returns the value, and whether there is a [`Tagged`] in it.
#[pyfunction]
pub(crate) fn decode(cbor: &[u8]) -> PyResult<(Py<PyAny>, bool)> {
    let Decoded { value, has_tags } = read(cbor)?;
    Ok((value, has_tags))
}

pub(crate) fn payload(cbor: &[u8]) -> Result<Payload, Failure> {
    Ok(Payload::from_received(cbor.to_vec())?)
}

pub(crate) fn read<T: DeserializeOwned>(cbor: &[u8]) -> Result<T, Failure> {
    Ok(payload(cbor)?.decode()?)
}

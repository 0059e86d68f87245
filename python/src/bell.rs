//! Wakes an event loop through a socket pair when operations end.

use std::io::{Read as _, Write as _};
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};

use pyo3::prelude::*;

use crate::failure::Failure;
use crate::host::Local;
use crate::lock;

pub(crate) struct Ringer {
    reader: UnixStream,
    writer: UnixStream,
    /// The socket holds one byte exactly while there are any.
    tokens: Mutex<Vec<u64>>,
}

impl Ringer {
    pub(crate) fn ring(&self, token: u64) {
        let mut tokens = lock(&self.tokens);
        if tokens.is_empty() {
            // The socket is empty, and this owns its other end.
            let _ = (&self.writer).write_all(&[0]);
        }
        tokens.push(token);
    }
}

#[pyclass(frozen)]
pub(crate) struct Bell(Local<Arc<Ringer>>);

impl Bell {
    pub(crate) fn ringer(&self) -> Result<Arc<Ringer>, Failure> {
        self.0.get().cloned()
    }
}

#[pymethods]
impl Bell {
    #[new]
    fn new() -> std::io::Result<Self> {
        let (reader, writer) = UnixStream::pair()?;
        reader.set_nonblocking(true)?;
        Ok(Self(Local::new(Arc::new(Ringer {
            reader,
            writer,
            tokens: Mutex::default(),
        }))))
    }

    fn fileno(&self) -> PyResult<RawFd> {
        Ok(self.0.get()?.reader.as_raw_fd())
    }

    /// Returns the tokens of the operations that have ended.
    fn take(&self) -> PyResult<Vec<u64>> {
        let ringer = self.0.get()?;
        let mut tokens = lock(&ringer.tokens);
        if !tokens.is_empty() {
            (&ringer.reader).read_exact(&mut [0])?;
        }
        Ok(std::mem::take(&mut tokens))
    }
}

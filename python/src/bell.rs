//! Wakes an event loop through a socket pair when operations end.

use std::io::{Read as _, Write as _};
use std::sync::{Arc, Mutex};

use pyo3::prelude::*;

use crate::failure::Failure;
use crate::host::Local;
use crate::lock;

pub(crate) struct Ringer {
    reader: sys::Socket,
    writer: sys::Socket,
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
        let (reader, writer) = sys::pair()?;
        Ok(Self(Local::new(Arc::new(Ringer {
            reader,
            writer,
            tokens: Mutex::default(),
        }))))
    }

    fn fileno(&self) -> PyResult<sys::Raw> {
        Ok(sys::raw(&self.0.get()?.reader))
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

#[cfg(unix)]
mod sys {
    pub(super) use std::os::fd::RawFd as Raw;
    pub(super) use std::os::unix::net::UnixStream as Socket;

    pub(super) fn pair() -> std::io::Result<(Socket, Socket)> {
        let (reader, writer) = Socket::pair()?;
        reader.set_nonblocking(true)?;
        Ok((reader, writer))
    }

    pub(super) fn raw(socket: &Socket) -> Raw {
        std::os::fd::AsRawFd::as_raw_fd(socket)
    }
}

#[cfg(windows)]
mod sys {
    pub(super) use std::net::TcpStream as Socket;
    use std::net::{Ipv4Addr, TcpListener};
    pub(super) use std::os::windows::io::RawSocket as Raw;

    /// Windows has no `socketpair`. The reader blocks, because a byte that has been written may still be in transit.
    pub(super) fn pair() -> std::io::Result<(Socket, Socket)> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let writer = Socket::connect(listener.local_addr()?)?;
        writer.set_nodelay(true)?;
        loop {
            // Another process may have connected first.
            let (reader, peer) = listener.accept()?;
            if peer == writer.local_addr()? {
                return Ok((reader, writer));
            }
        }
    }

    pub(super) fn raw(socket: &Socket) -> Raw {
        std::os::windows::io::AsRawSocket::as_raw_socket(socket)
    }
}

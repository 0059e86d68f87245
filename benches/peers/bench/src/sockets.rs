//! The TCP sockets of this process, whichever library owns them.

use std::{collections::BTreeSet, fs, io, os::fd::RawFd};

use anyhow::{Context, Result, ensure};

// Positions in Linux's `struct tcp_info`, in words.
const BYTES_ACKED: usize = 30;
const BYTES_RECEIVED: usize = 32;
const SEGMENTS_OUT: usize = 34;
const SEGMENTS_IN: usize = 35;
const DATA_SEGMENTS_IN: usize = 38;
const DATA_SEGMENTS_OUT: usize = 39;
const WORDS: usize = DATA_SEGMENTS_OUT + 1;

/// What a connection has carried in both directions.
#[derive(Clone, Copy)]
pub struct Traffic {
    /// TCP's payload.
    pub bytes: u64,
    /// With those that carry no data.
    pub segments: u64,
}

/// Another owner's socket, which that owner must keep open.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Socket(RawFd);

impl Socket {
    fn all() -> Result<BTreeSet<Socket>> {
        let mut sockets = BTreeSet::new();
        for entry in fs::read_dir("/proc/self/fd")? {
            let socket = Socket(entry?.file_name().to_string_lossy().parse()?);
            sockets.extend(socket.info().is_ok().then_some(socket));
        }
        Ok(sockets)
    }

    /// Runs `connect`, and returns its result and the one socket that it has opened.
    pub async fn opened_by<T>(connect: impl Future<Output = Result<T>>) -> Result<(T, Socket)> {
        let before = Socket::all()?;
        let connected = connect.await?;
        let opened = &Socket::all()? - &before;
        ensure!(opened.len() <= 1, "{} sockets were opened", opened.len());
        Ok((connected, *opened.first().context("no socket was opened")?))
    }

    /// Resets the connection: the other end gets an RST, and the owner `ECONNRESET`.
    pub fn reset(self) -> Result<()> {
        let nowhere = libc::sockaddr {
            sa_family: libc::AF_UNSPEC as libc::sa_family_t,
            sa_data: [0; 14],
        };
        // SAFETY: connect only reads the address. The descriptor stays open.
        let rc =
            unsafe { libc::connect(self.0, &nowhere, size_of_val(&nowhere) as libc::socklen_t) };
        ensure!(
            rc == 0,
            "resetting a connection: {}",
            io::Error::last_os_error()
        );
        Ok(())
    }

    pub fn traffic(self) -> Result<Traffic> {
        let info = self.info()?;
        let long = |at: usize| {
            let bytes = [info[at], info[at + 1]].map(u32::to_ne_bytes);
            bytes.as_flattened().try_into().map(u64::from_ne_bytes)
        };
        Ok(Traffic {
            bytes: long(BYTES_ACKED)? + long(BYTES_RECEIVED)?,
            segments: u64::from(info[SEGMENTS_OUT]) + u64::from(info[SEGMENTS_IN]),
        })
    }

    fn info(self) -> io::Result<[u32; WORDS]> {
        let mut info = [0u32; WORDS];
        let mut len = size_of_val(&info) as libc::socklen_t;
        let room = info.as_mut_ptr().cast();
        // SAFETY: getsockopt writes at most `len` bytes, and fails for a descriptor that is not a TCP socket.
        match unsafe { libc::getsockopt(self.0, libc::IPPROTO_TCP, libc::TCP_INFO, room, &mut len) }
        {
            0 => Ok(info),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

/// The TCP segments with data that this process's open sockets have sent and received.
///
/// With `TCP_NODELAY` over loopback, each small write of either side is one segment. Unlike tracing, counting them does not
/// change the timing, on which deferred writes depend.
pub fn data_segments() -> Result<u64> {
    let infos = Socket::all()?.into_iter().flat_map(Socket::info);
    let segments = infos
        .map(|info| u64::from(info[DATA_SEGMENTS_IN]) + u64::from(info[DATA_SEGMENTS_OUT]))
        .sum();
    ensure!(segments > 0, "the kernel reports no TCP segments");
    Ok(segments)
}

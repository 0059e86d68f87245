//! A TCP proxy that delays what it forwards.
//!
//! It has threads of its own, so it does not queue behind the client's tasks, and its delay is not rounded up to a tick of tokio's timer.

use std::{
    io::{Read, Write},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;
use bytes::BytesMut;

const BUFFER: usize = 256 << 10;

/// Returns the address of a proxy that adds `round_trip`, and limits nothing.
pub fn delayed(server: SocketAddr, round_trip: Duration) -> Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let addr = listener.local_addr()?;
    let forward = move |near: TcpStream| {
        let far = TcpStream::connect(server)?;
        delay(near.try_clone()?, far.try_clone()?, round_trip / 2)?;
        delay(far, near, round_trip / 2)
    };
    thread::spawn(move || {
        for near in listener.incoming().map_while(Result::ok) {
            if let Err(error) = forward(near) {
                eprintln!("proxy: {error:#}");
            }
        }
    });
    Ok(addr)
}

/// Forwards one direction until either end closes.
fn delay(mut from: TcpStream, mut to: TcpStream, by: Duration) -> Result<()> {
    to.set_nodelay(true)?;
    let (queue, queued) = mpsc::channel();
    // Buffers are reused, because faulting in new pages costs more than the copying.
    let (recycle, recycled) = mpsc::channel();
    thread::spawn(move || {
        let mut room = BytesMut::new();
        loop {
            if room.is_empty() {
                room = recycled
                    .try_recv()
                    .unwrap_or_else(|_| BytesMut::zeroed(BUFFER));
            }
            let Ok(len @ 1..) = from.read(&mut room) else {
                return;
            };
            if queue
                .send((Instant::now() + by, room.split_to(len)))
                .is_err()
            {
                return;
            }
        }
    });
    thread::spawn(move || {
        let mut written = BytesMut::new();
        for (due, bytes) in queued {
            sleep_until(due);
            if to.write_all(&bytes).is_err() {
                break;
            }
            written.unsplit(bytes);
            if written.len() == BUFFER {
                let _ = recycle.send(std::mem::take(&mut written));
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
    Ok(())
}

pub fn sleep_until(due: Instant) {
    thread::sleep(due.saturating_duration_since(Instant::now()));
}

//! An address that outlasts the restart of a peer.

use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::{io, thread};

use super::server;

/// Forwards connections to a peer that can be replaced. Its successor cannot rely on getting the same port: another test may
/// take it, and a child process that is being spawned holds a copy of every socket.
pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    peer: Arc<Mutex<String>>,
}

impl Relay {
    pub(crate) fn to(peer: String) -> Self {
        let peer = Arc::new(Mutex::new(peer));
        let current = Arc::clone(&peer);
        let address = server(move |near| {
            let peer = current.lock().unwrap().clone();
            if let Ok(far) = TcpStream::connect(peer) {
                thread::scope(|scope| {
                    scope.spawn(|| forward(&near, &far));
                    forward(&far, &near);
                });
            }
        });
        Self { address, peer }
    }

    /// Sends later connections to another peer.
    pub(crate) fn redirect(&self, peer: String) {
        *self.peer.lock().unwrap() = peer;
    }
}

fn forward(mut from: &TcpStream, mut to: &TcpStream) {
    // Either side may end the connection abruptly.
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Both);
}

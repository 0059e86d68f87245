//! A server on [`Node`] and `std::net`, without an async runtime. It serves the ability `echo`, to one connection at a time, so a
//! dead connection holds the next one up until a heartbeat has failed. The example `tcp_driver` has no such limit, and also dials.
//!
//! ```sh
//! cargo run -p nacp-link --example blocking_server -- 127.0.0.1:7420
//! nacp-cli probe --resume 127.0.0.1:7420
//! ```

#![expect(clippy::disallowed_methods, reason = "a driver reads the clock")]

use std::error::Error;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant, UNIX_EPOCH};

use nacp_link::{Answer, Config, Event, Node, Origin, PeerId, Source, Transmit};
use nacp_proto::{
    Accepted, AppId, ChunkSize, Chunker, FrameDecoder, Inbound, Message, MsgId, Payload,
    ReassemblyLimits,
};

fn main() -> Result<(), Box<dyn Error>> {
    // Peers recognize a restart by the instance id, which is derived from the seed.
    let mut seed = [0; 32];
    getrandom::fill(&mut seed)?;
    let unix_ms = UNIX_EPOCH.elapsed()?.as_secs_f64() * 1000.0;
    let mut node = Node::new(
        Config::new(AppId::new("echo")?),
        Instant::now(),
        unix_ms,
        seed,
    )?;

    let address = std::env::args().nth(1);
    let listener = TcpListener::bind(address.as_deref().unwrap_or("127.0.0.1:7420"))?;
    writeln!(io::stdout(), "{}", listener.local_addr()?)?;
    loop {
        let (socket, remote) = listener.accept()?;
        // No timer has run during the wait for a connection.
        node.handle_timeout(Instant::now());
        let peer = node.handle_connected(
            Instant::now(),
            Origin::Accepted(Source::address(remote.ip())),
        );
        if let Err(error) = serve(&mut node, peer, socket) {
            writeln!(io::stderr(), "{remote}: {error}")?;
        }
        // The link outlives the connection, so a client that returns continues where it was.
        node.handle_disconnected(Instant::now(), peer, None);
    }
}

/// Runs the node until either side closes the connection.
fn serve(node: &mut Node, peer: PeerId, mut socket: TcpStream) -> Result<(), Box<dyn Error>> {
    socket.set_nodelay(true)?;
    socket.set_write_timeout(Some(Duration::from_secs(10)))?;
    let mut decoder = FrameDecoder::new(ReassemblyLimits::default());
    let (mut accepted, mut buffer) = (Accepted::default(), [0; 16 << 10]);
    loop {
        while let Some(transmit) = node.poll_transmit() {
            #[expect(
                clippy::wildcard_enum_match_arm,
                reason = "blocking writes need no `Pause`, and the rest is for gateways"
            )]
            match transmit {
                Transmit::Send {
                    peer: to,
                    lane,
                    encoded,
                } if to == peer => {
                    // Messages are written one after another, so they can share the id of their frames.
                    for frame in Chunker::new(encoded, MsgId([0; 16]))?.frames(ChunkSize::default())
                    {
                        socket.write_all(
                            &[&frame.header.to_bytes()[..], &frame.body.to_bytes()].concat(),
                        )?;
                    }
                    accepted.count(lane);
                    node.handle_accepted(Instant::now(), peer, accepted);
                }
                Transmit::Registered { peer: it, .. } if it == peer => decoder.handle_registered(),
                // A public server would also follow `how`, so that a refusal arrives before the reset.
                Transmit::Close { peer: it, .. } if it == peer => return Ok(()),
                _ => {}
            }
        }

        // A response is more to transmit, and a transmit can cause another event.
        if let Some(event) = node.poll_event() {
            respond(node, event);
            continue;
        }

        let deadlines = [node.poll_timeout(), decoder.poll_timeout()];
        let wait = (deadlines.into_iter().flatten().min())
            .map(|at| at.saturating_duration_since(Instant::now()));
        socket.set_read_timeout(wait.map(|wait| wait.max(Duration::from_millis(1))))?;
        match socket.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(count) => {
                decoder.handle_read(buffer.split_at(count).0);
                node.handle_progress(Instant::now(), peer);
            }
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
                ) => {}
            Err(error) => return Err(error.into()),
        }
        while let Some(bytes) = decoder.poll_message(Instant::now())? {
            let decoded = Message::decode(&bytes)?;
            node.handle_message(Instant::now(), peer, Inbound { bytes, decoded });
        }
        decoder.handle_timeout(Instant::now())?;
        node.handle_timeout(Instant::now());
    }
}

/// Every request needs a response, also one for a built-in ability such as `NApp.health`.
fn respond(node: &mut Node, event: Event) {
    if let Event::Request(request) = event {
        let answer = match request.target.as_deref() {
            Some("echo") => Answer::ok(request.payload),
            _ => Answer::not_ok("no-processor", Payload::empty()),
        };
        node.respond(Instant::now(), &request.running, answer, None);
    }
}

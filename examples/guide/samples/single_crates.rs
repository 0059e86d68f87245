//! Uses the lower layers directly: the event bus, payloads and the sans-IO node.

use std::io::Write as _;
use std::time::Instant;

use nacp::AppId;
use nacp::bus::{EventBus, Pattern};
use nacp::link::{Config, Event, Node, Origin, Token, Transmit};
use nacp::proto::Payload;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut out = std::io::stdout();

    // An in-process bus, generic over the payload.
    let bus = EventBus::new();
    bus.listen(&Pattern::parse("orders:*:paid")?, |event| {
        // Listeners run on the emitting thread.
        let _ = writeln!(
            std::io::stdout(),
            "{} for {} euros",
            event.name(),
            event.payload()
        );
    });
    bus.emit("orders:17:paid", &99);

    // A payload is CBOR, made from any serializable value.
    let payload = Payload::new(&("answer", 42))?;
    let (word, number): (String, u32) = payload.decode()?;
    writeln!(out, "{word}: {number} in {} bytes", payload.len())?;

    // The driver supplies time and input, and polls for output. Use a random seed in production.
    let now = clock();
    let mut node = Node::new(Config::new(AppId::new("node")?), now, 0.0, [7; 32])?;
    let dial = node.connect(now, None, None, Some(Token(0)));
    let dial = dial.ok_or("already connected")?;
    node.handle_connected(now, Origin::Dialled(dial));
    while let Some(transmit) = node.poll_transmit() {
        if let Transmit::Send { lane, .. } = transmit {
            writeln!(out, "the node sends its register in the {lane:?} lane")?;
        }
    }
    node.terminate_now(now);
    let ended = std::iter::from_fn(|| node.poll_event()).any(|event| event == Event::Terminated);
    writeln!(out, "the node has terminated: {ended}")?;
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "a driver reads the clock")]
fn clock() -> Instant {
    Instant::now()
}

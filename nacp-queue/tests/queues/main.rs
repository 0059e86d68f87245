//! The outbox and the window of received keys: their rules by name, and everything else against naive models.
#![expect(
    clippy::unwrap_used,
    reason = "a failed helper or a missing record fails its test"
)]

mod model;
mod received;
mod rules;

use std::time::Instant;

use nacp_queue::{Caps, Outbox, Rank, Record};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Message {
    name: u64,
    bytes: u64,
    rank: Rank,
}

impl Record for Message {
    fn bytes(&self) -> u64 {
        self.bytes
    }

    fn rank(&self) -> Rank {
        self.rank
    }
}

/// A usual record of one byte.
fn signal(name: u64) -> Message {
    Message {
        name,
        bytes: 1,
        rank: Rank::Usual,
    }
}

/// A droppable record of one byte.
fn notify(name: u64) -> Message {
    Message {
        rank: Rank::Droppable,
        ..signal(name)
    }
}

/// An exempt record of one byte.
fn answer(name: u64) -> Message {
    Message {
        rank: Rank::Exempt,
        ..signal(name)
    }
}

impl Message {
    fn sized(self, bytes: u64) -> Self {
        Self { bytes, ..self }
    }
}

fn caps(count: usize, bytes: u64) -> Caps {
    Caps::new(count, bytes).unwrap()
}

/// An outbox with these records, and a cap on records only.
fn outbox<const N: usize>(count: usize, messages: [Message; N]) -> Outbox<Message> {
    let mut outbox = Outbox::new(caps(count, u64::MAX));
    for message in messages {
        outbox.push(message).unwrap();
    }
    outbox
}

/// The names of all records, in order.
fn names(outbox: &Outbox<Message>) -> Vec<u64> {
    outbox.iter().map(|(_, message)| message.name).collect()
}

#[expect(clippy::disallowed_methods, reason = "std offers no other Instant")]
fn now() -> Instant {
    Instant::now()
}

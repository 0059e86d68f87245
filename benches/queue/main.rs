//! Benchmarks of `nacp-queue`, against plain collections without caps, cursors or accounting.
//!
//! Ids read `queue/operation/variant/resident`. Time is per iteration: one record in and one out,
//! unless the throughput says otherwise.

mod floors;
mod harness;

use std::collections::VecDeque;
use std::hint::black_box;
use std::time::{Duration, Instant};

use nacp_queue::{Caps, Outbox, Place, Rank, Received, Record};

use harness::{Group, measure, now};

const RESIDENT: [u64; 3] = [1, 1_000, 100_000];

/// 16 bytes like a message id: random bits, and a sequence number or a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Id {
    random: u64,
    sequence: u64,
}

impl Id {
    fn of(sequence: u64) -> Self {
        Self {
            random: mix(sequence),
            sequence,
        }
    }
}

/// The finaliser of splitmix64.
fn mix(n: u64) -> u64 {
    let n = n.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let n = (n ^ (n >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let n = (n ^ (n >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    n ^ (n >> 31)
}

/// A record as heavy as a message with its encoded bytes.
#[derive(Clone, Copy, Debug)]
struct Message {
    id: Id,
    rank: Rank,
    bytes: u64,
    _encoded: [usize; 4],
}

impl Message {
    fn new(sequence: u64) -> Self {
        Self {
            id: Id::of(sequence),
            rank: Rank::Usual,
            bytes: 64,
            _encoded: [0; 4],
        }
    }

    fn droppable(sequence: u64) -> Self {
        Self {
            rank: Rank::Droppable,
            ..Self::new(sequence)
        }
    }
}

impl Record for Message {
    fn bytes(&self) -> u64 {
        self.bytes
    }
    fn rank(&self) -> Rank {
        self.rank
    }
}

/// An outbox, and the ids of its records in order, with which ACKs come.
struct Link {
    outbox: Outbox<Message>,
    ids: VecDeque<Id>,
    next: u64,
}

impl Link {
    fn new(resident: u64, caps: Caps) -> Self {
        let mut link = Self {
            outbox: Outbox::new(caps),
            ids: VecDeque::with_capacity(resident as usize + 1),
            next: 0,
        };
        (0..resident).for_each(|_| link.push());
        link
    }

    fn push(&mut self) {
        let mut message = Message::new(self.next);
        message.id.sequence = self.outbox.next_place().to_bits();
        self.next += 1;
        self.ids.push_back(message.id);
        black_box(self.outbox.push(message).is_ok());
    }

    fn send(&mut self, deadline: Option<Instant>) {
        if let Some(place) = self.outbox.submit() {
            black_box(self.outbox.accept(place, deadline));
        }
    }

    fn acknowledge(&mut self, id: Id) -> Option<Message> {
        let place = Place::from_bits(id.sequence);
        self.outbox.get(place).filter(|message| message.id == id)?;
        self.outbox.remove(place)
    }
}

/// A cap on records and none on bytes.
fn capped(count: u64) -> Caps {
    Caps::new(count as usize, u64::MAX).unwrap_or(Caps::NONE)
}

/// A droppable record's whole life: pushed, submitted, and done when it is accepted.
fn push_pop(group: &mut Group<'_>) {
    for resident in RESIDENT {
        floors::deque(group, resident);
        let mut outbox = Outbox::new(Caps::NONE);
        for n in 0..resident {
            black_box(outbox.push(Message::droppable(n)).is_ok());
        }
        let mut next = resident;
        group.bench("outbox", resident, || {
            black_box(outbox.push(Message::droppable(next)).is_ok());
            next += 1;
            let place = outbox.submit();
            black_box(place.and_then(|place| outbox.accept(place, None)))
        });
    }
}

/// Any other record's whole life: pushed, submitted, accepted, and acknowledged by its id.
fn push_settle(group: &mut Group<'_>) {
    for resident in RESIDENT {
        // Its removal is O(n), which takes too long under callgrind.
        if group.is_timed() {
            floors::indexmap(group, resident);
        }
        floors::hashbrown(group, resident);
        floors::slab(group, resident);
        floors::addressed_deque(group, resident);
        bench_push_settle(group, resident, 1);
        bench_push_settle(group, resident, 1_000);
    }
}

fn bench_push_settle(group: &mut Group<'_>, resident: u64, outboxes: u64) {
    let deadline = Some(now());
    let mut links: Vec<Link> = (0..outboxes)
        .map(|n| Link::new((resident + n) / outboxes, Caps::NONE))
        .collect();
    for link in &mut links {
        (0..link.next).for_each(|_| link.send(deadline));
    }
    let mut turns = (0..outboxes as usize).cycle();
    group.bench(&format!("{outboxes}_outbox"), resident, || {
        let link = &mut links[turns.next()?];
        link.push();
        link.send(deadline);
        let oldest = link.ids.pop_front()?;
        black_box(link.acknowledge(oldest))
    });
}

/// The floor of eviction is `push_settle`, which takes one out as well.
fn push_at_cap(group: &mut Group<'_>) {
    for resident in RESIDENT {
        let mut outbox = Link::new(resident, capped(resident)).outbox;
        let mut next = resident;
        group.bench("oldest", resident, || {
            next += 1;
            black_box(outbox.push_evicting(Message::new(next)))
        });
        bench_evict_droppable(group, resident);
    }
}

/// Each round a droppable record goes for one that is not, which is then given up so that the next
/// droppable one fits again.
fn bench_evict_droppable(group: &mut Group<'_>, resident: u64) {
    let mut outbox = Outbox::new(capped(resident));
    for n in 0..resident {
        black_box(outbox.push(Message::droppable(n)).is_ok());
    }
    let mut next = resident;
    group.set_elements(2);
    group.bench("droppable", resident, || {
        next += 2;
        if let Ok((place, evicted)) = outbox.push_evicting(Message::new(next)) {
            black_box((evicted, outbox.remove(place)));
        }
        black_box(outbox.push_evicting(Message::droppable(next + 1)).is_ok())
    });
    group.set_elements(1);
}

/// A record chosen at random leaves and comes back at the end.
fn remove_middle(group: &mut Group<'_>) {
    for resident in RESIDENT {
        floors::slab_middle(group, resident);
        let Link {
            mut outbox, ids, ..
        } = Link::new(resident, Caps::NONE);
        let mut places: Vec<Place> = ids.iter().map(|id| Place::from_bits(id.sequence)).collect();
        let mut round = 0;
        group.bench("outbox", resident, || {
            round += 1;
            let place = &mut places[(mix(round) % resident) as usize];
            let message = outbox.remove(*place)?;
            *place = outbox.push(message).ok()?;
            Some(*place)
        });
    }
}

/// The connection is lost, and 1024 records go out again.
fn put_back(group: &mut Group<'_>) {
    group.set_elements(1_024);
    for resident in RESIDENT {
        let mut link = Link::new(1_024 + resident, Caps::NONE);
        group.bench("outbox", resident, || {
            link.outbox.set_back();
            (0..1_024).for_each(|_| link.send(None));
        });
    }
}

/// Only the drain is timed; the records are pushed again behind the clock's back.
fn drain(group: &mut Group<'_>) {
    for &resident in &RESIDENT[1..] {
        let mut links: Vec<Link> = (0..1_000)
            .map(|_| Link::new(resident / 1_000, Caps::NONE))
            .collect();
        group.set_elements(resident / 1_000);
        group.bench_custom("outbox", resident, &mut |rounds| {
            let mut spent = Duration::ZERO;
            for round in 0..rounds {
                let outbox = &mut links[(round % 1_000) as usize].outbox;
                let mut drained = Vec::new();
                spent += measure(&mut || drained = outbox.drain());
                for message in drained {
                    black_box(outbox.push(message).is_ok());
                }
            }
            spent
        });
    }
}

fn dedup(group: &mut Group<'_>) {
    for window in [4_096, 100_000] {
        let mut received = Received::new(window as usize);
        let mut next = 0;
        while received.len() < window as usize {
            received.insert(Id::of(next));
            next += 1;
        }
        group.bench("insert", window, || {
            next += 1;
            black_box(received.insert(Id::of(next - 1)))
        });
        let mut round = 0;
        group.bench("hit", window, || {
            round += 1;
            black_box(received.insert(Id::of(next - 1 - mix(round) % window)))
        });
    }
}

fn main() {
    harness::run(&[
        ("push_pop", push_pop),
        ("push_settle", push_settle),
        ("push_at_cap", push_at_cap),
        ("remove_middle", remove_middle),
        ("put_back_1024", put_back),
        ("drain_one_of_1000_outboxes", drain),
        ("dedup", dedup),
    ]);
}

//! What is allocated, counted by the allocator. One test, because the count is of the whole process.

use std::fmt::Debug;

use nacp_queue::{Caps, Outbox, Rank, Received, Record};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static HEAP: &StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

fn live_bytes() -> usize {
    let stats = HEAP.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

fn total_blocks() -> u64 {
    let stats = HEAP.stats();
    (stats.allocations + stats.reallocations) as u64
}

struct Message(Rank, u64);

impl Record for Message {
    fn bytes(&self) -> u64 {
        self.1
    }

    fn rank(&self) -> Rank {
        self.0
    }
}

/// The thread of the test harness may allocate meanwhile, but not every time.
fn measures<T: Debug + PartialEq>(expected: T, measure: impl Fn() -> T) {
    let measured = [measure(), measure(), measure()];
    assert!(
        measured.contains(&expected),
        "{measured:?}, not {expected:?}"
    );
}

/// How many blocks `work` allocates.
fn allocations(work: impl FnOnce()) -> u64 {
    let before = total_blocks();
    work();
    total_blocks() - before
}

fn held() -> isize {
    live_bytes() as isize
}

fn outbox(records: usize) -> Outbox<Message> {
    let mut outbox = Outbox::new(Caps::NONE);
    for _ in 0..records {
        assert!(outbox.push(Message(Rank::Usual, 1)).is_ok());
    }
    outbox
}

/// One record of each rank goes its whole way, and now and then the connection is lost.
fn round(outbox: &mut Outbox<Message>, n: u64) {
    for rank in [Rank::Usual, Rank::Droppable, Rank::Exempt] {
        assert!(outbox.push(Message(rank, 1)).is_ok());
    }
    if n.is_multiple_of(100) {
        outbox.set_back();
    }
    while let Some(place) = outbox.submit() {
        outbox.accept(place, None);
    }
    for _ in 0..2 {
        let oldest = outbox.iter().next().map(|(place, _)| place);
        assert!(oldest.is_some_and(|place| outbox.remove(place).is_some()));
    }
}

fn allocations_of_a_steady_outbox(resident: usize) -> u64 {
    let mut outbox = outbox(resident);
    round(&mut outbox, 0);
    allocations(|| (1..10_000).for_each(|n| round(&mut outbox, n)))
}

/// Bytes held by an outbox that is new, for each record of a burst, and when it is empty again.
fn bytes_of_a_burst() -> [isize; 3] {
    // As many as fit before the slots grow again.
    let records = 1 << 14;
    let before = held();
    let new = outbox(0);
    let idle = held() - before;
    drop(new);
    let mut full = outbox(records);
    let each = (held() - before) / records as isize;
    drop(full.drain());
    [idle, each, held() - before]
}

/// Blocks allocated by a full window, and bytes held by one that is new or cleared.
fn allocations_of_a_window() -> (u64, [isize; 2]) {
    let before = held();
    let mut received = Received::new(1_000);
    let idle = held() - before;
    (0..1_000).for_each(|key| assert!(received.insert(key)));
    let blocks = allocations(|| {
        for key in 1_000..50_000 {
            assert!(received.insert(key));
            assert!(!received.insert(key - 500));
        }
    });
    received.clear();
    (blocks, [idle, held() - before])
}

#[test]
fn memory_follows_use() {
    // A node holds one for each app that it knows. This allows 15 % above the record.
    assert!(size_of::<Outbox<Message>>() <= 216 * 115 / 100);
    for resident in [0, 1, 1_000] {
        measures(0, || allocations_of_a_steady_outbox(resident));
    }
    let each = 64 + size_of::<Message>() as isize;
    measures([0, each, 0], bytes_of_a_burst);
    measures((0, [0, 0]), allocations_of_a_window);
}

//! The memory and the timers that queued jobs take. The allocator is global, so this is one test.

use std::time::Duration;

use nacp_test_support::alarm::check_record;
use nacp_test_support::job_pair::{ARGUMENT_BYTES, CASES, Pair, Queue};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static HEAP: &StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

fn live_bytes() -> usize {
    let stats = HEAP.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

/// The worst case: hash tables have just doubled, at 3,584 entries.
const DEPTH: usize = 3600;

/// Enough jobs to fill the link's deduplication window, whose size is fixed.
const WARM_UP: usize = 4096;

/// The bytes of a queued job beyond its argument, in the costliest case.
const RECORD: usize = 1090;

#[test]
#[ignore = "slow"]
fn a_queued_job_takes_its_recorded_memory_and_no_timer() {
    for (name, queue, has_keys) in CASES {
        let [empty, full] = [0, DEPTH].map(|depth| endpoint_bytes(queue, has_keys, depth));
        check_record(name, (full - empty) / DEPTH - ARGUMENT_BYTES, RECORD);
    }
}

/// Returns the heap memory of the endpoint that has the queue, including its node.
fn endpoint_bytes(queue: Queue, has_keys: bool, depth: usize) -> usize {
    let mut pair = Pair::new(queue, has_keys, 0);
    for _ in 0..WARM_UP {
        pair.cycle();
    }
    pair.wait(Duration::from_secs(1));
    for _ in 0..depth {
        pair.submit();
    }
    pair.wait(Duration::from_secs(60));
    // The jump looks like a suspension, after which the dispatcher waits for the failover delay.
    pair.wait(Duration::from_secs(3));
    for side in [&pair.caller, &pair.worker] {
        assert_eq!(
            side.endpoint.poll_timeout(),
            None,
            "waiting jobs have a timer"
        );
    }
    let before = live_bytes();
    drop(match queue {
        Queue::Worker => pair.worker,
        Queue::Dispatcher => pair.caller,
    });
    before - live_bytes()
}

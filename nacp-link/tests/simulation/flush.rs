//! A termination with events queued on a slow path, which may also fail (specification, 12.5 and 12.6).

use std::time::Duration;

use nacp_link::{Cause, Config, Event, Leftovers, OverflowPolicy};
use nacp_test_support::link::{Bottleneck, Dice, World, app, ms, secs};
use nacp_test_support::seeds::Sweep;

const FULL_SEEDS: u64 = 2000;

/// Six response timeouts.
const LIMIT: Duration = Duration::from_secs(60);

/// More than a notify adds to its payload.
const ENVELOPE: u64 = 250;

struct Ending {
    emitted: usize,
    /// The events that had arrived when the termination ended.
    received: usize,
    left: Leftovers,
    took: Duration,
    /// Whether the path has no fault, and can carry all events well within the limit.
    is_feasible: bool,
    /// Whether the connection ended before the response. The subscriber's closed socket resets it if a heartbeat's ACK follows the unregister.
    is_reset: bool,
}

fn run(seed: u64, overflow: OverflowPolicy) -> Ending {
    let mut dice = Dice::new(seed);
    let names = &["a", "b", "g"][..2 + dice.roll(2)];
    let config = |name: &&str| {
        Config::new(app(name))
            .overflow(overflow)
            .is_gateway(*name == "g")
    };
    let mut world = World::with(names.iter().map(config));
    world.is_described = false;
    // Each is a wire, and the end from which the events enter it.
    let legs = match names.len() {
        2 => vec![(world.link(0, 1), 0)],
        _ => vec![(world.link(0, 2), 0), (world.link(1, 2), 1)],
    };
    world.subscribe(1, "a", "news");
    world.advance(secs(1));

    let rate = dice.pick(&[2_000, 16_000, 50_000]);
    let (wire, end) = dice.pick(&legs);
    world.set_delay(wire, ms(dice.pick(&[0, 50, 400])));
    world.wires[wire].ways[end].bottleneck = Some(Bottleneck {
        bytes_per_second: rate,
        buffer: rate * dice.pick(&[1, 15, 50]),
    });
    let size = dice.pick(&[200, 1_000, 30_000]);
    let count = (rate * dice.pick(&[1, 15, 40, 90]) / (size + ENVELOPE)).clamp(1, 1000);
    let label = "x".repeat(size as usize);
    for _ in 0..count {
        assert_eq!(world.emit(0, "news", &label).len(), 1);
    }
    world.advance(ms(dice.pick(&[0, 0, 700])));

    let (began, token) = (world.at(), world.terminate(0));
    let has_fault = dice.one_in(3);
    if has_fault {
        world.advance(ms(dice.next() % 20_000));
        let (wire, _) = dice.pick(&legs);
        match dice.roll(2) {
            0 => world.swallow(wire),
            _ => world.cut(wire),
        }
    }
    world.advance_to(began + 2 * LIMIT);
    let ended = world.settled_at(0, token).unwrap();
    let events = world.sites[1].events.iter();
    let received = events.filter(|(at, it)| *at <= ended && matches!(it, Event::Notified { .. }));
    Ending {
        emitted: count as usize,
        received: received.count(),
        left: world.node(0).leftovers().clone(),
        took: ended - began,
        is_reset: (world.sites[0].links.iter()).any(|(_, it)| it.cause == Cause::Disconnected),
        is_feasible: !has_fault && count * (size + ENVELOPE) <= 45 * rate,
    }
}

#[test]
fn every_seed_delivers_its_events_or_reports_their_subscriber() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    for seed in sweep.seeds() {
        sweep.run(seed, || {
            let Ending {
                emitted,
                received,
                left,
                took,
                is_feasible,
                is_reset,
            } = run(seed, OverflowPolicy::default());
            assert!(took <= LIMIT, "a flush has a limit: {took:?}");
            assert!(
                received == emitted || left.subscribers == [app("b")],
                "a loss is reported: {received} of {emitted}"
            );
            assert!(
                left.events <= (emitted - received) as u64,
                "only missing events are counted: {left:?}"
            );
            assert!(
                !is_feasible || received == emitted,
                "a path that moves is flushed: {received} of {emitted} after {took:?}"
            );
            assert!(
                !is_feasible || is_reset || left.is_empty(),
                "a confirmed flush leaves nothing: {left:?}"
            );
        });
    }
    sweep.assert_passed();
}

#[test]
fn the_paths_need_the_flush_and_some_outlast_it() {
    let any = |overflow, is_meant: fn(Ending) -> bool| {
        (0..FULL_SEEDS).any(|seed| is_meant(run(seed, overflow)))
    };
    assert!(any(OverflowPolicy::Strict, |it| it.is_feasible
        && it.received < it.emitted));
    assert!(any(OverflowPolicy::default(), |it| it.took == LIMIT
        && it.left.events > 0));
}

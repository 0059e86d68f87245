//! Behind a relay with large buffers, a slow transport accepts nothing for minutes. The node tells it that the peer still reads, so
//! that its stall timeout does not close the connection (specification, 2.5).

use std::time::Duration;

use nacp_link::Config;
use nacp_test_support::link::{ACCEPTOR, Bottleneck, DIALLER, Dice, World, app, ms, secs};
use nacp_test_support::seeds::Sweep;

const FULL_SEEDS: u64 = 40;

/// The default of a transport.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

const RATE: u64 = 2_000;

fn run(seed: u64) {
    let mut dice = Dice::new(seed);
    let config = |name| Config::new(app(name)).is_gateway(name == "g");
    let mut world = World::with(["a", "b", "g"].map(config));
    world.is_described = false;
    let (wire, end) = match dice.roll(3) {
        0 => (world.link(0, 1), DIALLER),
        slow => [(world.link(0, 2), DIALLER), (world.link(1, 2), ACCEPTOR)][slow - 1],
    };
    world.signal(0, "b", "first");
    world.advance(ms(dice.next() % 60_000));
    // The smallest arrive too fast for a receipt, so their queue must stay within twelve ACK timeouts (4.8.4).
    let (size, longest_pause) = dice.pick(&[(700, 50), (5_000, 100), (350_000, 100)]);
    let refill = RATE * dice.pick(&[35, longest_pause]);
    let way = &mut world.wires[wire].ways[end];
    way.refill = refill;
    way.bottleneck = Some(Bottleneck {
        bytes_per_second: RATE,
        buffer: refill + RATE * dice.pick(&[1, 50]),
    });
    let label = "x".repeat(size);
    let signals = Vec::from_iter((0..700_000 / size).map(|_| world.signal(0, "b", &label)));
    let mark = world.mark();
    world.advance(secs(600));

    let accepted = Vec::from_iter(world.crossings_since(mark, wire, end).map(|it| it.at));
    let has_paused = accepted.windows(2).any(|it| it[1] - it[0] > STALL_TIMEOUT);
    assert!(has_paused, "the transport pauses");
    let stall = world.wires[wire].ways[end].longest_stall;
    assert!(stall < STALL_TIMEOUT, "a read connection stalls: {stall:?}");
    for outcome in world.outcomes(0, &signals) {
        assert_eq!(
            outcome, "delivered",
            "every message arrives: {size}, {refill}, {wire}, {end}"
        );
    }
    let changes = world.changes(0, "b");
    assert_eq!(changes.len(), 1, "a slow link stays online: {changes:?}");
}

#[test]
fn no_seed_stalls_while_the_peer_reads() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    for seed in sweep.seeds() {
        sweep.run(seed, || run(seed));
    }
    sweep.assert_passed();
}

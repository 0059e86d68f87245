//! Pauses and resumes are handled in the order of their sending, whatever a gateway loses (specification, 9.6.5).

use nacp_link::{Config, LinkState};
use nacp_proto::Signal;
use nacp_test_support::link::{ACCEPTOR, DIALLER, Dice, World, app, ms, payload, secs};
use nacp_test_support::seeds::Sweep;

const FULL_SEEDS: u64 = 200;

const CALLER: usize = 0;
const WORKER: usize = 1;
const GATEWAY: usize = 2;

/// Returns whether input has passed other input, which shows that the losses can reorder signals.
fn run(seed: u64) -> bool {
    let mut dice = Dice::new(seed);
    let config = |name| Config::new(app(name)).heartbeat_interval(None);
    let mut world = World::with([config("a"), config("b"), config("g").is_gateway(true)]);
    let wires = [CALLER, WORKER].map(|site| world.link(site, GATEWAY));
    for wire in wires {
        world.set_delay(wire, ms(dice.pick(&[0, 20, 300])));
    }
    let jobs = ["e1", "e2"].map(|label| world.start(CALLER, "b", label).1);
    world.advance(ms(dice.pick(&[0, 5_000])));
    let (mut switches, mut tokens) = (Vec::new(), Vec::new());
    for step in 0..30 {
        let signal = match dice.roll(3) {
            0 => Signal::Pause,
            1 => Signal::Resume,
            _ => Signal::Normal(payload(&format!("m{step:02}"))),
        };
        if !matches!(signal, Signal::Normal(_)) {
            switches.push(signal.kind().to_owned());
        }
        let (now, token, job) = (world.now(), world.token(), &jobs[dice.roll(2)]);
        let node = world.node(CALLER);
        node.signal(now, &app("b"), job, &signal, Some(token))
            .unwrap();
        tokens.push(token);
        // A signal on its way to the worker, or an ACK on its way back.
        let (wire, end) = dice.pick(&[(wires[1], ACCEPTOR), (wires[1], DIALLER)]);
        world.wires[wire].ways[end].swallows = dice.one_in(5);
        world.advance(ms(dice.pick(&[0, 10, 700])));
        world.wires[wire].ways[end].swallows = false;
    }
    // The loss of a probe closes the worker's connection.
    world.advance(secs(30));
    if world.state(WORKER, "g") != Some(LinkState::Online) {
        world.dial(WORKER, GATEWAY);
    }
    world.advance(secs(300));

    for outcome in world.outcomes(CALLER, &tokens) {
        assert_eq!(outcome, "delivered", "every signal arrives");
    }
    let mut handled = world.handled(WORKER);
    let inputs = Vec::from_iter(handled.extract_if(.., |it| it.starts_with('m')));
    handled.retain(|it| !it.starts_with('e'));
    assert_eq!(handled, switches, "a pause and a resume pass each other");
    !inputs.is_sorted()
}

#[test]
fn every_seed_keeps_pauses_and_resumes_in_order() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[]);
    let mut has_reordered = false;
    for seed in sweep.seeds() {
        sweep.run(seed, || has_reordered |= run(seed));
    }
    sweep.assert_passed();
    assert!(has_reordered || !sweep.is_full());
}

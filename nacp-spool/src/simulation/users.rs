//! People take turns at one device, through outages, restarts and power cuts (specification, 19.7).

use std::collections::BTreeSet;
use std::time::Duration;

use nacp::internal::KnownUser;
use nacp_test_support::dice::Dice;
use nacp_test_support::seeds::Sweep;

use super::generate::small_config;
use super::medium::Medium;
use super::world::{Fate, Server, Stop, World};
use crate::config::Config;

const SECOND: Duration = Duration::from_secs(1);
const DESTINATIONS: usize = 2;

const ANN: KnownUser = KnownUser::Principal(1 << 100);
const BOB: KnownUser = KnownUser::Principal(2 << 100);
const NOBODY: KnownUser = KnownUser::App;

/// Returns a running sender at which Ann is logged in, and which has reached no server.
fn kiosk(config: Config, seed: u64) -> World {
    let mut world = World::new(config, Medium::new(2), seed);
    world.oracle.has_principals = true;
    world.node.state().use_principals();
    world.log_in(ANN, DESTINATIONS);
    world.start();
    world
}

fn restart(world: &mut World, how: Stop) {
    world.stop(how);
    (0..DESTINATIONS).for_each(|it| world.set_server(it, Server::Offline));
    world.start();
}

fn connect_as(world: &mut World, user: KnownUser) {
    world.log_in(user, DESTINATIONS);
    (0..DESTINATIONS).for_each(|it| world.set_server(it, Server::Up));
}

fn step(world: &mut World) {
    let dice = &mut world.dice;
    let (to, user) = (
        dice.roll(DESTINATIONS),
        dice.pick(&[ANN, ANN, BOB, BOB, NOBODY]),
    );
    let fate = dice.pick(&[
        Fate::Good,
        Fate::Good,
        Fate::FailsFor(2),
        Fate::ResponseLost,
        Fate::Permanent,
    ]);
    let (count, millis) = (dice.pick(&[1, 2, 9]), dice.pick(&[1, 15, 300, 70_000]));
    let stop = dice.pick(&[Stop::Close, Stop::Kill, Stop::PowerCut]);
    match dice.roll(16) {
        0..4 => world.send(to, fate, count),
        4..6 => world.log_in(user, DESTINATIONS),
        6..10 => world.set_server(to, Server::Up),
        10 => world.set_server(to, Server::Away),
        11 => restart(world, stop),
        12 => {
            let letters = world.dead_letters();
            world.settle_dead(letters, true);
        }
        _ => world.run(Duration::from_millis(millis)),
    }
}

/// Logs each user in. All that may run as that user must arrive, and the status must count the rest.
fn check_delivery(world: &mut World) {
    (world.sends.iter_mut()).for_each(|(_, fate)| *fate = Fate::Good);
    for user in [BOB, ANN, NOBODY] {
        connect_as(world, user);
        world.run(600 * SECOND);
        let left = world.oracle.clone().audit(&world.medium);
        let due = Vec::from_iter(left.iter().filter(|it| world.oracle.is_due(**it, user)));
        assert!(
            due.is_empty(),
            "19.7.4 a record of the present user waits: {due:?}"
        );
        let waiting = world.status().waiting_for_user;
        assert!(
            waiting == left.len() as u64,
            "19.7.4 the status misses a waiting record: {waiting} of {left:?}"
        );
    }
}

fn run(seed: u64) -> BTreeSet<&'static str> {
    let dice = &mut Dice::new(seed);
    let config = Config {
        window: dice.pick(&[1, 4, 16]),
        is_ordered: dice.one_in(4),
        is_for_any_user: dice.one_in(10),
        sync_interval: dice.one_in(4).then_some(SECOND),
        segment_bytes: dice.pick(&[200, 2000]),
        ..small_config()
    };
    let mut world = kiosk(config, dice.next());
    (0..80).for_each(|_| step(&mut world));
    check_delivery(&mut world);
    world.oracle.reached
}

#[test]
fn every_seed_keeps_each_record_for_its_user() {
    let (mut sweep, mut reached) = (Sweep::new(150, &[]), BTreeSet::new());
    for seed in sweep.seeds() {
        sweep.run(seed, || reached.extend(run(seed)));
    }
    sweep.assert_passed();
    assert!(!sweep.is_full() || reached.contains("a wait for a user"));
}

#[test]
fn a_power_cut_while_an_owner_is_stored_gives_the_records_to_nobody_else() {
    let mut ends = BTreeSet::new();
    for (after, keeps) in (0..8).flat_map(|it| [(it, false), (it, true)]) {
        let mut world = kiosk(small_config(), 1);
        world.send(0, Fate::Good, 3);
        world.run(2 * SECOND);
        let operations = world.medium.state().operations;
        world.medium.state().fatal_operation = Some(operations + after);
        world.set_server(0, Server::Silent);
        world.stop(Stop::Kill);
        world.medium.state().cut_power(|| keeps);
        world.start();
        connect_as(&mut world, BOB);
        world.run(600 * SECOND);
        let own = &world.status().destinations[0];
        ends.insert((own.of_principals, own.of_unknown_user, own.waiting_for_user));
    }
    assert_eq!(Vec::from_iter(ends), [(0, 3, 3), (3, 0, 3)]);
}

#[test]
fn a_send_that_waits_for_room_keeps_its_user() {
    let config = Config {
        max_records: 1,
        ..small_config()
    };
    let mut world = kiosk(config, 1);
    world.send(0, Fate::Good, 2);
    world.set_server(0, Server::Silent);
    connect_as(&mut world, BOB);
    world.run(600 * SECOND);
    assert_eq!((&world.delivered, world.unsettled.len()), (&vec![], 1));
    connect_as(&mut world, ANN);
    world.run(SECOND);
    assert_eq!(world.delivered, [0, 1]);
}

#[test]
fn the_next_user_waits_for_no_retry_and_no_read_of_the_previous_ones_records() {
    for is_ordered in [false, true] {
        let mut world = kiosk(
            Config {
                is_ordered,
                ..Config::default()
            },
            1,
        );
        world.set_server(0, Server::DatabaseDown);
        world.send(0, Fate::Good, 2000);
        world.run(600 * SECOND);
        connect_as(&mut world, BOB);
        let read = world.medium.state().bytes_read;
        world.send(0, Fate::Good, 3);
        world.run(SECOND / 2);
        assert_eq!(world.delivered, [2000, 2001, 2002]);
        assert!(world.medium.state().bytes_read - read < 1000);
    }
}

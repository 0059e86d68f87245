//! Turns a seed into options and steps.

use std::collections::BTreeSet;
use std::time::Duration;

use nacp_test_support::dice::Dice;

use super::medium::{Faults, Medium};
use super::world::{Fate, Server, Stop, World};
use crate::config::{Config, Overflow};

/// Returns options under which a few dozen records fill segments, timers and caps.
pub(super) fn small_config() -> Config {
    Config {
        window: 4,
        segment_bytes: 600,
        min_reserve: 9 << 10,
        timed_retries: 6,
        ..Config::default()
    }
}

fn config(dice: &mut Dice) -> Config {
    let interval = Duration::from_millis(dice.pick(&[50, 3000]));
    Config {
        max_records: dice.pick(&[1, 7, 40, 1000, 1000, 1000]),
        max_bytes: dice.pick(&[400, 3000, 1 << 30, 1 << 30, 1 << 30]),
        overflow: dice.pick(&[
            Overflow::Wait,
            Overflow::Wait,
            Overflow::Refuse,
            Overflow::Evict,
        ]),
        window: dice.pick(&[1, 2, 4, 16]),
        is_ordered: dice.one_in(5),
        timeout: Duration::from_secs(dice.pick(&[1, 60])),
        sync_interval: dice.one_in(4).then_some(interval),
        segment_bytes: dice.pick(&[200, 600, 2000, 1 << 20]),
        ..small_config()
    }
}

#[derive(Debug)]
enum Step {
    Send(Vec<(usize, Fate, usize)>),
    Cancel(usize),
    Wait(Duration),
    Server(usize, Server),
    /// The sender stops now, or dies within so many operations of the disk.
    Stop(Stop),
    Doom(u64),
    Disk(Faults),
    DamageRecord(usize, usize),
    DamageSlot,
    DeleteSegment,
    SettleDead {
        revives: bool,
    },
}

/// Most seeds leave out some kinds of fault, since those lift rules that the others must keep.
struct Mix {
    destinations: usize,
    failing_records: usize,
    has_disk_faults: bool,
    has_read_faults: bool,
    has_damage: bool,
    loses_files: bool,
    has_short_connections: bool,
    /// What half of the records are for, beside the main method.
    other_method: Option<Fate>,
}

impl Mix {
    fn step(&self, world: &mut World) -> Step {
        let (used, sends) = (world.medium.state().used(), world.sends.len());
        let dice = &mut world.dice;
        match dice.roll(40) {
            0..14 => {
                let count = dice.pick(&[1, 1, 2, 5, 25]);
                Step::Send((0..count).map(|_| self.send(dice)).collect())
            }
            14 => Step::Cancel(sends.saturating_sub(dice.roll(5))),
            15..18 => {
                let servers = [
                    Server::Away,
                    Server::Offline,
                    Server::NoHeaders,
                    Server::DatabaseDown,
                    Server::Silent,
                    Server::Sequential(300),
                ];
                let server = if dice.one_in(2) {
                    Server::Up
                } else {
                    dice.pick(&servers)
                };
                Step::Server(dice.roll(self.destinations), server)
            }
            18 => Step::Stop(dice.pick(&[Stop::Close, Stop::Kill, Stop::PowerCut])),
            19 | 20 => Step::Doom(dice.below(12)),
            21..24 if self.has_disk_faults || self.has_read_faults => {
                Step::Disk(self.faults(dice, used))
            }
            24 if self.has_damage && sends > 0 => {
                Step::DamageRecord(sends - 1 - dice.roll(sends.min(9)), dice.roll(48))
            }
            25 if self.has_damage && dice.one_in(4) => Step::DamageSlot,
            26 => Step::SettleDead {
                revives: dice.one_in(2),
            },
            27 if self.loses_files => Step::DeleteSegment,
            _ => Step::Wait(Duration::from_millis(
                dice.pick(&[1, 10, 30, 100, 1500, 40_000]),
            )),
        }
    }

    fn send(&self, dice: &mut Dice) -> (usize, Fate, usize) {
        let fates = [
            Fate::FailsFor(dice.pick(&[1, 3, 12])),
            Fate::Poison,
            Fate::Hangs,
            Fate::Permanent,
            Fate::Crashes,
            Fate::ResponseLost,
        ];
        let fate = if let Some(fate) = self.other_method.filter(|_| dice.one_in(2)) {
            fate
        } else if dice.one_in(self.failing_records) {
            dice.pick(&fates)
        } else {
            Fate::Good
        };
        let len = if dice.one_in(30) {
            dice.roll(6000)
        } else {
            dice.roll(60)
        };
        let is_too_long = self.has_short_connections && len > 1500;
        let fate = if is_too_long { Fate::TooLong } else { fate };
        (dice.roll(self.destinations), fate, len)
    }

    fn faults(&self, dice: &mut Dice, used: usize) -> Faults {
        let mut faults = Faults::default();
        match dice.roll(10) {
            0 | 1 if self.has_disk_faults => {
                faults.capacity = Some(used + dice.pick(&[0, 300, 9000]))
            }
            2 if self.has_disk_faults => faults.is_read_only = true,
            3 | 4 if self.has_disk_faults => faults.failing_syncs = dice.pick(&[1, 1, 2, 5]),
            5 if self.has_disk_faults => faults.failing_writes = dice.pick(&[1, 3]),
            6 if self.has_read_faults => faults.failing_reads = dice.pick(&[1, 2, 3, 9]),
            7 if self.has_read_faults => faults.bad_byte = Some(dice.roll(13_000)),
            _ => {}
        }
        faults
    }
}

fn apply(world: &mut World, step: Step) {
    match step {
        Step::Send(sends) => {
            (sends.into_iter()).for_each(|(to, fate, len)| world.offer(to, fate, len));
            world.turn();
        }
        Step::Cancel(number) => {
            world.cancel(number);
            world.turn();
        }
        Step::Wait(duration) => world.run(duration),
        Step::Server(destination, server) => world.set_server(destination, server),
        Step::Stop(how) => world.restart(how),
        Step::Doom(after) => {
            let mut state = world.medium.state();
            state.fatal_operation = Some(state.operations + after);
        }
        Step::Disk(faults) => world.faults(|current| *current = faults),
        Step::DamageRecord(number, back) => world.damage(number, back),
        Step::DeleteSegment => {
            world.medium.state().fatal_operation = None;
            world.delete_segment();
        }
        Step::DamageSlot => damage_slot(world),
        Step::SettleDead { revives } => {
            let mut letters = world.dead_letters();
            letters.retain(|_| !world.dice.one_in(3));
            world.settle_dead(letters, revives);
        }
    }
}

fn damage_slot(world: &mut World) {
    let mut state = world.medium.state();
    let names = state.names();
    let (name, at) = (
        &names[world.dice.roll(names.len())],
        world.dice.pick(&[5, 4101]),
    );
    state.corrupt(name, |bytes| {
        bytes.get_mut(at).into_iter().for_each(|it| *it ^= 1)
    });
    world.oracle.has_had_disk_fault = true;
    world.oracle.may_have_lost_tally |= name == "nacp-spool-2";
    world.has_hidden_records = true;
}

/// Runs one seed, and returns the situations that it has reached.
#[expect(clippy::print_stdout, reason = "the trace of one seed")]
pub(super) fn run(seed: u64, traces: bool) -> BTreeSet<&'static str> {
    let dice = &mut Dice::new(seed);
    let mut world = World::new(
        config(dice),
        Medium::new(dice.pick(&[1, 2, 7])),
        dice.next(),
    );
    let mix = Mix {
        destinations: dice.pick(&[1, 1, 2, 3, 12]),
        failing_records: dice.pick(&[2, 8, 8, 30, usize::MAX]),
        has_disk_faults: dice.one_in(3),
        has_read_faults: dice.one_in(6),
        has_damage: dice.one_in(6),
        loses_files: seed % 7 == 3,
        has_short_connections: seed % 5 == 2,
        other_method: [Fate::MethodRemoved, Fate::MethodHangs]
            .get(seed as usize % 8)
            .copied(),
    };
    if traces {
        println!("{:?}", world.config);
    }
    world.start();
    if seed % 3 == 1 {
        world.connect_gateway();
    }
    for _ in 0..dice.pick(&[20, 60, 120]) {
        let step = mix.step(&mut world);
        if traces {
            println!(
                "{:?} after {} sends: {step:?}",
                world.now,
                world.sends.len()
            );
        }
        apply(&mut world, step);
        if !world.is_running() {
            world.restart(dice.pick(&[Stop::Kill, Stop::PowerCut]));
        }
    }
    world.medium.state().fatal_operation = None;
    world.faults(|faults| *faults = Faults::default());
    // Only the next open finds those records.
    if !world.is_running() || world.has_hidden_records {
        world.restart(Stop::Kill);
    }
    check_independence(&mut world, &mix);
    world.finish();
    world.oracle.reached
}

/// With the first server away and the failing records still failing, all others must arrive.
fn check_independence(world: &mut World, mix: &Mix) {
    if world.config.is_ordered {
        return;
    }
    let away = usize::from(mix.destinations > 1);
    for destination in 0..mix.destinations {
        world.set_server(
            destination,
            if destination < away {
                Server::Away
            } else {
                Server::Up
            },
        );
    }
    let is_good = |(to, fate): (usize, Fate)| {
        to >= away
            && !matches!(
                fate,
                Fate::Poison
                    | Fate::Hangs
                    | Fate::Crashes
                    | Fate::MethodRemoved
                    | Fate::MethodHangs
                    | Fate::TooLong
            )
    };
    let mut held = Vec::new();
    // Probes give each failing record its turn, which takes up to 200 s if it crashes the server. Some records need 13 turns.
    for _ in 0..13 * world.sends.len().max(10) {
        world.run(Duration::from_secs(200));
        held = world.oracle.clone().audit(&world.medium);
        held.retain(|number| is_good(world.sends[*number]));
        if held.is_empty() {
            return;
        }
    }
    let last = world.attempts.iter().rev().take(12).rev();
    let last =
        Vec::from_iter(last.map(|(at, number)| (at.as_secs(), number, world.sends[*number].1)));
    panic!("19.3.4 a failure holds up other records: after {last:?}, {held:?}");
}

//! Stored records: the bytes of each format, newer formats, and damage.
//!
//! Stores hold these bytes, so every later release must read them. Add a format instead of editing one.

use nacp_proto::Signal;

use super::{WORKER, cluster, direct, join, work};
use crate::history::{Fact, Reply};
use crate::scenario::{Action, Call, Command, JOBS, KEYS, Scenario};
use crate::stored::{ARGUMENT, CHECKPOINT, Entries, HEADER, RESULT, SUMMARY, entry_key};
use crate::world::World;

const UNTIL: u8 = 4;
const PROGRESS: u8 = 6;

/// CBOR values by field.
type Fields = [(u8, &'static [u8])];

/// `{w: 0, f: 30}`.
const VALUE: &[u8] = b"\xa2aw\x18\x00af\x18\x1e";

const UNFINISHED_1: &Fields = &[
    (
        HEADER,
        b"\xa5dfromhcaller/abidbr1esince\x01fstarts\x01gheaders\xa1dcalla0",
    ),
    (ARGUMENT, VALUE),
    (CHECKPOINT, b"\x02"),
];
const SUCCEEDED_1: &Fields = &[
    (ARGUMENT, VALUE),
    (RESULT, b"\x07"),
    (UNTIL, b"\x1b\x00\x07\x00\x00\x00\x00\x00\x00"),
];

const UNFINISHED_2: &Fields = &[
    (
        HEADER,
        b"\xa7fformat\x02dfromhcaller/abidbr1esince\x01fstarts\x00gheaders\xa1dcalla0eparts\x02",
    ),
    (ARGUMENT, VALUE),
    (CHECKPOINT, b"\x02"),
    (PROGRESS, b"\x01"),
];
const SUCCEEDED_2: &Fields = &[(RESULT, b"\x07"), (SUMMARY, b"\xaafformat\x02gverdictisucceededcwhy\xf6fdigest\x98 \x18\xf9\x18\xb8\x13\x18e\x03\x18[\x18\x89\x18u\x04\
        \x18D\x18e\x180\x18O\x18\xe3\x18&\x0c\x18'\x18\xac\x18\x85\x18G\x188\x05\x18+\x18\xde\x18\xe1\x18$\x18\xb6\
        \x13\x18u\x18S\x18z\x18\x8adfromhcaller/ajsubmission\x82br1\x00euntil\xfbC\x19\x94\\\xa7?\xba@\
        jisReported\xf4eparts\x04ocheckpointParts\x04")];

fn entries(key: usize, fields: &Fields) -> Entries {
    fields
        .iter()
        .map(|(field, value)| (entry_key(*field, JOBS[0], KEYS[key]), value.to_vec()))
        .collect()
}

/// The oracle does not apply, because these jobs have no history.
fn restore(scenario: Scenario, entries: Entries, until: u64) -> World {
    let mut world = World::new(scenario);
    *world.store(WORKER) = entries;
    world.run_until(until);
    world
}

fn one_call() -> Scenario {
    let mut scenario = cluster(1);
    scenario.works[0].has_parts = true;
    scenario.submit(50, direct());
    scenario
}

#[test]
fn an_unfinished_job_of_either_format_resumes_from_its_checkpoint() {
    // Format 1 has no part number.
    for (fields, first_part) in [(UNFINISHED_1, 0), (UNFINISHED_2, 2)] {
        let world = restore(one_call(), entries(0, fields), 1000);
        assert_eq!(
            (world.starts(), world.reply(0)),
            (vec![(WORKER, 2)], world.result(0))
        );
        assert!(world.history().iter().any(|entry| matches!(entry.fact, Fact::Part { step: 2, number, .. } if number == Some(first_part))));
    }
}

#[test]
fn a_result_of_either_format_answers_equal_arguments_and_then_expires() {
    for fields in [SUCCEEDED_1, SUCCEEDED_2] {
        let mut scenario = one_call();
        scenario.works.push(work(0));
        // The step rewrites the record, and the restart reads that back.
        scenario.at(100, WORKER, Action::StepClock { seconds: 3600 });
        scenario.at(200, WORKER, Action::Crash { time: 100 });
        scenario.submit(1000, direct());
        scenario.submit(
            1000,
            Call {
                work: 1,
                ..direct()
            },
        );
        let mut world = restore(scenario, entries(0, fields), 21_000);
        assert_eq!(
            [0, 1, 2].map(|call| world.reply(call)),
            [Reply::Ok(7), Reply::Ok(7), Reply::error("key-in-use")]
        );
        assert_eq!(*world.store(WORKER), Entries::new());
    }
}

#[test]
fn format_2_is_written_byte_for_byte() {
    let mut before_first_step = entries(0, UNFINISHED_1);
    before_first_step.pop_last();
    let mut world = restore(one_call(), before_first_step, 250);
    assert_eq!(*world.store(WORKER), entries(0, UNFINISHED_2));

    world.run_until(1000);
    let fields: Vec<_> = world.store(WORKER).keys().cloned().collect();
    assert_eq!(
        fields,
        [b"\x03\0\0\0\x06renderk0", b"\x07\0\0\0\x06renderk0"]
    );
    assert_eq!(
        world.store(WORKER)[&fields[1]].escape_ascii().to_string(),
        SUCCEEDED_2[1].1.escape_ascii().to_string()
    );
}

#[test]
fn a_newer_format_is_quarantined_and_kept_until_it_is_aborted() {
    for field in [HEADER, SUMMARY] {
        let newer = entries(0, &[(field, b"\xa1fformat\x03"), (200, b"\x00")]);
        let mut scenario = one_call();
        scenario.at(50, super::CALLER, Action::Call(0, Command::Resume));
        scenario.submit(30_000, direct());
        let mut world = restore(scenario, newer.clone(), 60_000);
        assert!(world.reply(0).is("quarantined") && world.reply(1).is("quarantined"));
        assert_eq!(*world.store(WORKER), newer);

        let job = world.jobs(WORKER).remove(0);
        assert_eq!(
            job.quarantined.as_deref(),
            Some(
                "the record has format 3 and this release reads up to format 2: upgrade the worker"
            )
        );
        world.control(WORKER, &job, Signal::Abort);
        world.run_until(90_000);
        assert_eq!(*world.store(WORKER), Entries::new());
    }
}

#[test]
fn a_truncated_or_missing_entry_quarantines_only_its_own_job() {
    for fields in [UNFINISHED_1, SUCCEEDED_1, UNFINISHED_2, SUCCEEDED_2] {
        for (key, value) in entries(0, fields) {
            let is_required = ![CHECKPOINT, PROGRESS].contains(&key[0]);
            for len in (0..value.len())
                .map(Some)
                .chain(is_required.then_some(None))
            {
                let mut damaged = entries(0, fields);
                damaged.remove(&key);
                damaged.extend(len.map(|len| (key.clone(), value[..len].to_vec())));
                damaged.extend(entries(1, SUCCEEDED_2));
                damaged.insert(b"not a job".to_vec(), Vec::new());

                let mut scenario = one_call();
                scenario.works.push(work(1));
                scenario.submit(50, Call { work: 1, ..join() });
                let mut world = restore(scenario, damaged.clone(), 1000);
                assert_eq!(
                    [world.reply(0), world.reply(1)],
                    [Reply::error("quarantined"), Reply::Ok(7)],
                    "field {} with length {len:?}",
                    key[0]
                );
                world.store(WORKER).remove(crate::stored::UPTIME);
                assert_eq!(*world.store(WORKER), damaged);
            }
        }
    }
}

//! Applies every trigger to every state, and compares the whole state that results.

use nacp::jobs::JobState::{Away, Ended, Paused, Runs};

use super::Lookup::{Needed, UnlessCreated, Unneeded};
use super::OnStatus::{Announce, Ignore, RestartTimeout};
use super::Ownership::{Aborted, Owned, Shared};
use super::*;

const QUEUED: JobState = JobState::Waits { place: 1 };
const RUNNING: Phase = Phase::Running;
const HELD: Phase = Phase::Held(Hold::Other);
const BATCH: Phase = Phase::Held(Hold::Batch);

fn at(seconds: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
}

/// Returns every combination of the fields.
fn states() -> impl Iterator<Item = State> {
    [None, Some(at(60))]
        .into_iter()
        .flat_map(|start| [Shared, Owned, Aborted].map(|it| State::new(it, Needed, start)))
        .flat_map(|it| [RUNNING, HELD, BATCH].map(|phase| State { phase, ..it }))
        .flat_map(|it| [Needed, UnlessCreated, Unneeded].map(|lookup| State { lookup, ..it }))
        .flat_map(|it| [None, Some(at(60))].map(|start| State { start, ..it }))
        .flat_map(|it| [false, true].map(|has_reported| State { has_reported, ..it }))
}

#[test]
fn a_status_without_a_record_follows_the_table() {
    for before in states() {
        let State { lookup, start, .. } = before;
        let table = [
            (RUNNING, Runs, (RUNNING, lookup, start), RestartTimeout),
            (RUNNING, QUEUED, (HELD, Unneeded, start), Announce),
            (RUNNING, Paused, (HELD, lookup, start), Announce),
            (HELD, Runs, (RUNNING, lookup, None), Announce),
            (HELD, QUEUED, (HELD, Unneeded, start), Announce),
            (HELD, Paused, (HELD, lookup, start), Announce),
            (BATCH, Runs, (RUNNING, lookup, None), Announce),
            (BATCH, QUEUED, (BATCH, Unneeded, start), Announce),
            (BATCH, Paused, (HELD, lookup, start), Announce),
            (before.phase, Away, (before.phase, lookup, start), Ignore),
            (before.phase, Ended, (before.phase, lookup, start), Ignore),
        ];
        for (_, status, after, effect) in table.into_iter().filter(|row| row.0 == before.phase) {
            let (mut state, mut expected) = (before, before);
            (expected.phase, expected.lookup, expected.start) = after;
            let actual = (state.handle_status(status, None), state);
            assert_eq!(actual, (effect, expected), "{status:?} in {before:?}");
        }
    }
}

#[test]
fn a_record_replaces_the_hold_and_the_start() {
    for before in states() {
        for (hold, phase) in [(Hold::Other, HELD), (Hold::Batch, BATCH)] {
            for start in [None, Some(at(90))] {
                let (mut state, mut expected) = (before, before);
                (expected.phase, expected.lookup, expected.start) = (phase, Unneeded, start);
                let effect = state.handle_status(QUEUED, Some(Record { hold, start }));
                assert_eq!((effect, state), (Announce, expected), "{before:?}");
            }
        }
    }
}

#[test]
fn a_reason_changes_only_the_hold() {
    for (from, reason, phase) in [
        (RUNNING, Hold::Other, RUNNING),
        (RUNNING, Hold::Batch, RUNNING),
        (HELD, Hold::Other, HELD),
        (HELD, Hold::Batch, BATCH),
        (BATCH, Hold::Other, HELD),
        (BATCH, Hold::Batch, BATCH),
    ] {
        for mut state in states().filter(|it| it.phase == from) {
            let expected = State { phase, ..state };
            state.handle_reason(reason);
            assert_eq!(state, expected);
        }
    }
}

#[test]
fn acceptance_and_items_are_reports_but_only_an_item_ends_the_delay() {
    assert!(!State::new(Owned, Unneeded, None).has_reported());
    for before in states() {
        let [mut accepted, mut started, mut expected] = [before; 3];
        accepted.handle_acceptance();
        expected.has_reported = true;
        assert_eq!(accepted, expected);
        started.handle_item();
        expected.start = None;
        assert_eq!(started, expected);
    }
}

#[test]
fn only_the_first_interrupt_of_an_owned_job_aborts_it() {
    for (from, number, ownership, effect) in [
        (Shared, 1, Shared, OnInterrupt::Detach),
        (Owned, 1, Aborted, OnInterrupt::Abort),
        (Aborted, 2, Aborted, OnInterrupt::Exit),
    ] {
        for mut state in states().filter(|it| it.ownership == from) {
            let expected = State { ownership, ..state };
            assert_eq!(state.next_interrupt(), number);
            assert_eq!((state.handle_interrupt(), state), (effect, expected));
        }
    }
}

#[test]
fn a_record_is_read_only_for_a_queued_job_that_may_be_delayed() {
    for (lookup, needs) in [
        (Needed, [true, true, true]),
        (UnlessCreated, [true, true, false]),
        (Unneeded, [false, false, false]),
    ] {
        for state in states().filter(|it| it.lookup == lookup) {
            let ask =
                |status| [None, Some(false), Some(true)].map(|it| state.needs_record(status, it));
            assert_eq!(ask(QUEUED), needs.map(|it| it || state.phase == BATCH));
            assert_eq!([Runs, Paused, Away, Ended].map(ask), [[false; 3]; 4]);
        }
    }
}

#[test]
fn a_delay_extends_the_timeout_only_if_this_call_asked_for_one() {
    for (asked, hold, now, expected) in [
        (Some(60), Hold::Other, 10, (Some(80), 80, true)),
        (None, Hold::Other, 10, (Some(80), 0, true)),
        (Some(60), Hold::Other, 91, (None, 0, false)),
        (Some(60), Hold::Batch, 91, (None, 0, true)),
    ] {
        let mut state = State::new(Shared, UnlessCreated, asked.map(at));
        let (start, now) = (Some(at(90)), at(now));
        let _ = state.handle_status(QUEUED, Some(Record { hold, start }));
        let delay = state.delay(now).map(|it| it.as_secs());
        let silence = state.expected_silence(now).as_secs();
        assert_eq!((delay, silence, state.is_delayed(now)), expected);
    }
}

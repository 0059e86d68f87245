//! The rules of streams, as their applications can observe them. The text before a colon names the rule.

use nacp_jobs::{Failure, Outcome, StreamFailure};
use nacp_link::{Node, Reason, Subject, Undelivered};
use nacp_proto::{Body, Payload, Signal};

use super::host::Host;
use super::jobs::answer;
use super::record::{Record, Stream};
use super::scenario::{GATEWAY, Returns, Setup};
use super::world::Env;

/// The bytes of the length before each item.
const PREFIX: usize = 4;

pub(super) fn check_write(setup: &Setup, stream: &Stream, item: &Payload) {
    assert!(
        item.len() <= setup.max_item,
        "17.3.3 an item above the limit is sent"
    );
    let waiting = stream.written.items[stream.taken..].iter();
    let bytes: usize = waiting.map(|item| PREFIX + item.len()).sum();
    let window = setup.window.min(setup.memory_max as usize / 4);
    assert!(
        bytes < window,
        "17.3.1 a writer is more than a window ahead: {stream:?}"
    );
}

pub(super) fn check_read(stream: &Stream, item: &Payload) {
    let expected = stream.written.items.get(stream.read);
    assert!(
        expected.map(Payload::as_byte_string) == Some(item.as_byte_string()),
        "17 an item is lost, repeated or changed: {stream:?}"
    );
}

pub(super) fn check_memory(node: &Node) {
    let used = node.memory().used();
    assert!(
        used < node.memory().max() / 2,
        "17.7 memory reaches the mark for eviction: {used}"
    );
}

/// Checks a message that a link has given up.
pub(super) fn check_loss(env: &mut Env, message: &Subject, reason: Reason) {
    let request = match &message.body {
        _ if reason != Reason::Poisoned => return,
        Some(Body::Signal {
            signal: Signal::Normal(_),
            ..
        }) => panic!("17.2.2 a segment is taken for poison"),
        Some(Body::Response(response)) => &response.parent_id,
        _ => &message.envelope.id,
    };
    for job in &mut env.jobs {
        // A part is a request too.
        job.seen.is_poisoned |= job.plan.is_plain || job.seen.request.as_ref() == Some(request);
    }
}

pub(super) fn check_job(job: &Record) {
    for stream in [&job.input, &job.output] {
        let is_whole = stream.written.is_whole && stream.is_all_read();
        assert!(
            is_whole || stream.read_end != Some(Ok(())),
            "17 a truncated stream looks complete: {job:?}"
        );
        assert!(
            !matches!(stream.read_end, Some(Err(StreamFailure::Violation(_)))),
            "17.3.5 a correct peer is blamed: {job:?}"
        );
    }
    let must_fail = job.plan.error.is_some()
        || (job.seen.interrupted.is_some() && !job.seen.is_interrupted_late)
        || job.seen.has_refused_part
        || matches!(job.input.read_end, Some(Err(_)));
    assert!(
        !(must_fail && job.has_succeeded()),
        "17.5.3 a failed job succeeds: {job:?}"
    );
    let (seen, has_ended) = (&job.seen, job.output.read_end == Some(Ok(())));
    assert!(
        !has_ended || (seen.has_returned && !must_fail),
        "17.5.2 the output of a failed job looks complete: {job:?}"
    );
    // Only what keeps the worker from seeing its ACKs may make it disagree.
    let may_fail = seen.has_lost_link || seen.is_poisoned || job.plan.timeout.is_some();
    let has_response = matches!(seen.outcome, Some(Outcome::Response { .. }));
    assert!(
        !(has_ended && has_response) || job.has_succeeded() || may_fail,
        "17.5.3 a failure follows the end of the output: {job:?}"
    );
    if seen.has_lost_link || seen.is_given_up || seen.is_poisoned {
        return;
    }
    match &job.seen.outcome {
        Some(Outcome::Unanswered(Undelivered::Timeout)) if job.plan.timeout.is_some() => {}
        // A dispatcher has tried the same worker again (15.5.10).
        Some(Outcome::TimedOutAfterRefusal(_)) if job.plan.timeout.is_some() && seen.is_refused => {
        }
        Some(Outcome::Unanswered(Undelivered::SessionLost)) if job.seen.has_new_session => {}
        Some(Outcome::Response { payload, .. }) if seen.has_refused_part => {
            check_refused_part(job, payload)
        }
        // A dispatcher tries again.
        Some(Outcome::Response {
            outcome, payload, ..
        }) if seen.is_refused && job.plan.worker.is_some() => check_refusal(job, outcome, payload),
        Some(Outcome::Response { payload, .. }) if job.seen.has_started => {
            check_completion(job, payload)
        }
        Some(Outcome::Response { payload, .. }) => {
            let is_unavailable = payload
                .decode::<Failure>()
                .is_ok_and(|it| it.is_unavailable);
            assert!(
                seen.was_drained || (seen.crosses_unregister && is_unavailable),
                "17.1.2 a job is refused: {job:?}"
            )
        }
        _ => assert!(
            !job.seen.has_started,
            "17 a job is lost while its link lives: {job:?}"
        ),
    }
}

fn check_refusal(job: &Record, outcome: &nacp_proto::Outcome, response: &Payload) {
    let why = Some("processor-rejected".into());
    let mut refusal =
        Failure::new("too much memory is held for this caller: retry later or raise memory_max");
    refusal.is_unavailable = true;
    assert!(
        *outcome == nacp_proto::Outcome::NotOk { why }
            && response.decode().ok() == Some(refusal)
            && !job.seen.has_started,
        "6.2.4 a refusal is misreported: {job:?}"
    );
}

fn check_refused_part(job: &Record, response: &Payload) {
    let (output, error) = (&job.output, response.decode::<Failure>().unwrap().error);
    let is_exact = match job.plan.error {
        Some(_) => error == "the handler has failed",
        // The writer may have cut the output short before the refusal arrived.
        None if !output.written.is_whole
            && output.written.failure.is_none()
            && error.starts_with("the output was cut short") =>
        {
            true
        }
        None => error == "a part of the output was not delivered",
    };
    assert!(
        is_exact,
        "17.1.6 a refused part is misreported: {error}, {job:?}"
    );
    assert!(
        output.read_end.is_none() || output.read + 1 == output.written.items.len(),
        "17.1.6 the output does not end at its refused part: {job:?}"
    );
}

/// Checks a job that has started, and that nothing has given a reason to end early.
fn check_completion(job: &Record, response: &Payload) {
    let Record {
        plan,
        input,
        output,
        ..
    } = job;
    for stream in [input, output] {
        // A reader has no end if it has left, or if its host has restarted since the outcome.
        assert!(
            stream.read_end.is_none() || stream.is_all_read(),
            "17.5 a failure overtakes an item: {job:?}"
        );
    }
    let end = input
        .written
        .is_whole
        .then_some(())
        .ok_or(StreamFailure::Reset);
    assert!(
        input.has_reader_left || input.read_end == Some(end),
        "17.5.1 the input has the wrong end: {job:?}"
    );
    // The failure of a handler may overtake the last ACK of the input, and ends a writer that has outlived it.
    let is_orphaned = plan.error.is_some() && plan.returns == Returns::AfterReading;
    for (stream, is_excused) in [
        (input, input.written.is_whole && !job.has_succeeded()),
        (output, is_orphaned),
    ] {
        assert!(
            stream.written.failure.is_none() || stream.has_reader_left || is_excused,
            "17 a writer fails while it is read: {job:?}"
        );
    }
    let is_sound = output.written.is_whole && input.read_end != Some(Err(StreamFailure::Reset));
    if is_sound || plan.error.is_some() {
        let error = |payload: &Payload| payload.decode::<Failure>().ok().map(|it| it.error);
        assert!(
            error(response) == error(answer(plan.error).payload()),
            "17.5.2 the outcome is not the handler's: {job:?}"
        );
    }
    assert!(
        output
            .read_end
            .as_ref()
            .is_none_or(|end| end.is_ok() == job.has_succeeded()),
        "17.5.2 the output's end is not the job's: {job:?}"
    );
}

/// Describes a job that should have ended at this host.
pub(super) fn unfinished(env: &Env, host: &mut Host) -> Option<String> {
    let held = host.endpoint.jobs(env.now());
    env.jobs.iter().enumerate().find_map(|(index, job)| {
        let has_ends = host.ends.values().any(|ends| ends.job == index);
        let has_slot = held
            .iter()
            .any(|it| Some(&it.id) == job.seen.request.as_ref());
        let is_late = match job.stalls() && !env.are_stalls_over {
            // An interrupted job does not wait for its caller to read.
            true => {
                has_slot && job.seen.interrupted.is_some() && job.input.script.stalls_at.is_none()
            }
            false => has_slot || has_ends,
        };
        is_late.then(|| {
            format!(
                "17 a job never ends: {index} at host {}, {job:?}",
                host.index
            )
        })
    })
}

pub(super) fn leak(host: &Host) -> Option<String> {
    if host.index == GATEWAY {
        return None;
    }
    crate::leaks::find(&host.endpoint)
}

pub(super) fn check_totals(env: &Env, host: &Host) {
    let count = |reason| host.endpoint.node().totals().count_of(reason);
    assert!(
        count(Reason::MemoryMax) + count(Reason::LimitReached) == 0,
        "17.7 streams exhaust the memory"
    );
    // The requests, signals and status reports of the jobs need some room too.
    if !env.setup.has_calls && env.setup.max_count >= 8 * env.jobs.len() {
        assert!(
            count(Reason::FifoEvicted) + count(Reason::PendingOverflow) == 0,
            "17.4.1 streams evict a message"
        );
    }
}

/// Ends the links, so that any remaining charge belongs to a job.
pub(super) fn check_charges(env: &Env, host: &mut Host) {
    let endpoint = &mut host.endpoint;
    endpoint.node_mut().terminate_now(env.now());
    while endpoint.node_mut().poll_transmit().is_some() || endpoint.poll_effect(env.now()).is_some()
    {
    }
    let used = endpoint.node().memory().used();
    assert!(used == 0, "a charge is leaked: {used}");
}

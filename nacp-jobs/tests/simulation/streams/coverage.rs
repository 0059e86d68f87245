//! The situations that the default seeds must reach, so that the oracle cannot pass for lack of them.

use nacp_jobs::{Interrupted, Outcome, StreamFailure};
use nacp_link::{OverflowPolicy, Undelivered};

use super::record::{Record, Stream};
use super::scenario::{Returns, Setup};

type Situation = (&'static str, fn(&Setup, &Record) -> bool);

pub(super) const SITUATIONS: &[Situation] = &[
    ("a reconnect under EvictOffline", |setup, job| {
        survives(setup, job, OverflowPolicy::EvictOffline)
    }),
    ("a reconnect under Wait", |setup, job| {
        survives(setup, job, OverflowPolicy::Wait)
    }),
    ("a reconnect under Evict", |setup, job| {
        survives(setup, job, OverflowPolicy::Evict)
    }),
    ("a reconnect under Strict", |setup, job| {
        survives(setup, job, OverflowPolicy::Strict)
    }),
    ("an unreliable gateway", |setup, job| {
        setup.mishaps.is_some() && job.seen.was_offline && completes(job)
    }),
    ("a dispatched job", |_, job| {
        job.plan.worker.is_none() && completes(job)
    }),
    ("a queued job", |_, job| {
        job.seen.was_queued && completes(job)
    }),
    ("a pause", |_, job| job.seen.was_paused && completes(job)),
    ("a drain", |_, job| job.seen.was_drained && completes(job)),
    ("a stalled reader", |_, job| job.stalls() && completes(job)),
    ("a writer that outlives its handler", |_, job| {
        job.plan.returns == Returns::AfterReading && completes(job)
    }),
    ("parts", |_, job| {
        job.plan.is_plain && is_complete(&job.output)
    }),
    ("a refused request", |_, job| {
        job.seen.is_refused && job.plan.worker.is_some()
    }),
    ("a refused part", |_, job| {
        job.seen.has_refused_part && job.output.read > 0
    }),
    ("an item above the window", |setup, job| {
        delivers(job, setup.window + 1)
    }),
    ("an item of an eighth of the memory", |setup, job| {
        delivers(job, setup.memory_max as usize / 8)
    }),
    ("an item above the limit", |_, job| {
        completes(job) && job.input.read < job.input.script.sizes.len()
    }),
    ("a reset after items", |_, job| {
        job.input.read > 0 && job.input.read_end == Some(Err(StreamFailure::Reset))
    }),
    ("a failure after items", |_, job| {
        job.plan.error.is_some() && job.output.read > 0
    }),
    ("a stopped handler", |_, job| {
        job.output.has_reader_left && job.output.written.failure == Some(StreamFailure::Closed)
    }),
    ("a stopped caller", |_, job| {
        job.input.read > 0 && job.input.written.failure == Some(StreamFailure::Closed)
    }),
    ("an abort", |_, job| {
        job.seen.is_given_up && job.seen.interrupted == Some(Interrupted::Aborted)
    }),
    ("an output that ends before its response", |_, job| {
        job.seen.has_ended_early && job.seen.was_offline && job.has_succeeded()
    }),
    ("a small relay window", |setup, job| {
        setup.has_gateway && setup.has_small_gateway && completes(job)
    }),
    ("a lost caller", |_, job| {
        matches!(job.seen.interrupted, Some(Interrupted::Cancelled(_)))
    }),
    ("a timeout", |_, job| is_cut_by(job, Undelivered::Timeout)),
    ("a restart", |_, job| {
        is_cut_by(job, Undelivered::SessionLost)
    }),
    ("a dropped link", |_, job| {
        is_cut_by(job, Undelivered::PeerGone)
    }),
];

fn is_complete(stream: &Stream) -> bool {
    stream.read > 1 && stream.read_end == Some(Ok(()))
}

fn completes(job: &Record) -> bool {
    is_complete(&job.input) && is_complete(&job.output)
}

fn survives(setup: &Setup, job: &Record, policy: OverflowPolicy) -> bool {
    let is_crowded = setup.overflow == policy && setup.max_count <= 8 && setup.has_calls;
    is_crowded && job.seen.was_offline && is_complete(&job.output)
}

fn delivers(job: &Record, bytes: usize) -> bool {
    is_complete(&job.output)
        && job
            .output
            .written
            .items
            .iter()
            .any(|item| item.len() >= bytes)
}

fn is_cut_by(job: &Record, reason: Undelivered) -> bool {
    job.output.read > 0 && job.seen.outcome == Some(Outcome::Unanswered(reason))
}

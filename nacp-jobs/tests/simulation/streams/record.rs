//! What the applications have seen of a job.

use nacp_jobs::{Interrupted, Outcome, StreamFailure};
use nacp_proto::{MessageId, Payload};

use super::scenario::{Plan, Script, Setup};
use crate::rng::Rng;

#[derive(Debug)]
pub(super) struct Record {
    pub(super) plan: Plan,
    pub(super) input: Stream,
    pub(super) output: Stream,
    pub(super) seen: Seen,
}

#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) sent_to: Option<usize>,
    pub(super) request: Option<MessageId>,
    pub(super) has_started: bool,
    pub(super) has_returned: bool,
    pub(super) interrupted: Option<Interrupted>,
    /// Whether the handler had returned and its output stream was whole before the first interruption.
    pub(super) is_interrupted_late: bool,
    pub(super) outcome: Option<Outcome>,
    pub(super) finished_at: Option<u64>,
    /// Whether the caller had read the end of the output by then.
    pub(super) has_ended_early: bool,
    /// Whether rule 4.4.4 has failed its request or its response, which carry the application's values like any other.
    pub(super) is_poisoned: bool,
    /// Whether the caller has aborted or released it.
    pub(super) is_given_up: bool,
    /// Whether rule 6.2.4 has refused its request, or one of its parts.
    pub(super) is_refused: bool,
    pub(super) has_refused_part: bool,
    /// Whether the network has held back a copy of its request.
    pub(super) has_late_copy: bool,
    /// Whether it was sent while its worker was disconnecting from its caller, and so must be refused (4.9.2).
    pub(super) crosses_unregister: bool,
    /// These are set if it happens between the request and the outcome.
    pub(super) has_lost_link: bool,
    pub(super) has_new_session: bool,
    pub(super) was_offline: bool,
    pub(super) was_queued: bool,
    pub(super) was_paused: bool,
    pub(super) was_drained: bool,
}

#[derive(Debug)]
pub(super) struct Stream {
    pub(super) script: Script,
    /// The items are slices of fixed random bytes, from here on.
    pub(super) salt: usize,
    pub(super) written: Written,
    /// The items that the reader has taken from the endpoint, and those of them that it has read.
    pub(super) taken: usize,
    pub(super) read: usize,
    /// `None` if the reader has not reached it.
    pub(super) read_end: Option<Result<(), StreamFailure>>,
    pub(super) has_reader_left: bool,
}

#[derive(Default)]
pub(super) struct Written {
    pub(super) items: Vec<Payload>,
    /// Whether the writer has declared that these are all.
    pub(super) is_whole: bool,
    pub(super) failure: Option<StreamFailure>,
}

impl Record {
    pub(super) fn new(rng: &mut Rng, setup: &Setup) -> Self {
        let plan = Plan::new(rng, setup);
        let [input, output] = [(); 2].map(|()| Stream {
            script: Script::new(rng, setup, &plan),
            salt: rng.index(10_000),
            written: Written::default(),
            taken: 0,
            read: 0,
            read_end: None,
            has_reader_left: false,
        });
        Self {
            plan,
            input,
            output,
            seen: Seen::default(),
        }
    }

    pub(super) fn has_succeeded(&self) -> bool {
        matches!(&self.seen.outcome, Some(Outcome::Response { outcome, .. }) if outcome.is_ok())
    }

    pub(super) const fn stalls(&self) -> bool {
        self.input.script.stalls_at.is_some() || self.output.script.stalls_at.is_some()
    }

    /// Returns whether it is under way, with this app at one of its sides. A link's calls finish just before its end is reported.
    pub(super) fn involves(&self, app: usize, now: u64) -> bool {
        self.seen.finished_at.is_none_or(|at| at == now)
            && self
                .seen
                .sent_to
                .is_some_and(|worker| [worker, self.plan.caller].contains(&app))
    }
}

impl Stream {
    pub(super) const fn is_all_read(&self) -> bool {
        self.read == self.written.items.len()
    }
}

impl std::fmt::Debug for Written {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} items, whole: {}, {:?}",
            self.items.len(),
            self.is_whole,
            self.failure
        )
    }
}

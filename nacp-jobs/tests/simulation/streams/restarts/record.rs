//! What becomes of each request, as its client, its handlers and the network see it.

use bytes::Bytes;
use nacp_jobs::{Failure, FailureClass, Outcome};
use nacp_link::{Settlement, Undelivered};
use nacp_proto::{Body, Message, MessageId, Payload};

use super::plan::Plan;
use super::world::Scene;
use crate::streams::host::index_of;
use crate::streams::network::Tapped;
use crate::streams::scenario::GATEWAY;

#[derive(Debug)]
pub(super) struct Record {
    pub(super) plan: Plan,
    pub(super) seen: Seen,
}

#[derive(Debug, Default)]
pub(super) struct Seen {
    /// One for each id under which it was transmitted.
    pub(super) attempts: Vec<Attempt>,
    pub(super) runs: Vec<Run>,
    pub(super) end: Option<(u64, End)>,
    /// Whether its server's link was online then.
    pub(super) has_ended_online: bool,
    /// Whether that link was online at any time since its send, and so could take it into its backlog.
    pub(super) has_met_link: bool,
    /// When that link's grace period last ended before the request did.
    pub(super) link_end: Option<u64>,
    pub(super) is_aborted: bool,
    /// Whether a server had answered its abort instead of starting it, and stopped without a full drain before the answer arrived.
    pub(super) is_skip_cut_off: bool,
    pub(super) is_released: bool,
    /// Whether its client took the server for its predecessor, whose response to an introduction came late.
    pub(super) was_misbound: bool,
    /// Whether each signal was reported as delivered.
    pub(super) signals: Vec<bool>,
    pub(super) items: Vec<u32>,
    /// The gap before each event of a subscription.
    pub(super) events: Vec<Option<u64>>,
    /// Whether a subscription has outlived a link.
    pub(super) is_renewed: bool,
}

#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) id: MessageId,
    pub(super) server: usize,
    /// Until its client has the response, or drops the link.
    pub(super) is_open: bool,
    /// Whether the link went offline while it was open.
    pub(super) was_offline: bool,
    /// Whether it was open when a session ended without an unregister. Its client cannot know whether it has started.
    pub(super) is_in_doubt: bool,
    /// How often its client has seen a new instance of the server while it was open.
    pub(super) restarts: u8,
    /// Whether it was open when the client got an unregister.
    pub(super) has_met_unregister: bool,
    /// Whether its server has answered its abort instead of starting it.
    pub(super) is_skipped: bool,
}

#[derive(Debug)]
pub(super) struct Run {
    pub(super) request: MessageId,
    /// The server, and when that process started.
    pub(super) process: (usize, u64),
    /// Counts the starts of that process.
    pub(super) number: u64,
    pub(super) signals: Vec<usize>,
    /// Whether its result had yet to arrive when the server stopped without a full drain, or either side gave the link up.
    pub(super) is_cut_off: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum End {
    Ok,
    Aborted,
    Unavailable,
    Error(String),
    Unanswered(Undelivered),
}

impl End {
    fn of_response(outcome: &nacp_proto::Outcome, payload: &Payload) -> Self {
        let nacp_proto::Outcome::NotOk { why } = outcome else {
            return Self::Ok;
        };
        match (
            FailureClass::of(why.as_deref(), payload),
            payload.decode::<Failure>(),
        ) {
            (FailureClass::Aborted, _) => Self::Aborted,
            (_, Ok(failure)) if failure.is_unavailable => Self::Unavailable,
            (_, failure) => Self::Error(format!("{failure:?}")),
        }
    }

    pub(super) fn of_call(settlement: &Settlement) -> Self {
        match settlement {
            Settlement::Answered(it) => {
                Self::of_response(&it.response.outcome, &it.response.payload)
            }
            _ => Self::Unanswered(settlement.undelivered().unwrap()),
        }
    }

    pub(super) fn of_job(outcome: &Outcome) -> Self {
        match outcome {
            Outcome::Response {
                outcome, payload, ..
            } => Self::of_response(outcome, payload),
            Outcome::Unanswered(reason) => Self::Unanswered(*reason),
            Outcome::TimedOutAfterRefusal(_) => Self::Unanswered(Undelivered::Timeout),
            Outcome::Unreachable(_) => Self::Unanswered(Undelivered::Unreachable),
            other => Self::Error(format!("{other:?}")),
        }
    }
}

impl Seen {
    pub(super) fn is_in_doubt(&self) -> bool {
        self.attempts.iter().any(|it| it.is_in_doubt)
    }
}

const MARK: &str = "request#";

/// Returns an argument that can be recognised inside any wrapper.
pub(super) fn argument(index: usize) -> Payload {
    Payload::new(&format!("{MARK}{index:02}")).unwrap()
}

pub(super) fn index_in(payload: &Payload) -> Option<usize> {
    let text = String::from_utf8_lossy(payload.as_cbor());
    text.split_once(MARK)?.1.get(..2)?.parse().ok()
}

pub(super) fn decode(bytes: &Bytes) -> Message {
    Message::decode(bytes).unwrap().into_message().unwrap()
}

impl Scene {
    pub(super) fn note_sent(&mut self, host: usize, tapped: &Tapped) {
        if tapped.has_mishap {
            self.disturb(
                index_of(&decode(&tapped.bytes).from),
                tapped.to,
                self.env.network.lateness,
            );
        }
        if host < GATEWAY
            && let Message {
                id,
                to,
                body: Body::Request { payload, .. },
                ..
            } = decode(&tapped.bytes)
            && let Some(index) = index_in(&payload)
            && let attempts = &mut self.records[index].seen.attempts
            && attempts.iter().all(|it| it.id != id)
        {
            attempts.push(Attempt {
                id,
                server: if tapped.to == GATEWAY {
                    index_of(&to)
                } else {
                    tapped.to
                },
                is_open: true,
                was_offline: false,
                is_in_doubt: false,
                restarts: 0,
                has_met_unregister: false,
                is_skipped: false,
            });
        }
    }

    pub(super) fn open_attempts(&mut self, client: usize) -> impl Iterator<Item = &mut Attempt> {
        let records = self
            .records
            .iter_mut()
            .filter(move |it| it.plan.client == client);
        records
            .flat_map(|it| &mut it.seen.attempts)
            .filter(|it| it.is_open)
    }

    pub(super) fn cut_off(&mut self, client: usize, server: usize) {
        for Record { plan, seen } in &mut self.records {
            let is_waiting = |it: &Attempt| it.is_skipped && it.is_open && it.server == server;
            seen.is_skip_cut_off |= plan.client == client && seen.attempts.iter().any(is_waiting);
            for run in &mut seen.runs {
                run.is_cut_off |=
                    (plan.client, run.process.0) == (client, server) && seen.end.is_none();
            }
        }
    }

    /// Notes a crash, a cut or a mishap between two hosts, which lasts for `time`.
    pub(super) fn disturb(&mut self, a: usize, b: usize, time: u64) {
        let until = self
            .disturbed_until
            .entry((a.min(b), a.max(b)))
            .or_default();
        *until = (self.env.at + time).max(*until);
    }
}

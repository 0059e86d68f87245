//! Passes the requests for a service's keyed jobs on to its hub (specification, 16.9).
//!
//! Each client's request is one of the [`Readers`], as at a worker, and one call of the [`Caller`], which follows the job through the
//! hub's restarts. The relay joins the two, and has no state of the job. Its attempts come back to the worker, as any hub's do.

mod admission;
mod entry;
mod queries;

use std::collections::BTreeMap;

use nacp_link::{Answer, Event, Requested, RunningId, Token, Undelivered};
use nacp_proto::{AppId, Signal};

use crate::calling::caller::Caller;
use crate::config::Config;
use crate::effect::mailbox::Mailbox;
use crate::effect::{Effect, Outcome};
use crate::failure::{self, Failure};
use crate::ids::{CallId, IdSet, JobId};
use crate::io::{Io, Purpose};
use crate::owner::keyed::Keyed;
use crate::owner::readers::{Conclusion, Readers};
use crate::owner::tally::Tally;
use crate::wire::Status;
use entry::Entry;
use queries::Queries;

#[derive(Debug)]
pub(crate) struct Relay {
    hub: AppId,
    prefix: AppId,
    /// The job of each has the number of its call.
    readers: Readers,
    entries: BTreeMap<CallId, Box<Entry>>,
    by_user: Tally,
    /// The entries with a part that their client has yet to consume.
    with_part: IdSet<CallId>,
    /// The entries that may have lost their client.
    to_review: IdSet<CallId>,
    queries: Queries,
    max_jobs: usize,
    max_jobs_per_caller: usize,
    /// Whether the hub's refusal has been logged since it came online.
    is_refusal_logged: bool,
    /// Whether this app has said that its own store is no longer needed.
    is_store_retired: bool,
}

impl Relay {
    /// Returns `None` unless the node has an alias at a hub.
    pub(crate) fn new(io: &Io, config: &Config) -> Option<Self> {
        let alias = io.node.apps().alias()?;
        Some(Self {
            hub: alias.at.clone(),
            prefix: alias.id.kind()?,
            readers: Readers::default(),
            entries: BTreeMap::new(),
            by_user: Tally::default(),
            with_part: IdSet::default(),
            to_review: IdSet::default(),
            queries: Queries::default(),
            max_jobs: config.max_jobs,
            max_jobs_per_caller: config.max_jobs_per_caller,
            is_refusal_logged: false,
            is_store_retired: false,
        })
    }

    pub(crate) const fn hub(&self) -> &AppId {
        &self.hub
    }

    pub(crate) fn submit(
        &mut self,
        io: &mut Io,
        caller: &mut Caller,
        request: &Requested,
        keyed: Keyed,
    ) {
        let submission = match self.admit(io, request, &keyed) {
            Ok(submission) => submission,
            Err(refusal) => return io.respond(&request.running, refusal),
        };
        let call = caller.submit_when_online(io, submission);
        let reader = (self.readers).attach(io, JobId(call.0), request, Some(true));
        let entry = Entry::new(io, request, keyed.key, reader);
        self.by_user.add(entry.payer());
        self.entries.insert(call, Box::new(entry));
    }

    /// Handles an event of the node. Returns whether it concerns only the relay.
    #[expect(clippy::wildcard_enum_match_arm, reason = "it needs no other events")]
    pub(crate) fn takes(&mut self, io: &mut Io, caller: &mut Caller, event: &Event) -> bool {
        match event {
            Event::Signal {
                running, signal, ..
            } => return self.handle_signal(io, caller, running, signal),
            Event::Cancelled { running, reason } => {
                let Some((reader, job)) = self.readers.find(running) else {
                    return false;
                };
                self.readers.detach(reader, *reason);
                self.to_review.insert(CallId(job.0));
                return true;
            }
            Event::Abandoned { running, .. } => {
                let call = self.readers.find(running).map(|(_, job)| CallId(job.0));
                self.to_review.extend(call);
                return self.readers.handle_abandoned(io, running);
            }
            // The worker's readers share these purposes. Each side ignores the other's ids.
            Event::Settled { token, settlement } => match io.purpose(*token) {
                Some(&Purpose::Status(id)) => {
                    self.readers.handle_status_settled(io, id, settlement)
                }
                Some(&Purpose::Item(id)) => self.readers.handle_item_settled(io, id, settlement),
                _ => {}
            },
            Event::Link(change) if io.is_online(&change.app) => {
                self.readers.unblock(io, &change.app);
                if change.app == self.hub {
                    self.is_refusal_logged = false;
                    self.check_right(io);
                    self.resume_queries(io);
                }
            }
            Event::Link(change) if change.app == self.hub => {
                self.to_review.extend(self.entries.keys().copied())
            }
            Event::Link(_) => {
                for call in self.with_part.iter() {
                    if let Some(entry) = self.entries.get_mut(&call) {
                        entry.report_absence(io);
                    }
                }
            }
            _ => {}
        }
        false
    }

    fn handle_signal(
        &mut self,
        io: &mut Io,
        caller: &mut Caller,
        request: &RunningId,
        signal: &Signal,
    ) -> bool {
        let Some((reader, job)) = self.readers.find(request) else {
            return false;
        };
        let call = CallId(job.0);
        let Some(entry) = self.entries.get_mut(&call) else {
            return true;
        };
        if !entry.may_control(io) {
            self.readers.dismiss(io, reader, failure::forbidden(), None);
            self.to_review.insert(call);
            return true;
        }
        let token = io.token(Purpose::RelayedSignal(call));
        if caller.signal(io, call, signal.clone(), token) {
            let account = io.node.memory().account_of(&entry.from);
            let charge = account.map(|it| it.charge(Mailbox::COST));
            (entry.signals).insert(token, (matches!(signal, Signal::Normal(_)), charge));
        } else {
            io.take(token);
        }
        true
    }

    /// Returns `false` if the token is not that of a client's signal.
    fn handle_signal_settled(
        &mut self,
        io: &mut Io,
        token: Token,
        loss: Option<Undelivered>,
    ) -> bool {
        let Some(&Purpose::RelayedSignal(call)) = io.purpose(token) else {
            return false;
        };
        io.take(token);
        let Some(entry) = self.entries.get_mut(&call) else {
            return true;
        };
        let is_input = entry.signals.remove(&token).is_some_and(|it| it.0);
        let error = match loss {
            Some(Undelivered::Refused) => Some(failure::forbidden()),
            // The job has ended, or the client's link is about to.
            Some(Undelivered::Discarded | Undelivered::Terminated) => None,
            // The client has had its confirmation, so only the response can tell it.
            loss => loss.filter(|_| is_input).map(|reason| {
                Answer::failed(&format!(
                    "an input may not have reached the job, which continues: {reason}"
                ))
            }),
        };
        if let Some(error) = error {
            self.readers.dismiss(io, entry.reader, error, None);
        }
        self.to_review.insert(call);
        true
    }

    /// Handles an effect of the caller. Returns whether it concerns a relayed call, of which the driver does not know.
    #[expect(clippy::wildcard_enum_match_arm, reason = "they concern no call")]
    pub(crate) fn takes_effect(
        &mut self,
        io: &mut Io,
        caller: &mut Caller,
        effect: &Effect,
    ) -> bool {
        let call = match effect {
            Effect::Sent { call, .. }
            | Effect::Status { call, .. }
            | Effect::Created { call, .. }
            | Effect::Progress { call, .. }
            | Effect::Part { call, .. }
            | Effect::Finished { call, .. } => *call,
            Effect::Node(Event::Settled { token, settlement }) => {
                return self.handle_signal_settled(io, *token, settlement.undelivered());
            }
            _ => return false,
        };
        let Some(entry) = self.entries.get_mut(&call) else {
            return false;
        };
        match effect {
            Effect::Created { is_created, .. } => entry.is_created |= is_created,
            Effect::Progress { payload, .. } => self.readers.progress(io, JobId(call.0), payload),
            Effect::Part { part, receipt, .. } => {
                entry.handle_part(io, &mut self.readers, part, receipt);
                self.with_part.insert(call);
            }
            Effect::Finished { outcome, .. } => self.finish(io, caller, call, outcome),
            _ => {}
        }
        true
    }

    /// Passes on the hub's status of a call.
    pub(crate) fn handle_status(&mut self, call: CallId, status: Status) {
        let Some(entry) = self.entries.get_mut(&call) else {
            return;
        };
        entry.is_accepted |= status.is_accepted;
        entry.parts = status.next_part.unwrap_or(entry.parts);
        if status.is_created == Some(true) {
            self.readers.set_creator(entry.reader);
        }
        (self.readers).set_read_only(entry.reader, status.is_read_only);
        // A status that only announces a part's number says nothing of the job.
        if status.is_accepted {
            let probe_ms = None;
            (self.readers).set_status(entry.reader, Status { probe_ms, ..status });
        }
        self.to_review.insert(call);
    }

    fn finish(&mut self, io: &mut Io, caller: &mut Caller, call: CallId, outcome: &Outcome) {
        let Some(entry) = self.remove(io, caller, call) else {
            return;
        };
        let refusal = match outcome {
            Outcome::Response {
                outcome,
                payload,
                is_joined,
                ..
            } => {
                let answer = failure::answer_of(outcome, payload.clone());
                if let Some(is_joined) = is_joined {
                    // The hub takes this replica's own resubmission for a join.
                    (self.readers).set_joined(entry.reader, *is_joined && !entry.is_created);
                    let (parts, reports) = (entry.parts, None);
                    let ending = Conclusion {
                        answer,
                        parts,
                        reports,
                    };
                    return self.readers.end(entry.reader, ending);
                }
                match Failure::read(payload).is(Failure::UNSUPPORTED) {
                    true => self.handle_refused(),
                    false => answer,
                }
            }
            // The client's link ends too. An error would keep it from resubmitting at another replica.
            Outcome::Unanswered(Undelivered::Terminated) => return,
            Outcome::Unanswered(Undelivered::TooLarge) => {
                Failure::new("the argument exceeds the hub's `max_message_bytes`")
                    .answer("limit-reached")
            }
            Outcome::Unanswered(_)
            | Outcome::Unreachable(_)
            | Outcome::NoWorker
            | Outcome::TimedOutAfterRefusal(_) => unreachable(),
        };
        self.readers.dismiss(io, entry.reader, refusal, None);
    }

    fn remove(&mut self, io: &mut Io, caller: &mut Caller, call: CallId) -> Option<Box<Entry>> {
        let mut entry = self.entries.remove(&call)?;
        caller.cancel(io, call);
        entry.refuse_part(io);
        self.with_part.remove(&call);
        self.by_user.remove(entry.payer());
        Some(entry)
    }

    /// Logs what the hub lacks, and returns the response for a client.
    fn handle_refused(&mut self) -> Answer {
        let error = self.log_refusal("the hub does not keep this service's jobs");
        Failure::of_store(error).rejected()
    }

    /// A hub admits the certificate of a service only for replicas that have their right.
    pub(crate) fn handle_register_refused(&mut self, app: &AppId) {
        if *app == self.hub {
            self.log_refusal(
                "this server and its hub do not accept each other; if their credentials are valid",
            );
        }
    }

    fn log_refusal(&mut self, cause: &str) -> String {
        let prefix = self.prefix.as_str();
        let error = format!(
            "{cause}: add `offer = [{prefix:?}]` under [apps.{prefix:?}] in the hub's configuration \
             file, or grant `Allowed::offer({prefix:?})` there; the hub must be of version 0.3 or later"
        );
        if !std::mem::replace(&mut self.is_refusal_logged, true) {
            tracing::error!(hub = %self.hub, "{error}");
        }
        error
    }

    /// Sends what is due, and ends the calls that no client needs any more.
    pub(crate) fn advance(&mut self, io: &mut Io, caller: &mut Caller) {
        while let Some((job, token, result)) = self.readers.send_due(io) {
            let call = CallId(job.0);
            if let Some(entry) = self.entries.get_mut(&call)
                && result.is_ok()
                && entry.handle_consumed(io, token)
            {
                self.with_part.remove(&call);
            }
            self.to_review.insert(call);
        }
        while let Some(call) = self.to_review.pop_first() {
            if let Some(entry) = self.entries.get(&call)
                && self.readers.job_of(entry.reader).is_none()
                && !entry.owes_hub(io.is_online(&self.hub))
            {
                self.remove(io, caller, call);
            }
        }
    }

    /// Logs once that the jobs from before the move to the hub are gone (specification, 16.9.9).
    pub(crate) fn retire_store(&mut self, is_empty: impl FnOnce() -> bool) {
        if !self.is_store_retired && is_empty() {
            self.is_store_retired = true;
            tracing::warn!(hub = %self.hub, "the job store is empty, and the hub has all jobs: remove `jobs` from this server");
        }
    }

    pub(crate) fn handle_room(&mut self, io: &mut Io, app: &AppId) {
        self.readers.unblock(io, app);
        if *app == self.hub {
            self.resume_queries(io);
        }
    }

    pub(crate) fn end_absences(&mut self, io: &Io) {
        self.readers.end_absences(io);
    }

    /// Ends the requests that the permissions no longer allow.
    pub(crate) fn revise_rights(&mut self, io: &mut Io) {
        for (call, entry) in &self.entries {
            if !entry.may_wait(io) {
                (self.readers).dismiss(io, entry.reader, failure::forbidden(), None);
                self.to_review.insert(*call);
            }
        }
    }

    /// Returns whether a drain must wait for a request that no client would repeat at another replica.
    pub(crate) fn delays_drain(&self, io: &Io) -> bool {
        let is_needed = |entry: &Entry| entry.is_last_chance || entry.owes_hub(true);
        let has_hub = io.node.link_state(&self.hub).is_some()
            && !io.node.apps().is_long_offline(io.now, &self.hub);
        self.readers.delays_drain(io) || (has_hub && self.entries.values().any(|it| is_needed(it)))
    }
}

fn unreachable() -> Answer {
    let failure = Failure::new("the server cannot reach its job queue");
    failure.unavailable().rejected()
}

//! An unfinished job.

use std::time::Instant;

use nacp_link::{Answer, ArgumentCharge, JobAction, PolicyValue, Token, UserId, Wish};
use nacp_proto::{AppId, Headers, MessageId, Payload, Text};

use super::attempt::Attempt;
use super::shutdown::shutting_down;
use super::state::State;
use crate::effect::mailbox::Mailbox;
use crate::ids::{HandlerId, JobId, JobKey, RunId};
use crate::io::Io;
use crate::owner::digest::Digest;
use crate::owner::readers::{Conclusion, Readers};
use crate::owner::record::{ABORTED, FORMAT, Finished, Header, Unfinished, Verdict};
use crate::owner::{access, scope};
use crate::wire::relay::Origin;
use crate::wire::{self, Opening, Status};

#[derive(Debug)]
pub(super) struct Job {
    pub(super) state: State,
    /// Counts transitions, so that a commit is not credited to a later state.
    pub(super) step: u32,
    pub(super) name: Text,
    pub(super) key: Option<Text>,
    /// The scope of its key. A job without a key has one too, which names its owner.
    pub(super) scope: Option<Text>,
    pub(super) header: Header,
    pub(super) argument: Payload,
    /// `None` if the job has no key, or its record is unreadable.
    pub(super) digest: Option<Digest>,
    pub(super) charge: Option<ArgumentCharge>,
    pub(super) deadline: Option<Instant>,
    pub(super) handler: Option<HandlerId>,
    /// Whether the job is committed, or needs no commit. Callers receive no status before that.
    pub(super) is_accepted: bool,
    pub(super) is_restored: bool,
    pub(super) is_abort_committed: bool,
    /// Whether an abort has arrived after the success. It applies only if that cannot be stored.
    pub(super) is_abort_deferred: bool,
    pub(super) wants_pause: bool,
    /// Whether its status asks the caller to abort it when nobody waits.
    pub(super) is_cancellable: bool,
    /// The queue position as last refreshed.
    pub(super) place: u64,
    /// Allocated on first use, which keeps a queued job small.
    detail: Option<Box<Detail>>,
}

#[derive(Debug, Default)]
pub(super) struct Detail {
    pub(super) run: Option<RunId>,
    /// Set if a hub owns the job.
    pub(super) attempt: Option<Box<Attempt>>,
    /// Set until the start if its caller has opened streams.
    pub(super) opening: Option<Box<Opening>>,
    pub(super) mailbox: Mailbox,
    pub(super) policy_value: Option<PolicyValue>,
    pub(super) checkpoint: Option<Payload>,
    pub(super) progress: Option<Payload>,
    pub(super) next_part: u64,
    /// The reason while the job is quarantined, and when a caller was first given it.
    pub(super) quarantine: Option<Box<(String, Option<Instant>)>>,
    /// The response with which the job is about to be committed or discarded.
    pub(super) answer: Option<Box<Answer>>,
    pub(super) outcome: Option<Box<Finished>>,
    /// Settles when an early response is committed or, without a key, acknowledged.
    pub(super) on_response: Option<Token>,
}

impl Job {
    fn new(name: Text, key: Option<Text>, digest: Option<Digest>, record: Unfinished) -> Self {
        let mut job = Self {
            state: State::AwaitingHandler,
            step: 0,
            name,
            key,
            scope: None,
            header: record.header,
            argument: record.argument,
            digest,
            charge: None,
            deadline: None,
            handler: None,
            is_accepted: true,
            is_restored: false,
            is_abort_committed: false,
            is_abort_deferred: false,
            wants_pause: record.is_paused,
            is_cancellable: false,
            place: 0,
            detail: None,
        };
        if record.checkpoint.is_some() {
            let next_part = job.header.parts;
            let detail = job.detail();
            (detail.checkpoint, detail.progress, detail.next_part) =
                (record.checkpoint, record.progress, next_part);
        }
        job
    }

    pub(super) fn unkeyed(io: &Io, name: Text, record: Unfinished) -> Self {
        Self {
            scope: Some(scope::of(io, &record.header.from)),
            ..Self::new(name, None, None, record)
        }
    }

    pub(super) fn keyed(key: JobKey, digest: Option<Digest>, record: Unfinished) -> Self {
        Self {
            scope: key.scope,
            ..Self::new(key.name, Some(key.key), digest, record)
        }
    }

    /// Stands in for an unreadable record, so that the job can be listed and aborted. It is never stored.
    pub(super) fn unreadable(io: &mut Io, key: JobKey, since: u64) -> Self {
        let header = Header {
            format: FORMAT,
            from: io.node.app_id().clone(),
            id: MessageId::sequenced(io.next_id(), since),
            since,
            starts: 0,
            headers: Headers::default(),
            parts: 0,
            submission: None,
            user: None,
        };
        let record = Unfinished {
            header,
            argument: Payload::empty(),
            checkpoint: None,
            progress: None,
            is_paused: false,
        };
        Self::keyed(key, None, record)
    }

    pub(super) fn detail(&mut self) -> &mut Detail {
        self.detail.get_or_insert_default()
    }

    pub(super) fn set_answer(&mut self, answer: Answer) {
        self.detail().answer = Some(Box::new(answer));
    }

    pub(super) fn job_key(&self) -> Option<JobKey> {
        Some(JobKey {
            key: self.key.clone()?,
            name: self.name.clone(),
            scope: self.scope.clone(),
        })
    }

    pub(super) fn user(&self) -> Option<UserId> {
        let own = self.header.user.as_deref().cloned();
        own.or_else(|| scope::owner(self.scope.as_ref()))
            .map(UserId::from_name)
    }

    /// Returns whose `max_jobs_per_caller` the job counts against.
    pub(super) fn caller(&self) -> AppId {
        access::payer(self.scope.as_ref(), &self.header.from)
    }

    pub(super) fn attempt(&self) -> Option<&Attempt> {
        self.detail.as_ref()?.attempt.as_deref()
    }

    pub(super) fn origin(&self) -> Option<&Origin> {
        self.attempt()?.origin.as_ref()
    }

    pub(super) fn attempt_mut(&mut self) -> Option<&mut Attempt> {
        self.detail.as_mut()?.attempt.as_deref_mut()
    }

    /// Sends an attempt's next report. Returns its response once it has ended and has nothing left to report.
    pub(super) fn report(&mut self, io: &mut Io, id: JobId) -> Option<Conclusion> {
        let has_ended = matches!(self.state, State::Committing | State::Suspended);
        let detail = self.detail.as_deref_mut()?;
        let attempt = detail.attempt.as_mut()?;
        let (key, checkpoint) = (self.key.clone()?, detail.checkpoint.as_ref());
        if attempt.send_report(io, id, &self.header, key, checkpoint, has_ended) || !has_ended {
            return None;
        }
        Some(Conclusion {
            answer: detail
                .answer
                .as_deref()
                .cloned()
                .unwrap_or_else(shutting_down),
            parts: detail.next_part,
            reports: None,
        })
    }

    /// Returns the key that the job's caller knows. An attempt is indexed under another.
    pub(super) fn caller_key(&self) -> Option<&str> {
        let own = self.attempt().map(Attempt::key);
        own.or(self.key.as_ref()).map(Text::as_str)
    }

    /// Returns whether the job belongs in this app's store. An attempt belongs in its hub's.
    pub(super) fn is_storable(&self) -> bool {
        self.key.is_some() && self.attempt().is_none()
    }

    pub(super) fn allows(
        &self,
        io: &Io,
        app: &AppId,
        action: JobAction,
        is_attached: bool,
    ) -> bool {
        let job = access::Subject {
            name: &self.name,
            key: self.key.as_deref(),
            scope: self.scope.as_ref(),
            from: &self.header.from,
        };
        self.is_attempt_of(io, app) || access::allows(io, app, action, job, is_attached)
    }

    /// As [`allows`](Self::allows), for an app that may or may not be among the job's readers.
    pub(super) fn allows_operator(
        &self,
        io: &Io,
        app: &AppId,
        action: JobAction,
        id: JobId,
        readers: &Readers,
    ) -> bool {
        let is_attached = readers.of(id).any(|(_, reader)| reader.from == *app);
        self.allows(io, app, action, is_attached)
    }

    pub(super) fn is_attempt_of(&self, io: &Io, hub: &AppId) -> bool {
        self.header.from == *hub && self.attempt().is_some_and(|it| it.has_same_user(io, hub))
    }

    /// Returns whether an app may stay attached to the job.
    pub(super) fn may_wait(&self, io: &Io, app: &AppId) -> bool {
        match self.job_key().filter(|_| !self.is_attempt_of(io, app)) {
            Some(key) => {
                access::allows_by_key(io, app, JobAction::Watch, &key, Some(&self.header.from))
            }
            None => io.node.users().may(app, Wish::Run(&self.name)),
        }
    }

    pub(super) fn run(&self) -> Option<RunId> {
        self.detail.as_ref()?.run
    }

    pub(super) fn checkpoint(&self) -> Option<&Payload> {
        self.detail.as_ref()?.checkpoint.as_ref()
    }

    pub(super) fn progress(&self) -> Option<&Payload> {
        self.detail.as_ref()?.progress.as_ref()
    }

    pub(super) fn has_optional_parts(&self) -> bool {
        (self.header.headers.get(wire::PARTS)).is_some_and(|it| it == wire::OPTIONAL)
    }

    pub(super) fn quarantine_reason(&self) -> Option<&str> {
        if self.state == State::AwaitingHandler {
            return Some("no handler is registered for this job");
        }
        Some(&self.detail.as_ref()?.quarantine.as_ref()?.0)
    }

    pub(super) const fn is_aborted(&self) -> bool {
        self.header.starts == ABORTED
    }

    pub(super) fn verdict(&self, answer: &Answer) -> Verdict {
        match answer.result() {
            Some(_) => Verdict::Succeeded,
            None if self.is_aborted() => Verdict::Aborted,
            None => Verdict::Failed,
        }
    }

    /// Returns whether the handler has responded with a result.
    pub(super) fn has_succeeded(&self) -> bool {
        let answer = self.detail.as_ref().and_then(|it| it.answer.as_ref());
        answer.is_some_and(|answer| answer.result().is_some())
    }

    pub(super) const fn is_unreadable(&self) -> bool {
        self.key.is_some() && self.digest.is_none()
    }

    /// Sets the crash counter, which also records an abort.
    pub(super) const fn set_starts(&mut self, starts: u32) {
        if !self.is_aborted() {
            self.header.starts = starts;
        }
    }

    pub(super) fn status(&self, has_store: bool) -> Status {
        let waits = matches!(
            self.state,
            State::Queued | State::Isolating | State::Suspended
        );
        Status {
            // A job without a key ends with its caller, which must not rely on it.
            is_accepted: self.key.is_some(),
            is_stored: self.is_storable() && has_store,
            is_aborted: self.is_abort_committed,
            is_paused: matches!(
                self.state,
                State::Held | State::Paused | State::Quarantined | State::AwaitingHandler
            ),
            is_movable: self.is_movable(),
            is_cancellable: self.is_cancellable,
            place: waits.then(|| self.place.max(1)),
            ..Status::default()
        }
    }

    /// Returns whether its caller may take it to another worker.
    pub(super) fn is_movable(&self) -> bool {
        self.key.is_none() && self.state == State::Queued
    }
}

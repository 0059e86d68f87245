//! What a request for a job does: start it, join it, or read its outcome (specification, 15.3.7).

use std::time::Duration;

use nacp_link::{Answer, JobAction, Requested};
use nacp_proto::{AppId, Payload, Signal, Text};

use crate::effect::Effect;
use crate::failure::{self, Failure};
use crate::ids::{JobId, JobKey};
use crate::io::{Io, after};
use crate::owner::admission::{self, Admission, Found};
use crate::owner::keyed::Keyed;
use crate::owner::{access, scope};
use crate::wire::{self, Holding, Locate, Located, Mode, Opening, detached, may_pin_buffer};
use crate::worker::Worker;
use crate::worker::job::Job;
use crate::worker::state::{Input, State};

/// Callers that do not mark their resubmissions return within this time, and must not release a quarantined job.
const RETURN_PERIOD: Duration = Duration::from_secs(10);

impl Worker {
    /// Handles an event request. Returns `false`, without responding, if it names no known job.
    pub(crate) fn handle_request(&mut self, io: &mut Io, request: &Requested) -> bool {
        let name = request.target.clone().unwrap_or_default();
        let key = request
            .options
            .as_ref()
            .and_then(|options| options.key.clone());
        let is_reserved =
            key.is_some() && matches!(name.as_str(), wire::JOIN | wire::RESUBMIT | wire::ATTEMPT);
        if !is_reserved
            && !self.slots.has_handler(&name)
            && !self.can_answer(io, &request.from, &name, key.as_ref())
        {
            return false;
        }
        let admitted = match key {
            Some(key) if name == wire::ATTEMPT => self.admit_attempt(io, request, key),
            Some(key) => Keyed::parse(io, request, key)
                .and_then(|keyed| self.admit_keyed(io, request, keyed)),
            None => self.slots.check_plain(&name).and_then(|()| {
                self.admit_unkeyed(io, request, name, request.payload.clone(), None)
            }),
        };
        if let Err(refusal) = admitted {
            io.respond(&request.running, refusal);
        }
        true
    }

    /// Returns whether a key needs no registered handler: its job has kept a removed one, or has an outcome.
    fn can_answer(&self, io: &Io, app: &AppId, name: &Text, key: Option<&Text>) -> bool {
        key.is_some_and(|key| {
            let key = self.resolve(io, app, name.clone(), key.clone());
            match self.jobs.find(&key).and_then(|id| self.jobs.get(id)) {
                Some(job) => job.handler.is_some(),
                None => self.outcomes.contains(&key),
            }
        })
    }

    /// Returns whether a key is for one of the handlers without streams, and has neither a job nor an outcome here.
    pub(crate) fn lacks(&self, key: &JobKey) -> bool {
        self.slots.has_handler(&key.name)
            && self.slots.check_keyed(&key.name).is_ok()
            && self.jobs.find(key).is_none()
            && !self.outcomes.contains(key)
    }

    /// Returns what an app's key means: a job in its own scope or else in an earlier one, or the job that it would start.
    pub(crate) fn resolve(&self, io: &Io, app: &AppId, name: Text, key: Text) -> JobKey {
        let own = access::scoped(io, app, name, key);
        self.find_earlier(io, app, &own).unwrap_or(own)
    }

    fn find_earlier(&self, io: &Io, app: &AppId, own: &JobKey) -> Option<JobKey> {
        let exists = |key: &JobKey| self.jobs.find(key).is_some() || self.outcomes.contains(key);
        (self.has_earlier_scopes && !exists(own))
            .then(|| access::earlier_keys(io, app, own).find(exists))?
    }

    pub(crate) fn admit_streams(
        &mut self,
        io: &mut Io,
        request: &Requested,
        opening: Opening,
        argument: Payload,
    ) -> Result<(), Answer> {
        let name = opening.name.clone();
        self.slots.check_streams(&name)?;
        if request.options.as_ref().is_some_and(|it| it.key.is_some()) {
            return Err(failure::unrepeatable());
        }
        self.admit_unkeyed(io, request, name, argument, Some(opening))
    }

    fn admit_unkeyed(
        &mut self,
        io: &mut Io,
        request: &Requested,
        name: Text,
        argument: Payload,
        opening: Option<Opening>,
    ) -> Result<(), Answer> {
        self.shutdown.check_serving()?;
        let record = self.jobs.record(io, &self.clock, request, argument);
        let mut job = Job::unkeyed(io, name, record);
        let limit = request
            .options
            .as_ref()
            .and_then(|options| options.limit_ms);
        job.deadline = limit.and_then(|ms| io.now.checked_add(Duration::from_millis(ms)));
        if !access::may_start_unkeyed(io, &request.from, &job.name) {
            return Err(failure::forbidden());
        }
        job.is_cancellable = self.slots.asks_for_abort(&job.name, opening.is_some());
        if self.slots.is_reopenable(&job.name) {
            io.node.draining().set_reopenable(&request.running);
        }
        if let Some(opening) = opening {
            job.detail().opening = Some(Box::new(opening));
        }
        let id = self.insert_requested(io, request, job);
        self.apply(io, id, Input::Enqueue);
        Ok(())
    }

    fn admit_keyed(
        &mut self,
        io: &mut Io,
        request: &Requested,
        mut keyed: Keyed,
    ) -> Result<(), Answer> {
        let earlier = self.find_earlier(io, &request.from, &keyed.key);
        let own = earlier.map(|key| std::mem::replace(&mut keyed.key, key));
        let found = match self.jobs.find(&keyed.key) {
            Some(id) => Found::Unfinished(id, self.jobs.get(id).and_then(|job| job.digest)),
            None => self.outcomes.find(&keyed, &self.clock, io.now),
        };
        let allows = |action| self.may(io, &request.from, action, &keyed.key);
        match admission::decide(&keyed, found, allows)? {
            Admission::Join(id) => self.join(io, id, request, &keyed),
            Admission::Read(id) => self.read_outcome(io, id, request),
            Admission::Start(_) => self.create(io, request, keyed, own),
        }
    }

    fn read_outcome(&mut self, io: &mut Io, id: JobId, request: &Requested) -> Result<(), Answer> {
        let ending = self.outcomes.ending(id).ok_or_else(failure::expired)?;
        let reader = self.readers.attach(io, id, request, Some(true));
        self.readers.end(reader, ending);
        Ok(())
    }

    fn join(
        &mut self,
        io: &mut Io,
        id: JobId,
        request: &Requested,
        keyed: &Keyed,
    ) -> Result<(), Answer> {
        let job = self.jobs.get_mut(id).ok_or_else(failure::expired)?;
        let reader = self.readers.attach(io, id, request, Some(true));
        let first = job.header.submission.as_ref();
        if *first.map_or(&job.header.id, |first| &first.0) == keyed.submission.0 {
            self.readers.set_creator(reader);
        }
        let may_control = job.allows(io, &request.from, JobAction::Control, true);
        self.readers.set_read_only(reader, !may_control);
        if let Some(progress) = job.progress() {
            io.progress(&request.running, progress);
        }
        if let Some(item) = self.runs.current_part(job) {
            self.readers.offer(io, reader, item);
        }
        if keyed.mode == Some(Mode::Abort) {
            self.signal(io, id, &request.from, Signal::Abort);
        } else if job.state == State::Quarantined {
            let reported = job
                .detail()
                .quarantine
                .as_deref()
                .and_then(|(_, reported)| *reported);
            if may_control
                && keyed.mode.is_none()
                && reported.is_some_and(|at| after(at, RETURN_PERIOD) <= io.now)
            {
                self.release(io, id);
            }
            self.report_quarantine(io, id);
        }
        self.apply(io, id, Input::Join);
        self.advance_attempt(io, id);
        Ok(())
    }

    /// `own` is the job's key if the outcome that it replaces has an earlier scope.
    fn create(
        &mut self,
        io: &mut Io,
        request: &Requested,
        keyed: Keyed,
        own: Option<JobKey>,
    ) -> Result<(), Answer> {
        access::check_returns(io, &request.from)?;
        self.check_capacity(io, request, &keyed.key.name)?;
        let mut record = self
            .jobs
            .record(io, &self.clock, request, keyed.argument.clone());
        record.header.submission = keyed.mode.map(|_| Box::new(keyed.submission.clone()));
        self.outcomes.resume(&keyed, &mut record);
        let digest = keyed.digest();
        let job = Job::keyed(own.unwrap_or(keyed.key), digest, record);
        let id = self.insert_requested(io, request, job);
        match self.jobs.get_mut(id) {
            Some(job) if self.store.is_open() => self.store.save_new(id, job),
            _ => self.accept(io, id),
        }
        match keyed.mode {
            Some(Mode::Abort) => self.signal(io, id, &request.from, Signal::Abort),
            _ => self.apply(io, id, Input::Enqueue),
        }
        if self
            .jobs
            .get(id)
            .is_some_and(|job| job.state == State::Starting)
        {
            io.emit(Effect::Starting(request.from.clone()));
        }
        Ok(())
    }

    pub(super) fn may(&self, io: &Io, app: &AppId, action: JobAction, key: &JobKey) -> bool {
        let active = self.jobs.find(key).and_then(|id| self.jobs.get(id));
        if active.is_some_and(|job| job.is_attempt_of(io, app)) {
            return true;
        }
        let owner = active
            .map(|job| &job.header.from)
            .or_else(|| self.outcomes.owner(key))
            // An evicted key names no app, and its scope is this app's.
            .or_else(|| self.outcomes.is_evicted(key).then_some(app));
        access::allows_by_key(io, app, action, key, owner)
    }

    pub(super) fn check_capacity(
        &self,
        io: &mut Io,
        request: &Requested,
        name: &Text,
    ) -> Result<(), Answer> {
        self.slots.check_keyed(name)?;
        if let Some(error) = self.store_error() {
            return Err(Failure::of_store(format!("the job store is failing: {error}")).rejected());
        }
        // A draining worker still stores a job for its next start.
        if !self.store.is_open() {
            self.shutdown.check_serving()?;
        }
        let scope = scope::of(io, &request.from);
        self.jobs
            .check_limits(&access::payer(Some(&scope), &request.from))?;
        io.node.jobs().memory_refusal(request).map_or(Ok(()), Err)
    }

    pub(super) fn insert_requested(
        &mut self,
        io: &mut Io,
        request: &Requested,
        mut job: Job,
    ) -> JobId {
        if may_pin_buffer(&job.argument) {
            job.argument = detached(&job.argument);
        } else if job.key.is_some() {
            // The job outlives the link, so evicting that for these bytes would free nothing.
            job.argument = take_over(io, &request.from, &job.argument);
        }
        job.charge = request.charge.clone();
        // Now, because another principal may hold the caller's id when the job starts. A hub acts for other apps.
        if let Some(value) = io.node.policy_value(&request.running)
            && job.attempt().is_none()
        {
            job.detail().policy_value = Some(value.clone());
        }
        let is_joined = job.key.as_ref().map(|_| false);
        let may_control = job.allows(io, &request.from, JobAction::Control, true);
        let id = self.jobs.insert(io, job);
        let reader = self.readers.attach(io, id, request, is_joined);
        self.readers.set_read_only(reader, !may_control);
        id
    }

    /// Handles an `NApp.locate` that asks for free slots.
    pub(crate) fn await_slot(&mut self, io: &mut Io, request: &Requested, name: Text, ms: u32) {
        let free = self.slots.free(&name).filter(|_| !self.is_draining());
        let wait = Duration::from_millis(ms.into());
        self.vacancies
            .handle_request(io, &request.running, name, wait, free);
    }

    /// Responds to `NApp.locate`.
    pub(crate) fn locate(
        &self,
        io: &Io,
        app: &AppId,
        Locate { name, keys, .. }: Locate,
    ) -> Located {
        let holding = |key| {
            let key = self.resolve(io, app, name.clone(), key);
            if !self.may(io, app, JobAction::Watch, &key) {
                Holding::Unknown
            } else if self.jobs.find(&key).is_some() {
                Holding::Active
            } else {
                self.outcomes.locate(&key, &self.clock, io.now)
            }
        };
        Located {
            is_accepting: self.shutdown.is_serving() && self.store_error().is_none(),
            jobs: keys
                .into_iter()
                .take(wire::MAX_LOCATE)
                .map(holding)
                .collect(),
            ..Located::default()
        }
    }
}

/// As [`detached`], without a copy if the payload is most of a large message.
fn take_over(io: &Io, from: &AppId, payload: &Payload) -> Payload {
    let account = io.node.memory().account_of(from);
    let bytes = account.and_then(|account| account.detach(payload.as_cbor()));
    let taken = bytes.and_then(|bytes| Payload::from_received(bytes).ok());
    taken.unwrap_or_else(|| detached(payload))
}

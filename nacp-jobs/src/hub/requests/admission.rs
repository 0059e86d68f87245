//! What a request does at a hub: start a job, join it, or read its outcome (specification, 15.3.7 and 16.1).

use nacp_link::{Answer, JobAction, Requested, RunningId};
use nacp_proto::{AppId, Headers, MessageId, Payload, Signal, Text};

use super::control::may_wait;
use super::options::Inherited;
use crate::argument;
use crate::digest::Digest;
use crate::failure::{self, Failure};
use crate::history::JobStage;
use crate::hub::catalog::{Job, Lookup, Unread};
use crate::hub::deferred::{Task, Unserved};
use crate::hub::job::record::{Field, Record};
use crate::hub::job::state::State;
use crate::hub::{Commit, Hub, Read};
use crate::ids::{JobId, JobKey};
use crate::io::Io;
use crate::options::JobOptions;
use crate::owner::access;
use crate::owner::admission::{self, Admission, Found, Previous};
use crate::owner::controls::Operator;
use crate::owner::keyed::{Keyed, check_key};
use crate::record::Verdict;
use crate::wire::{self, Enqueue, Holding, Locate, Located, Mode, derive_id, derived_key};

/// In the key of an `NApp.join`, precedes a job id.
const BY_ID: &str = "NApp.id:";

/// Returns the idempotency key of a request for a job.
pub(super) fn key_of(request: &Requested) -> Text {
    let chosen = request.options.as_ref().and_then(|it| it.key.clone());
    chosen.unwrap_or_else(|| derived_key(&request.from, &request.id))
}

impl Hub {
    /// Handles an event request. Returns `false`, without responding, if it is not for one of the hub's names.
    pub(in crate::hub) fn handle_request(&mut self, io: &mut Io, request: &Requested) -> bool {
        if !Keyed::name_of(request).is_some_and(|name| self.catalog.has_name(&name)) {
            return false;
        }
        if !self.is_closed {
            let task = || Task::Job(Box::new(request.clone()));
            self.serve_or_defer(
                io,
                &request.from,
                |hub, io| hub.serve_job(io, request),
                task,
            );
        }
        true
    }

    pub(super) fn serve_job(&mut self, io: &mut Io, request: &Requested) -> Result<(), Unread> {
        // The connection is closing, and the caller will resubmit to the next hub.
        if self.is_closed {
            return Ok(());
        }
        let refusal = match (self.attach(io, request), request.target.as_deref()) {
            (Ok(()), _) => return Ok(()),
            (Err(Unserved::Unread(unread)), _) => return Err(unread),
            (Err(Unserved::Refused(refusal)), Some(wire::SUBMIT)) => failure::understood(refusal),
            (Err(Unserved::Refused(refusal)), _) => refusal,
        };
        self.refuse(io, Operator::Remote(request.running.clone()), refusal);
        Ok(())
    }

    /// A hub that has been fenced and does not know it yet must not claim that a job is missing or different, so a final
    /// refusal waits for a write.
    pub(super) fn refuse(&mut self, io: &mut Io, operator: Operator, refusal: Answer) {
        if matches!(refusal.why(), Some("forbidden" | "limit-reached")) {
            return operator.respond(io, refusal);
        }
        match self.check_store() {
            Ok(()) => self.store.after_commit(Commit::Respond(operator, refusal)),
            Err(unavailable) => operator.respond(io, unavailable),
        }
    }

    fn attach(&mut self, io: &mut Io, request: &Requested) -> Result<(), Unserved> {
        let (from, options) = (&request.from, request.options.as_deref());
        let has_key = options.is_some_and(|options| options.key.is_some());
        let keyed = Keyed::parse(io, request, key_of(request))?;
        let origin = Origin {
            from,
            id: &request.id,
            headers: options.map(|options| &options.headers),
            has_key,
        };
        let (id, is_joined) = match keyed
            .key
            .key
            .strip_prefix(BY_ID)
            .filter(|_| keyed.digest.is_none())
        {
            Some(id) => {
                let found = self.find_by_id(io, from, &keyed.key.name, id)?;
                (found.ok_or_else(|| keyed.not_found())?.0, true)
            }
            None => {
                self.check_options(io, (from, &keyed.key.name), &keyed.options)?;
                self.admit(io, &origin, &keyed, self.find_key(&keyed.key)?)?
            }
        };
        let job = self.catalog.get(id).ok_or_else(failure::expired)?;
        let reader = self.readers.attach(io, id, request, Some(is_joined));
        if job.stage().is_finished() {
            // A change of permissions during the read needs the record.
            self.deferred.pin(id);
            let why = job.record.error.as_ref().map(|error| error.why.clone());
            self.store.read(
                id,
                &job.record,
                &[Field::Result],
                Read::Outcome {
                    reader,
                    job: id,
                    why,
                    parts: job.record.total_parts,
                },
            );
            return Ok(());
        }
        if job.record.submission().0 == keyed.submission.0 {
            self.readers.set_creator(reader);
        }
        self.readers
            .set_read_only(reader, !self.allows(io, from, JobAction::Control, id));
        self.catch_up(io, id, reader, &request.running);
        if keyed.mode == Some(Mode::Abort) {
            self.signal(io, id, from, Signal::Abort);
        }
        self.publish(id);
        Ok(())
    }

    fn find_by_id(&self, io: &Io, app: &AppId, name: &Text, id: &str) -> Lookup<'_> {
        let found = MessageId::new(id).map_or(Ok(None), |id| self.catalog.find_id(&id))?;
        Ok(found.filter(|(id, job)| {
            job.record.name == *name
                && may_wait(io, app, &job.record)
                && self.allows(io, app, JobAction::Watch, *id)
        }))
    }

    fn find_key(&self, key: &JobKey) -> Result<Option<JobId>, Unread> {
        Ok(self.catalog.find(key)?.map(|(id, _)| id))
    }

    /// Returns the job, and whether this has started it.
    pub(super) fn enqueue(
        &mut self,
        io: &mut Io,
        from: &AppId,
        payload: &Payload,
        headers: Option<&Headers>,
    ) -> Result<(JobId, bool), Unserved> {
        let (Enqueue { name, key }, argument, _) = argument::split(payload)?;
        let key = access::scoped(io, from, name, key);
        let found = self.find_key(&key)?;
        let keyed = detached(io, key, &argument, &JobOptions::default())?;
        let (id, existed) = self.admit(io, &Origin::of(&keyed, from, headers), &keyed, found)?;
        Ok((id, !existed))
    }

    /// Submits a job that replaces no outcome. Returns it if that has created it.
    pub(super) fn submit_new(
        &mut self,
        io: &mut Io,
        (from, headers): (&AppId, Option<&Headers>),
        key: JobKey,
        argument: &Payload,
        options: &JobOptions,
    ) -> Result<Option<JobId>, Unserved> {
        let found = self.find_key(&key)?;
        let mut keyed = detached(io, key, argument, options)?;
        keyed.mode = found.map(|_| Mode::Join);
        let (id, existed) = self.admit(io, &Origin::of(&keyed, from, headers), &keyed, found)?;
        Ok((!existed).then_some(id))
    }

    /// Submits a job of the hub's own app, under an unused key.
    pub(in crate::hub) fn submit_own(
        &mut self,
        io: &mut Io,
        key: JobKey,
        argument: &Payload,
        options: &JobOptions,
    ) -> Result<JobId, Answer> {
        let (keyed, from) = (
            detached(io, key, argument, options)?,
            io.node.app_id().clone(),
        );
        Ok(self
            .admit(io, &Origin::of(&keyed, &from, None), &keyed, None)?
            .0)
    }

    /// Returns the job of a request, and whether it existed before. `found` is the job that has its key.
    fn admit(
        &mut self,
        io: &mut Io,
        origin: &Origin<'_>,
        keyed: &Keyed,
        found: Option<JobId>,
    ) -> Result<(JobId, bool), Answer> {
        let found = found.and_then(|id| Some((id, self.catalog.get(id)?)));
        let allows = |action| {
            let owner = found.map(|(_, job)| &job.record.from);
            if origin.has_key {
                return access::allows_by_key(io, origin.from, action, &keyed.key, owner);
            }
            access::may_run(io, origin.from, &keyed.key.name)
                && access::may_start_unkeyed(io, origin.from, &keyed.key.name)
                && owner.is_none_or(|owner| owner == origin.from)
        };
        let batch = keyed.options.batch.as_deref();
        let is_outside = |(batch, (_, job)): (_, (_, &Job))| !job.record.is_in(batch);
        if batch.zip(found).is_some_and(is_outside) && !allows(JobAction::Start) {
            return Err(failure::forbidden());
        }
        let found = found.map_or(Found::Nothing { has_run: false }, |(id, job)| {
            held(id, job, keyed)
        });
        let replaced = match admission::decide(keyed, found, allows)? {
            Admission::Join(id) | Admission::Read(id) => {
                self.add_to_batch(io, id, batch);
                if batch.is_some() {
                    self.restore_argument(io, id, &keyed.argument);
                }
                return Ok((id, true));
            }
            Admission::Start(replaced) => replaced.and_then(|id| Some((id, self.catalog.get(id)?))),
        };
        self.check_capacity(origin.from, &keyed.key.name, keyed.argument.len())?;
        argument::check_depth(&keyed.argument).map_err(|error| failure::bad_argument(&error))?;
        let id = match replaced.map(|(id, job)| (id, keyed.differs_from(Some(job.record.digest)))) {
            // The same work keeps its history.
            Some((id, false)) if keyed.mode.is_some() => {
                self.check_revival(id)?;
                if let Some(record) = self.catalog.record_mut(id) {
                    record.set_submission(keyed.submission.clone());
                }
                self.retry_one(io, id, origin.from, keyed.mode == Some(Mode::Retry));
                self.add_to_batch(io, id, batch);
                id
            }
            replaced => {
                if let Some((batch, _)) = keyed.options.dependency() {
                    self.check_awaited(io, (origin.from, keyed.key.scope.as_ref()), batch)?;
                }
                let mut inherited = Inherited::default();
                if let Some((id, _)) = replaced {
                    inherited = self.inherit(io, id, &keyed.options)?;
                }
                self.create(io, origin, keyed, inherited)
            }
        };
        Ok((id, false))
    }

    fn create(
        &mut self,
        io: &mut Io,
        origin: &Origin<'_>,
        keyed: &Keyed,
        inherited: Inherited,
    ) -> JobId {
        // Callers choose their request ids, so two may use the same.
        let public_id = match self.catalog.may_have_id(origin.id) {
            true => fresh_id(io),
            false => origin.id.clone(),
        };
        let mut record = Record::new(
            public_id,
            keyed.key.clone(),
            origin.from.clone(),
            keyed.digest.unwrap_or_default(),
            self.clock.date(io.now),
        );
        record.set_submission(keyed.submission.clone());
        record.plan = self.plan(io, &record, &keyed.options, inherited);
        let early = record.plan.as_ref().filter(|plan| plan.is_early);
        let mut due = early.and_then(|plan| plan.due());
        if record.awaited_batch().is_some() {
            (record.stage, due) = (JobStage::Delayed, None);
        } else if early.is_some() {
            (record.stage, record.at) = (JobStage::Delayed, record.start_at());
        }
        let id = self.store.next_job();
        let headers = origin.headers.filter(|headers| !headers.is_empty());
        self.store.set(
            id,
            &mut record,
            Field::Argument,
            Some(keyed.argument.clone()),
        );
        self.store
            .set(id, &mut record, Field::Headers, headers.map(wire::encode));
        self.store.save(id, &record);
        self.store.after_commit(Commit::Accept(id));
        let mut job = Job::new(record);
        job.is_accepted = false;
        self.catalog.index_key(&keyed.key, id);
        self.insert(io, id, job, due);
        id
    }

    pub(super) fn check_name(&self, name: &str) -> Result<(), Answer> {
        let policy = self.catalog.policy(name);
        policy.map(drop).ok_or_else(|| failure::unknown_job(name))
    }

    pub(super) fn check_capacity(
        &self,
        caller: &AppId,
        name: &str,
        bytes: usize,
    ) -> Result<(), Answer> {
        self.check_name(name)?;
        self.config
            .check_size("argument", bytes)
            .map_err(|error| Failure::new(error).answer("limit-reached"))?;
        self.check_store()?;
        let (config, used) = (&self.config, self.catalog.usage(caller));
        admission::check_limits(
            "the queue is full: the hub's",
            [
                ("max_jobs", used.jobs + 1, config.max_jobs as u64),
                (
                    "max_jobs_per_caller",
                    used.of_caller + 1,
                    config.max_jobs_per_caller as u64,
                ),
                (
                    "max_job_bytes",
                    used.bytes + bytes as u64,
                    config.max_job_bytes,
                ),
            ],
        )
    }

    /// Refuses work that would pile up in memory behind a failing store.
    pub(super) fn check_store(&self) -> Result<(), Answer> {
        let error = match self.store.error() {
            _ if self.is_closed => "the hub is shutting down".to_owned(),
            Some(error) => format!("the job store is failing: {error}"),
            None => return Ok(()),
        };
        Err(Failure::new(error).unavailable().rejected())
    }

    /// As [`check_store`](Self::check_store), for a request that only reads. An operator exports from a full store before deleting.
    pub(super) fn check_reads(&self) -> Result<(), Answer> {
        match self.is_closed || self.store.is_read_failing() {
            true => self.check_store(),
            false => Ok(()),
        }
    }

    /// Responds to `NApp.locate`.
    pub(crate) fn locate(&mut self, io: &mut Io, request: &Requested, locate: Locate) {
        let (app, running) = (&request.from, &request.running);
        let task = || Task::Locate(app.clone(), locate.clone(), running.clone());
        self.serve_or_defer(
            io,
            app,
            |hub, io| hub.locate_now(io, app, &locate, running),
            task,
        );
    }

    pub(super) fn locate_now(
        &self,
        io: &mut Io,
        app: &AppId,
        Locate { name, keys }: &Locate,
        request: &RunningId,
    ) -> Result<(), Unread> {
        let (mut jobs, mut unread) = (Vec::new(), Vec::new());
        for key in keys.iter().take(wire::MAX_LOCATE) {
            let key = access::scoped(io, app, name.clone(), key.clone());
            let allows = |owner| access::allows_by_key(io, app, JobAction::Watch, &key, owner);
            let id = match self.catalog.find(&key) {
                Ok(found) => {
                    found.and_then(|(id, job)| allows(Some(&job.record.from)).then_some(id))
                }
                // While reads fail, the hash must do: a key that seems unknown would run again elsewhere. A stub names no owner.
                Err(Unread(ids)) if !self.can_fetch() && allows(None) => ids.first().copied(),
                Err(Unread(ids)) => {
                    unread.extend(ids);
                    continue;
                }
            };
            jobs.push(
                match id.and_then(|id| self.catalog.state(id)).map(State::stage) {
                    None => Holding::Unknown,
                    Some(JobStage::Succeeded) => Holding::Succeeded,
                    Some(stage) if stage.is_finished() => Holding::Ended,
                    Some(_) => Holding::Active,
                },
            );
        }
        Unread::check(unread)?;
        let is_accepting = self.check_store().is_ok();
        io.respond(
            request,
            Answer::ok(wire::encode(&Located { is_accepting, jobs })),
        );
        Ok(())
    }
}

/// Where a submission comes from.
struct Origin<'a> {
    from: &'a AppId,
    id: &'a MessageId,
    headers: Option<&'a Headers>,
    /// Whether the caller chose the key.
    has_key: bool,
}

impl<'a> Origin<'a> {
    fn of(detached: &'a Keyed, from: &'a AppId, headers: Option<&'a Headers>) -> Self {
        Self {
            from,
            id: &detached.submission.0,
            headers,
            has_key: true,
        }
    }
}

/// Returns an unmarked submission that no request waits for.
fn detached(
    io: &mut Io,
    key: JobKey,
    argument: &Payload,
    options: &JobOptions,
) -> Result<Keyed, Answer> {
    check_key(&key.key)?;
    Ok(Keyed {
        key,
        mode: None,
        submission: (fresh_id(io), 0),
        digest: Some(Digest::of(argument)),
        argument: argument.clone(),
        options: options.clone(),
    })
}

fn held(id: JobId, job: &Job, keyed: &Keyed) -> Found<JobId> {
    let record = &job.record;
    let State::Finished(verdict) = job.state() else {
        return Found::Unfinished(id, Some(record.digest));
    };
    let previous = Previous {
        verdict,
        digest: Some(record.digest),
        is_reported: verdict == Verdict::Aborted
            || record.error.as_ref().is_some_and(|error| error.is_reported),
        is_stale: false,
        has_run: record.submission() == keyed.submission,
    };
    Found::Finished(id, previous)
}

fn fresh_id(io: &mut Io) -> MessageId {
    derive_id(&io.node.instance().0, &io.next_id().to_string())
}

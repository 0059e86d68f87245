//! What a request does at a hub: start a job, join it, or read its outcome (specification, 15.3.7 and 16.1).

use nacp_jobs::JobOptions;
use nacp_jobs::JobStage;
use nacp_jobs::failure;
use nacp_jobs::ids::{JobId, JobKey};
use nacp_jobs::io::Io;
use nacp_jobs::owner::access;
use nacp_jobs::owner::admission::{self, Admission, Found, Previous};
use nacp_jobs::owner::argument;
use nacp_jobs::owner::controls::Operator;
use nacp_jobs::owner::keyed::{Keyed, check_key};
use nacp_jobs::owner::record::Verdict;
use nacp_jobs::wire::relay::RELAY;
use nacp_jobs::wire::{self, Enqueue, Mode, derive_id, derived_key};
use nacp_link::{Answer, JobAction, Requested};
use nacp_proto::{AppId, Headers, MessageId, Payload, Signal, Text};

use super::options;
use crate::catalog::{Job, Lookup, Unread};
use crate::deferred::Unserved;
use crate::hub::Hub;
use crate::job::record::{Field, Record};
use crate::job::state::State;
use crate::ledger::{Inherited, Ledger};
use crate::recurrence::HubSchedule;
use crate::rights::may_wait;

/// In the key of an `NApp.join`, precedes a job id.
const BY_ID: &str = "NApp.id:";

impl Hub {
    pub(super) fn serve_job_request(
        &mut self,
        io: &mut Io,
        request: &Requested,
    ) -> Result<(), Unread> {
        // The connection is closing, and the caller will resubmit to the next hub.
        if self.ledger.is_closed() {
            return Ok(());
        }
        let refusal = match (
            self.admit_and_attach(io, request),
            request.target.as_deref(),
        ) {
            (Ok(()), _) => return Ok(()),
            (Err(Unserved::Unread(unread)), _) => return Err(unread),
            (Err(Unserved::Refused(refusal)), Some(wire::SUBMIT | RELAY)) => {
                failure::understood(refusal)
            }
            (Err(Unserved::Refused(refusal)), _) => refusal,
        };
        self.ledger
            .refuse(io, Operator::Remote(request.running.clone()), refusal);
        Ok(())
    }

    fn admit_and_attach(&mut self, io: &mut Io, request: &Requested) -> Result<(), Unserved> {
        let (from, options) = (&request.from, request.options.as_deref());
        let has_key = options.is_some_and(|options| options.key.is_some());
        let keyed = Keyed::parse_at_hub(io, request, key_of(request))?;
        let origin = Origin {
            from,
            id: keyed.relayed.as_ref().map_or(&request.id, |it| &it.id),
            headers: options.map(|options| &options.headers),
            has_key,
        };
        let (id, is_joined) = match keyed
            .key
            .key
            .strip_prefix(BY_ID)
            // A replica may join every job of its service, but its client only those in its scope.
            .filter(|_| keyed.is_join && keyed.relayed.is_none())
        {
            Some(id) => {
                let found = self.find_by_id(io, from, &keyed.key.name, id)?;
                (found.ok_or_else(|| keyed.key.not_found())?.0, true)
            }
            None => {
                options::check_options(io, &self.ledger, from, &keyed.key.name, &keyed.options)?;
                let found = find_key(io, &self.ledger, from, &keyed.key)?;
                self.admit(io, &origin, &keyed, found)?
            }
        };
        let job = self.ledger.job(id).ok_or_else(failure::expired)?;
        let reader = self
            .callers
            .readers
            .attach(io, id, request, Some(is_joined));
        if let Some(relayed) = &keyed.relayed {
            self.callers
                .attach_relayed(io, self.ledger.config(), (reader, request), relayed);
        }
        if job.stage().is_finished() {
            self.ledger.read_outcome(id, reader);
            return Ok(());
        }
        if job.record.submission().0 == keyed.submission.0 {
            self.callers.readers.set_creator(reader);
        }
        let may_control = match &keyed.relayed {
            Some(relayed) => relayed.allows(JobAction::Control, Some(&job.record.from)),
            None => self.allows(io, from, JobAction::Control, id),
        };
        self.callers.readers.set_read_only(reader, !may_control);
        let running = &request.running;
        self.placement
            .catch_up(io, &self.ledger, &mut self.callers, id, reader, running);
        if keyed.mode == Some(Mode::Abort) {
            self.deliver_signal(io, id, from, Signal::Abort);
        }
        self.callers.publish(&self.ledger, id);
        Ok(())
    }

    fn find_by_id(&self, io: &Io, app: &AppId, name: &Text, id: &str) -> Lookup<'_> {
        let found = MessageId::new(id).map_or(Ok(None), |id| self.ledger.catalog().find_id(&id))?;
        Ok(found.filter(|(id, job)| {
            job.record.name == *name
                && may_wait(io, app, &job.record)
                && self.allows(io, app, JobAction::Watch, *id)
        }))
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
        let found = find_key(io, &self.ledger, from, &key)?;
        let keyed = detached(io, key, &argument, &JobOptions::default())?;
        let origin = Origin::of(&keyed, from, headers);
        let (id, existed) = self.admit(io, &origin, &keyed, found)?;
        Ok((id, !existed))
    }

    /// Submits a job that replaces no outcome. Returns it if that has created it.
    pub(super) fn submit_new(
        &mut self,
        io: &mut Io,
        from: &AppId,
        headers: Option<&Headers>,
        key: JobKey,
        argument: &Payload,
        options: &JobOptions,
    ) -> Result<Option<JobId>, Unserved> {
        let found = find_key(io, &self.ledger, from, &key)?;
        let mut keyed = detached(io, key, argument, options)?;
        keyed.mode = found.map(|_| Mode::Join);
        let origin = Origin::of(&keyed, from, headers);
        let (id, existed) = self.admit(io, &origin, &keyed, found)?;
        Ok((!existed).then_some(id))
    }

    /// Submits a schedule's job as the hub's own app, under an unused key.
    pub(super) fn submit_own(
        &mut self,
        io: &mut Io,
        key: JobKey,
        schedule: &HubSchedule,
    ) -> Result<JobId, Answer> {
        let keyed = detached(io, key, &schedule.argument, &schedule.options)?;
        let from = io.node.app_id().clone();
        let origin = Origin::of(&keyed, &from, None);
        Ok(self.admit(io, &origin, &keyed, None)?.0)
    }

    /// Returns the job of a request, and whether it existed before. `found` is the job that has its key.
    fn admit(
        &mut self,
        io: &mut Io,
        origin: &Origin<'_>,
        keyed: &Keyed,
        found: Option<JobId>,
    ) -> Result<(JobId, bool), Answer> {
        let found = found.and_then(|id| Some((id, self.ledger.job(id)?)));
        let is_evicted =
            (self.ledger).is_evicted(io, origin.from, &keyed.key, found.map(|it| it.1));
        let found = found.filter(|_| !is_evicted);
        let allows = |action| {
            if let Some(relayed) = &keyed.relayed {
                return relayed.allows(action, found.map(|(_, job)| &job.record.from));
            }
            let owner = found.map(|(_, job)| &job.record.from);
            let owner = owner.or_else(|| is_evicted.then_some(origin.from));
            if origin.has_key {
                let key = found.map_or_else(|| keyed.key.clone(), |(_, job)| job.record.job_key());
                return access::allows_by_key(io, origin.from, action, &key, owner);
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
        let found = match found {
            Some((id, job)) => held(id, job, keyed),
            None if is_evicted => Found::Evicted,
            None => Found::Nothing {
                has_run: false,
                // Only a service's job can be in another store, that of a replica.
                retention: (keyed.relayed.as_ref())
                    .map_or_default(|_| self.ledger.config().keep_results),
            },
        };
        let replaced = match admission::decide(keyed, found, allows)? {
            Admission::Join(id) | Admission::Read(id) => {
                self.add_to_batch(id, batch);
                if batch.is_some() {
                    self.ledger.restore_argument(id, &keyed.argument);
                }
                return Ok((id, true));
            }
            Admission::Start(replaced) => replaced.and_then(|id| Some((id, self.ledger.job(id)?))),
        };
        let (replaced, earlier) = replacement(io, origin.from, keyed, replaced);
        let keyed = earlier.as_ref().unwrap_or(keyed);
        let payer = access::payer(keyed.key.scope.as_ref(), origin.from);
        match &keyed.relayed {
            Some(relayed) => {
                (self.ledger).check_share(&payer, relayed.max_jobs, keyed.argument.len())?
            }
            None if origin.has_key => access::check_returns(io, origin.from)?,
            None => {}
        }
        self.ledger
            .check_capacity(&payer, &keyed.key.name, keyed.argument.len())?;
        argument::check_depth(&keyed.argument).map_err(|error| failure::bad_argument(&error))?;
        // The same work keeps its history.
        let id = match replaced.map(|(id, job)| (id, keyed.differs_from(Some(job.record.digest)))) {
            Some((id, false)) if keyed.mode.is_some() => {
                self.ledger.check_revival(id)?;
                if let Some(mut record) = self.ledger.edit(id) {
                    record.set_submission(keyed.submission.clone());
                }
                let from_start = keyed.mode == Some(Mode::Retry);
                self.retry_one(io, id, origin.from, from_start);
                self.add_to_batch(id, batch);
                id
            }
            replaced => {
                if let Some((batch, _)) = keyed.options.dependency() {
                    let scope = keyed.key.scope.as_ref();
                    options::check_awaited(io, &self.ledger, origin.from, scope, batch)?;
                }
                match replaced {
                    Some((id, false)) => self.repeat_job(io, id, origin, keyed)?,
                    Some((id, true)) => {
                        let inherited = self.ledger.inherit(id, &keyed.options)?;
                        self.create_job(io, origin, keyed, inherited)
                    }
                    None => self.create_job(io, origin, keyed, Inherited::default()),
                }
            }
        };
        Ok((id, false))
    }

    /// Retries a job for a new submission, whose caller, headers and options replace those of the last.
    fn repeat_job(
        &mut self,
        io: &mut Io,
        id: JobId,
        origin: &Origin<'_>,
        keyed: &Keyed,
    ) -> Result<JobId, Answer> {
        let order = self.ledger.order_of_repeat(id, &keyed.options)?;
        self.add_to_batch(id, keyed.options.batch.as_deref());
        if let Some(mut record) = self.ledger.edit(id) {
            record.set_submitter(origin.from, keyed.relayed.as_deref());
            record.set_submission(keyed.submission.clone());
            let headers = origin.headers.filter(|headers| !headers.is_empty());
            record.set(Field::Headers, headers.map(wire::encode));
            record.set(Field::Argument, Some(keyed.argument.clone()));
        }
        if let Some(record) = self.ledger.record(id) {
            let batches = record.batches().into();
            let inherited = Inherited { batches, order };
            let plan = options::plan_of(io, &self.ledger, record, &keyed.options, inherited);
            if plan != record.plan {
                let plan = plan.unwrap_or_default();
                self.ledger.change_plan(id, &|it| it.clone_from(&plan));
            }
        }
        // A service's key starts afresh, as in a worker's store.
        self.retry_one(io, id, origin.from, keyed.relayed.is_some());
        Ok(id)
    }

    fn create_job(
        &mut self,
        io: &mut Io,
        origin: &Origin<'_>,
        keyed: &Keyed,
        inherited: Inherited,
    ) -> JobId {
        // Callers choose their request ids, so two may use the same.
        let public_id = match self.ledger.catalog().may_have_id(origin.id) {
            true => fresh_id(io),
            false => origin.id.clone(),
        };
        let mut record = Record::new(
            public_id,
            keyed.key.clone(),
            origin.from.clone(),
            keyed.digest().unwrap_or_default(),
            self.ledger.clock().date(io.now),
        );
        record.set_submitter(origin.from, keyed.relayed.as_deref());
        record.set_submission(keyed.submission.clone());
        record.plan = options::plan_of(io, &self.ledger, &record, &keyed.options, inherited);
        let early = record.plan.as_ref().filter(|plan| plan.is_early);
        let mut due = early.and_then(|plan| plan.due());
        if record.awaited_batch().is_some() {
            (record.stage, due) = (JobStage::Delayed, None);
        } else if early.is_some() {
            (record.stage, record.at) = (JobStage::Delayed, record.start_at());
        }
        let id = self.ledger.insert(record, keyed, origin.headers, due);
        if let Some(job) = self.ledger.job(id)
            && job.state() == State::Queued
        {
            self.placement.enqueue(&self.ledger, id, &job.record);
        }
        id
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

/// Decides what becomes of an outcome in an earlier scope (specification, 20.2.6). Returns the outcome to replace, and the submission
/// if it takes that scope.
fn replacement<'a>(
    io: &Io,
    app: &AppId,
    keyed: &Keyed,
    replaced: Option<(JobId, &'a Job)>,
) -> (Option<(JobId, &'a Job)>, Option<Keyed>) {
    let Some((_, Job { record, .. })) = replaced.filter(|it| it.1.record.scope != keyed.key.scope)
    else {
        return (replaced, None);
    };
    // The jobs that wait for its batches look in that scope. But another user's new result must not be found there.
    if access::allows(io, app, JobAction::Control, record.subject(), false) {
        let mut moved = keyed.clone();
        moved.key = record.job_key();
        (replaced, Some(moved))
    } else {
        (None, None)
    }
}

/// Returns the idempotency key of a request for a job.
pub(super) fn key_of(request: &Requested) -> Text {
    let chosen = request.options.as_ref().and_then(|it| it.key.clone());
    chosen.unwrap_or_else(|| derived_key(&request.from, &request.id))
}

fn find_key(io: &Io, ledger: &Ledger, app: &AppId, key: &JobKey) -> Result<Option<JobId>, Unread> {
    Ok(ledger.catalog().find_for(io, app, key)?.map(|(id, _)| id))
}

/// Returns an unmarked submission that no request waits for.
fn detached(
    io: &mut Io,
    key: JobKey,
    argument: &Payload,
    options: &JobOptions,
) -> Result<Keyed, Answer> {
    check_key(&key.key)?;
    let mut keyed = Keyed::new(key, (fresh_id(io), 0), Some(argument.clone()));
    keyed.options = options.clone();
    Ok(keyed)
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
        is_shed: false,
        is_stale: false,
        has_run: record.submission() == keyed.submission,
    };
    Found::Finished(id, previous)
}

fn fresh_id(io: &mut Io) -> MessageId {
    derive_id(&io.node.instance().0, &io.next_id().to_string())
}

//! Jobs that run here for a hub, which stores them in place of this app (specification, 16.2 and 16.3).

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::{Answer, JobAction, Requested, Settlement, Token, Undelivered};
use nacp_proto::{AppId, Outcome, Payload, Text};

use super::attempt::Attempt;
use super::job::Job;
use super::state::{Input, State};
use super::{Phase, Worker, shutting_down};
use crate::digest::Digest;
use crate::failure::{self, Failure};
use crate::ids::{JobId, RunId};
use crate::io::{Alarm, Io, Purpose, Timer, is_transient};
use crate::keyed::check_key;
use crate::readers::Ending;
use crate::wire::{self, Assignment, Held, Lease, Leased, Report};
use crate::{access, argument};

/// The longest wait for a hub's next `NApp.lease`, which also bounds how long a departed hub is remembered.
const MAX_SILENCE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Hubs {
    /// By hub and attempt key.
    attempts: BTreeMap<(AppId, Text), JobId>,
    silence: HashMap<AppId, Alarm>,
}

impl Hubs {
    pub(super) fn is_idle(&self) -> bool {
        self.attempts.is_empty()
    }
}

impl Worker {
    pub(super) fn admit_attempt(
        &mut self,
        io: &mut Io,
        request: &Requested,
        key: Text,
    ) -> Result<(), Answer> {
        let (assignment, argument, checkpoint): (Assignment, _, _) =
            argument::split(&request.payload)?;
        check_key(&key).and_then(|()| check_key(&assignment.key))?;
        let hub = &request.from;
        let mut job_key = access::scoped(io, hub, assignment.name, assignment.key.clone());
        if !access::allows_by_key(io, hub, JobAction::Start, &job_key, None) {
            return Err(failure::forbidden());
        }
        if self.phase != Phase::Serving {
            return Err(shutting_down().rejected());
        }
        self.check_capacity(request, &job_key.name)?;
        job_key.key = key.clone();
        let entry = (hub.clone(), key);
        if self.hubs.attempts.contains_key(&entry)
            || self.by_key.find(&self.jobs, &job_key).is_some()
        {
            return Err(Answer::not_ok("key-in-use", Payload::empty()));
        }
        let mut record = self.record(io, request, argument);
        (record.checkpoint, record.header.parts) = (checkpoint, assignment.parts);
        // The hub re-attaches without an argument, so none has to match.
        let mut job = Job::keyed(job_key, Some(Digest::default()), record);
        job.detail().attempt = Some(Box::new(Attempt {
            key: assignment.key,
            number: assignment.number,
            ..Attempt::default()
        }));
        let id = self.insert_requested(io, request, job);
        self.hubs.attempts.insert(entry, id);
        self.apply(io, id, Input::Enqueue);
        Ok(())
    }

    fn attempt_mut(&mut self, id: JobId) -> Option<&mut Attempt> {
        self.jobs.get_mut(&id)?.detail().attempt.as_deref_mut()
    }

    pub(crate) fn log(&mut self, io: &mut Io, run: RunId, text: &str) -> bool {
        let Some((id, job)) = self.job_of(run) else {
            return false;
        };
        let Some(attempt) = &mut job.detail().attempt else {
            return false;
        };
        attempt.log.append(0, text);
        attempt.throttle(io, id);
        true
    }

    pub(super) fn report_checkpoint(&mut self, io: &mut Io, id: JobId, token: Token) {
        match self.attempt_mut(id).filter(|attempt| !attempt.is_released) {
            Some(attempt) => attempt.checkpoints.push(token),
            None => io.settle(token, Err(Undelivered::Discarded)),
        }
        self.advance_attempt(io, id);
    }

    /// Sends an attempt's next report or, after the last one, its response.
    pub(super) fn advance_attempt(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(&id).filter(|job| job.attempt().is_some()) else {
            return;
        };
        if job.attempt().is_some_and(|attempt| attempt.is_released) {
            if !job.state.has_run() {
                self.apply(io, id, Input::Discard);
            }
            return;
        }
        let has_ended = matches!(job.state, State::Committing | State::Suspended);
        if send_report(io, id, job, has_ended) || !has_ended {
            return;
        }
        let detail = job.detail();
        let answer = detail
            .answer
            .clone()
            .unwrap_or_else(|| shutting_down().rejected());
        let ending = Ending {
            answer,
            parts: detail.next_part,
            reports: None,
        };
        for reader in self.readers.ids(id) {
            self.readers.end(reader, ending.clone());
        }
    }

    pub(crate) fn handle_report_due(&mut self, io: &mut Io, id: JobId) {
        if let Some(attempt) = self.attempt_mut(id) {
            attempt.is_throttled = false;
        }
        self.advance_attempt(io, id);
    }

    pub(crate) fn handle_report_settled(
        &mut self,
        io: &mut Io,
        id: JobId,
        settlement: &Settlement,
    ) {
        let Some(attempt) = self.attempt_mut(id) else {
            return;
        };
        attempt.request = None;
        if let Settlement::Answered(answered) = settlement {
            let failure = || Failure::read(&answered.response.payload);
            match &answered.response.outcome {
                Outcome::Ok => attempt.complete_report(io, Ok(())),
                Outcome::NotOk { why } if why.as_deref() == Some(wire::SUPERSEDED) => {
                    return self.release_attempt(io, id);
                }
                Outcome::NotOk { .. } if failure().is_temporary() => attempt.throttle(io, id),
                Outcome::NotOk { why } => {
                    let (key, error) = (attempt.key.as_str(), failure().error);
                    tracing::warn!(
                        key,
                        why = why.as_deref(),
                        error,
                        "the hub refused a checkpoint"
                    );
                    attempt.complete_report(io, Err(Undelivered::Refused));
                }
            }
        } else {
            after_unanswered(io, id, attempt, settlement.undelivered());
        }
        self.advance_attempt(io, id);
    }

    pub(crate) fn handle_lease(&mut self, io: &mut Io, hub: &AppId, lease: Lease) -> Leased {
        let probe_at = io.after(Duration::from_millis(lease.lease_ms / 4).min(MAX_SILENCE));
        io.set(
            self.hubs.silence.entry(hub.clone()).or_default(),
            Timer::HubSilent(hub.clone()),
            Some(probe_at),
        );
        for key in lease.release {
            if let Some(id) = self.hubs.attempts.get(&(hub.clone(), key)) {
                self.release_attempt(io, *id);
            }
        }
        let held = self
            .hubs
            .attempts
            .range((hub.clone(), Text::default())..)
            .take_while(|((owner, _), _)| lease.list && owner == hub);
        let held = held.filter_map(|((_, key), id)| {
            let job = self.jobs.get(id)?;
            Some(Held {
                name: job.name.clone(),
                key: key.clone(),
                is_running: job.state.has_run(),
            })
        });
        Leased {
            is_accepting: self.phase == Phase::Serving,
            attempts: held.collect(),
        }
    }

    pub(crate) fn handle_hub_silent(&mut self, io: &mut Io, hub: &AppId) {
        self.hubs.silence.remove(hub);
        if io.is_online(hub) {
            io.probe(hub);
        }
    }

    fn release_attempt(&mut self, io: &mut Io, id: JobId) {
        let Some(job) = self.jobs.get_mut(&id) else {
            return;
        };
        let hub = job.header.from.clone();
        if let Some(attempt) = &mut job.detail().attempt {
            attempt.release(io, &hub);
        }
        self.apply(io, id, Input::Supersede);
    }

    pub(super) fn release_all_attempts(&mut self, io: &mut Io) {
        for id in std::mem::take(&mut self.hubs.attempts).into_values() {
            if let Some(token) = self
                .jobs
                .get_mut(&id)
                .and_then(|job| job.detail().on_response.take())
            {
                io.settle(token, Err(Undelivered::Terminated));
            }
            self.release_attempt(io, id);
        }
    }

    pub(super) fn forget_attempt(&mut self, io: &mut Io, job: &Job, mut attempt: Attempt) {
        attempt.release(io, &job.header.from);
        self.hubs
            .attempts
            .remove(&(job.header.from.clone(), job.key.clone().unwrap_or_default()));
    }
}

/// Sends or repeats a report if one is due. Returns whether one is unanswered.
fn send_report(io: &mut Io, id: JobId, job: &mut Job, has_ended: bool) -> bool {
    let (hub, key, parts) = (
        job.header.from.clone(),
        job.key.clone().unwrap_or_default(),
        job.header.parts,
    );
    let detail = job.detail();
    let Some(attempt) = &mut detail.attempt else {
        return false;
    };
    let is_log_due = !attempt.log.text.is_empty() && (has_ended || !attempt.is_throttled);
    let is_new = attempt.report.is_none() && (is_log_due || !attempt.checkpoints.is_empty());
    if is_new {
        attempt.sequence += 1;
        attempt.log.trim();
        let (log, tokens) = (
            std::mem::take(&mut attempt.log),
            std::mem::take(&mut attempt.checkpoints),
        );
        let mut items = vec![wire::encode(&Report {
            key,
            sequence: attempt.sequence,
            parts,
            log: log.text,
            skipped: log.start,
        })];
        items.extend(detail.checkpoint.clone().filter(|_| !tokens.is_empty()));
        attempt.report = Some((Payload::array(&items), tokens));
    }
    if let Some((payload, _)) = &attempt.report
        && attempt.request.is_none()
        && (is_new || !attempt.is_throttled)
    {
        match io.call(
            Purpose::AttemptReport(id),
            &hub,
            wire::REPORT,
            payload.clone(),
        ) {
            Ok(request) => attempt.request = Some(request),
            Err(nacp_link::Refused::Full) => attempt.throttle(io, id),
            Err(nacp_link::Refused::Undelivered(reason)) => {
                after_unanswered(io, id, attempt, Some(reason))
            }
        }
    }
    attempt.report.is_some()
}

fn after_unanswered(io: &mut Io, id: JobId, attempt: &mut Attempt, reason: Option<Undelivered>) {
    if let Some(reason) = reason.filter(|reason| !is_transient(*reason)) {
        attempt.complete_report(io, Err(reason));
    }
    attempt.throttle(io, id);
}

//! Makes the jobs of a hub's schedules (specification, 16.7.9).

use std::collections::BTreeMap;

use nacp_jobs::failure;
use nacp_jobs::ids::{JobId, JobKey};
use nacp_jobs::io::Io;
use nacp_jobs::owner::scope;
use nacp_link::Answer;
use nacp_proto::Text;

use crate::attempts::Channel;
use crate::catalog::{Job, Unread};
use crate::deferred::{Lane, Task, Unserved};
use crate::hub::Hub;
use crate::job::record::error_text;
use crate::ledger::Ledger;
use crate::recurrence::{HubSchedule, tick_key};
use crate::schedules::{Cursor, Entry};

impl Hub {
    pub(super) fn pause_schedule(&mut self, io: &Io, id: &str, is_paused: bool) {
        let now = self.ledger.clock().certain_date(io.now);
        if let Some(cursor) = self.schedules.set_paused(id, is_paused, now) {
            self.ledger.save_cursor(id, Some(cursor));
        }
    }

    /// Makes one job beside the ticks. Like them, it does not overlap the schedule's previous job.
    pub(super) fn start_schedule(&mut self, io: &mut Io, id: &str) -> Result<JobId, Unserved> {
        let entry = self.schedules.get(id).ok_or_else(|| unknown(id))?;
        let schedule = entry.schedule.clone();
        let key = job_key(&schedule, self.ledger.clock().date(io.now), "+extra");
        let same = self.ledger.catalog().find(&key)?.map(|(_, job)| job);
        if let Some(job) = unfinished_job(&self.ledger, &entry.cursor).or(same) {
            return Err(Answer::rejected(&format!(
                "the schedule's job `{}` has not finished: wait for it, or abort it",
                job.record.key
            ))
            .into());
        }
        let job = self.submit_own(io, key, &schedule)?;
        if let Some(cursor) = self.schedules.note_extra(id, job) {
            self.ledger.save_cursor(id, Some(cursor));
        }
        Ok(job)
    }

    pub(crate) fn reload_schedules(&mut self, io: &Io) {
        let cursors = self.schedules.take_cursors();
        self.load_schedules(io, cursors);
    }

    pub(crate) fn load_schedules(&mut self, io: &Io, stored: BTreeMap<String, Cursor>) {
        let now = self.ledger.clock().certain_date(io.now);
        let configured = &self.ledger.config().schedules;
        for (id, cursor) in self.schedules.load(configured, stored, now) {
            self.ledger.save_cursor(&id, cursor.as_ref());
        }
    }

    pub(crate) fn handle_due_schedules(&mut self, io: &mut Io) {
        if !self.ledger.deferred().is_busy(&Lane::Ticks)
            && let Err(Unread(jobs)) = self.make_ticks(io)
        {
            self.ledger.defer(io, Lane::Ticks, Task::Ticks, jobs);
        }
    }

    pub(super) fn make_ticks(&mut self, io: &mut Io) -> Result<(), Unread> {
        let now = self.ledger.clock().certain_date(io.now);
        if self.schedules.note_date(now) {
            self.reload_schedules(io);
        }
        while let Some(mut entry) = self.schedules.pop_due(now) {
            match self.make_tick(io, &mut entry, now) {
                Ok(()) => {
                    // In the same write as the job, since the key does not outlive the job's retention.
                    self.ledger
                        .save_cursor(&entry.schedule.id, Some(&entry.cursor));
                    self.schedules.insert(entry.schedule, entry.cursor);
                }
                Err(Unserved::Refused(refusal)) => {
                    let error = error_text(&refusal).unwrap_or_default();
                    self.schedules.postpone(entry, now, &error);
                }
                Err(Unserved::Unread(unread)) => {
                    self.schedules.put_back(entry, now);
                    return Err(unread);
                }
            }
        }
        Ok(())
    }

    /// Makes or skips the latest tick that is due, and moves the cursor to it.
    fn make_tick(&mut self, io: &mut Io, entry: &mut Entry, now: u64) -> Result<(), Unserved> {
        let tick = entry.tick(now);
        let (schedule, cursor) = (&entry.schedule, &mut entry.cursor);
        let attempt = cursor.job().and_then(|job| self.placement.attempt(job));
        if attempt
            .is_some_and(|it| !it.is_witnessed && !matches!(it.channel, Channel::Preparing { .. }))
        {
            let error = "the previous job may have finished while no hub was running";
            return Err(Answer::rejected(error).into());
        }
        let mut key = job_key(schedule, tick, "");
        // Keys are predictable, and a caller must not be able to cancel a tick by taking one.
        let own = io.node.app_id();
        let found = self.ledger.catalog().find_for(io, own, &key)?;
        if found.is_some_and(|(_, job)| job.record.from != *own) {
            let suffix = format!("+{:012x}", self.ledger.store().run);
            key = job_key(schedule, tick, &suffix);
        }
        let is_busy = unfinished_job(&self.ledger, cursor).is_some();
        // A tick comes again only if the clock has been set back.
        let is_repeated = cursor.last.is_some_and(|(last, _)| last == tick);
        let has_run = is_repeated || self.ledger.is_evicted(io, own, &key, None);
        if is_busy || has_run || self.ledger.catalog().find_for(io, own, &key)?.is_some() {
            cursor.skipped += 1;
            if cursor.skipped.is_power_of_two() {
                tracing::warn!(
                    schedule = schedule.id,
                    total = cursor.skipped,
                    is_busy,
                    "skipping a tick"
                );
            }
        } else {
            let job = self.submit_own(io, key, schedule)?;
            cursor.last = Some((tick, job.0));
        }
        cursor.date = tick;
        Ok(())
    }
}

pub(super) fn unknown(id: &str) -> Answer {
    failure::not_found(format!("the hub has no schedule `{id:.128}`"))
}

fn job_key(schedule: &HubSchedule, tick: u64, suffix: &str) -> JobKey {
    JobKey {
        name: Text::new(&schedule.job),
        key: (tick_key(&schedule.id, tick) + suffix).into(),
        scope: Some(scope::local()),
    }
}

/// Returns a schedule's newest job, unless it has an outcome. One that is being committed precedes the next write.
fn unfinished_job<'a>(ledger: &'a Ledger, cursor: &Cursor) -> Option<&'a Job> {
    let job = ledger.job(cursor.job()?);
    job.filter(|job| job.state().verdict().is_none())
}

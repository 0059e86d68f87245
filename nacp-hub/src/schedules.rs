//! When each of a hub's schedules is due (specification, 16.7.9). Times are dates in milliseconds.

use std::collections::{BTreeMap, BTreeSet};

use nacp_jobs::ScheduleInfo;
use nacp_jobs::ids::JobId;
use nacp_jobs::owner::record::is_default;
use serde::{Deserialize, Serialize};

use crate::recurrence::HubSchedule;

/// A cursor that is further ahead was written under a wrong clock, and would stop the schedule until then. In milliseconds.
const MAX_LEAD: u64 = 3 * 3_600_000;

/// A cursor that is further ahead is reported. In milliseconds.
const QUIET_LEAD: u64 = 60_000;

/// The wait for capacity or for the store, in milliseconds.
const RETRY_DELAY: u64 = 1000;

/// How far a schedule has come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// Its description, which shows whether it has changed.
    pub(crate) recurrence: String,
    /// No tick up to this date is still to come.
    pub(crate) date: u64,
    /// The last tick that made a job, and that job's number.
    pub(crate) last: Option<(u64, u64)>,
    pub(crate) skipped: u64,
    /// The number of the last job that an operator has started beside the ticks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) extra: Option<u64>,
    #[serde(default, skip_serializing_if = "is_default", rename = "isPaused")]
    pub(crate) is_paused: bool,
}

impl Cursor {
    /// Returns the schedule's newest job.
    pub(crate) fn job(&self) -> Option<JobId> {
        self.last.map(|(_, job)| job).max(self.extra).map(JobId)
    }
}

#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) schedule: HubSchedule,
    pub(crate) cursor: Cursor,
    /// The first tick after the cursor.
    next: Option<u64>,
    /// Whether that tick has been refused.
    is_late: bool,
}

impl Entry {
    /// Returns the latest tick that is due.
    pub(crate) fn tick(&self, now: u64) -> u64 {
        let recurrence = &self.schedule.recurrence;
        recurrence.latest(self.next.unwrap_or(now), now)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Schedules {
    entries: BTreeMap<String, Entry>,
    /// By date.
    due: BTreeSet<(u64, String)>,
    /// The latest date at which they have been looked at.
    seen: u64,
}

impl Schedules {
    pub(crate) fn next_date(&self) -> Option<u64> {
        Some(self.due.first()?.0)
    }

    pub(crate) fn describe(&self, job: &str) -> Vec<ScheduleInfo> {
        let entries = self.entries.values().filter(|it| it.schedule.job == job);
        let describe = |entry: &Entry| ScheduleInfo {
            id: entry.schedule.id.clone(),
            recurrence: entry.cursor.recurrence.clone(),
            next_at: entry.next,
            last_at: entry.cursor.last.map(|(tick, _)| tick),
            skipped: entry.cursor.skipped,
            is_paused: entry.cursor.is_paused,
            _more: (),
        };
        entries.map(describe).collect()
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Entry> {
        self.entries.get(id)
    }

    /// Pairs the configured schedules with their stored cursors, and returns the cursors to store or delete.
    pub(crate) fn load(
        &mut self,
        configured: &[HubSchedule],
        mut stored: BTreeMap<String, Cursor>,
        now: u64,
    ) -> Vec<(String, Option<Cursor>)> {
        let mut changes = Vec::new();
        self.seen = now;
        for schedule in configured {
            let before = stored.remove(&schedule.id);
            let mut cursor = before.clone().unwrap_or_default();
            let recurrence = schedule.recurrence.to_string();
            if cursor.date > now.saturating_add(MAX_LEAD) {
                tracing::warn!(
                    schedule = schedule.id,
                    "the clock has been set back by more than three hours; continuing from now"
                );
                cursor.date = now;
            } else if cursor.date > now.saturating_add(QUIET_LEAD) {
                tracing::warn!(
                    schedule = schedule.id,
                    seconds = (cursor.date - now) / 1000,
                    "the clock has been set back; no tick is due until it has caught up"
                );
            }
            if cursor.recurrence != recurrence {
                (cursor.date, cursor.recurrence) = (cursor.date.max(now), recurrence);
            }
            if before.as_ref() != Some(&cursor) {
                changes.push((schedule.id.clone(), Some(cursor.clone())));
            }
            self.insert(schedule.clone(), cursor);
        }
        for id in stored.into_keys() {
            tracing::info!(
                schedule = id,
                "forgetting a schedule that is no longer configured"
            );
            changes.push((id, None));
        }
        changes
    }

    /// Removes all schedules, to be [loaded](Self::load) again.
    pub(crate) fn take_cursors(&mut self) -> BTreeMap<String, Cursor> {
        let entries = std::mem::take(self).entries.into_iter();
        entries.map(|(id, entry)| (id, entry.cursor)).collect()
    }

    /// Pauses or resumes a schedule, and returns its cursor if that has changed. The ticks in between are neither made up nor counted.
    pub(crate) fn set_paused(&mut self, id: &str, is_paused: bool, now: u64) -> Option<&Cursor> {
        self.get(id).filter(|it| it.cursor.is_paused != is_paused)?;
        let mut entry = self.entries.remove(id)?;
        entry.cursor.is_paused = is_paused;
        if !is_paused {
            entry.cursor.date = entry.cursor.date.max(now);
        }
        self.due.retain(|(_, due)| due != id);
        self.insert(entry.schedule, entry.cursor);
        Some(&self.get(id)?.cursor)
    }

    /// Notes a job beside the ticks, and returns the changed cursor.
    pub(crate) fn note_extra(&mut self, id: &str, job: JobId) -> Option<&Cursor> {
        let cursor = &mut self.entries.get_mut(id)?.cursor;
        cursor.extra = Some(job.0);
        Some(cursor)
    }

    /// Notes the date. Returns whether the clock has been set back, after which the schedules must be loaded again.
    pub(crate) fn note_date(&mut self, now: u64) -> bool {
        self.seen = self.seen.max(now);
        self.seen > now.saturating_add(QUIET_LEAD)
    }

    /// Takes a schedule that is due, which must then be [inserted](Self::insert) or [put back](Self::put_back).
    pub(crate) fn pop_due(&mut self, now: u64) -> Option<Entry> {
        self.next_date().filter(|at| *at <= now)?;
        self.entries.remove(&self.due.pop_first()?.1)
    }

    pub(crate) fn postpone(&mut self, mut entry: Entry, now: u64, error: &str) {
        if !std::mem::replace(&mut entry.is_late, true) {
            tracing::warn!(schedule = entry.schedule.id, error, "a tick has to wait");
        }
        self.put_back(entry, now + RETRY_DELAY);
    }

    pub(crate) fn put_back(&mut self, entry: Entry, due: u64) {
        let id = entry.schedule.id.clone();
        self.due.insert((due, id.clone()));
        self.entries.insert(id, entry);
    }

    pub(crate) fn insert(&mut self, schedule: HubSchedule, cursor: Cursor) {
        let next = schedule
            .recurrence
            .after(cursor.date)
            .filter(|_| !cursor.is_paused);
        self.due.extend(next.map(|at| (at, schedule.id.clone())));
        let entry = Entry {
            schedule,
            cursor,
            next,
            is_late: false,
        };
        self.entries.insert(entry.schedule.id.clone(), entry);
    }
}

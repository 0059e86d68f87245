//! A store whose atomic writes take time, fail, and are interrupted by crashes.

use std::collections::BTreeSet;

use nacp_hub::HubEndpoint as _;
use nacp_jobs::{Change, Endpoint};

use super::process::{Input, Process};
use super::{Env, known_key};
use crate::history::Fact;
use crate::hub::archive::Step;
use crate::scenario::{Boundary, DAMAGED, Faults, HUBS, Host, app_of};
use crate::stored::{self, ARGUMENT, Entries, RESULT, UPTIME};

/// A write with a longer value fails.
pub(super) const MAX_VALUE: usize = 100_000;

#[derive(Default)]
pub(super) struct Disk {
    pub(super) entries: Entries,
    pub(super) failing_until: u64,
    pub(super) is_ambiguous: bool,
    pub(super) stalled_until: u64,
    /// The writes to skip, where to crash, and the downtime.
    pub(super) crash: Option<(u64, Boundary, u64)>,
}

impl Process {
    pub(super) fn begin_write(&self, env: &mut Env, changes: Vec<Change>) {
        let stall = env.machines[self.host]
            .disk
            .stalled_until
            .saturating_sub(env.at);
        let time = env.rng.range(0..=env.scenario.cluster.max_write_time);
        env.wake(stall + time, self.host, Input::Written(changes));
    }

    pub(super) fn complete_write(&mut self, env: &mut Env, changes: &[Change]) {
        let is_hub = HUBS.contains(&self.host);
        if is_hub && env.active_hub != self.host {
            env.record(self.host, Fact::Fenced);
            return self.fence();
        }
        env.aim_at_archive(self.host, changes);
        let (at, disk) = (env.at, &mut env.machine(self.host).disk);
        let crash = disk
            .crash
            .take_if(|(skip, ..)| std::mem::replace(skip, skip.saturating_sub(1)) == 0);
        self.exit = crash.map(|(_, boundary, downtime)| (downtime, Some(boundary)));
        let mut values = changes.iter().flat_map(|(_, value)| value);
        let fits = values.all(|value| value.len() <= MAX_VALUE);
        let (boundary, is_ok) = (
            crash.map(|(_, boundary, _)| boundary),
            disk.failing_until <= at && fits,
        );
        if (is_ok || disk.is_ambiguous) && boundary != Some(Boundary::BeforeCommit) {
            env.commit(app_of(self.host), changes);
        }
        if let Some(step) = Step::of_write(changes, is_ok, boundary) {
            env.record(self.host, Fact::Archive(step));
        }
        if matches!(boundary, None | Some(Boundary::AfterReport)) {
            if is_ok
                && !is_hub
                && let Some(next) = self.endpoint.next_write()
            {
                self.begin_write(env, next);
            }
            let report = if is_hub {
                Endpoint::handle_hub_written
            } else {
                Endpoint::handle_written
            };
            report(
                &mut self.endpoint,
                env.now(),
                is_ok.then_some(()).ok_or("disk full"),
            );
            env.record(
                self.host,
                Fact::Written {
                    is_ok,
                    is_healthy: self.endpoint.health().store_error.is_none(),
                },
            );
        }
    }
}

impl Env {
    /// Few writes change a segment, so a crash that is planned by time would rarely meet one.
    fn aim_at_archive(&mut self, host: Host, changes: &[Change]) {
        use Boundary::{AfterCommit, AfterReport, BeforeCommit};
        if self.scenario.faults == Faults::Severe
            && self
                .scenario
                .actions
                .last()
                .is_some_and(|(at, ..)| self.at < *at)
            && Step::of_write(changes, true, None).is_some()
            && self.rng.one_in(4)
        {
            let crash = (
                0,
                self.rng.pick(&[BeforeCommit, AfterCommit, AfterReport]),
                100,
            );
            self.machine(host).disk.crash.get_or_insert(crash);
        }
    }

    fn commit(&mut self, host: Host, changes: &[Change]) {
        if self.scenario.faults == Faults::Rewind {
            self.backups.push(self.machines[host].disk.entries.clone());
        }
        let entries = &mut self.machine(host).disk.entries;
        for (key, value) in changes {
            match value {
                Some(value) => entries.insert(key.clone(), value.as_cbor().to_vec()),
                None => entries.remove(key),
            };
        }
        if host == HUBS[0] {
            return self.record_hub_commit(changes);
        }
        let jobs: BTreeSet<_> = changes
            .iter()
            .filter(|(key, _)| key != UPTIME)
            .map(|(key, _)| stored::parse_key(key))
            .collect();
        for (name, key) in jobs.into_iter().filter(|(_, key)| *key != DAMAGED) {
            let record = stored::read(&self.machines[host].disk.entries, name, key);
            self.record(host, Fact::Stored(known_key(key), record));
        }
    }

    /// Copies a record, with its argument or result truncated or missing. Returns `false` if there is none to copy.
    pub(super) fn damage(&mut self, host: Host) -> bool {
        let is_missing = self.rng.one_in(2);
        let entries = &mut self.machine(host).disk.entries;
        let is_job = |key: &&Vec<u8>| !key.starts_with(stored::EVICTED);
        let Some(first) = entries.keys().find(is_job).cloned() else {
            return false;
        };
        if entries
            .keys()
            .any(|key| key != UPTIME && stored::parse_key(key).1 == DAMAGED)
        {
            return false;
        }
        for (key, mut value) in entries
            .clone()
            .into_iter()
            .filter(|(key, _)| key[1..] == first[1..])
        {
            match key[0] {
                ARGUMENT | RESULT if is_missing => continue,
                ARGUMENT | RESULT => value.truncate(value.len() - 1),
                _ => {}
            }
            entries.insert(
                stored::entry_key(key[0], stored::parse_key(&key).0, DAMAGED),
                value,
            );
        }
        true
    }
}

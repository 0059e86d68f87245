//! What a store must hold, and when (invariants 1, 8, 9, 10 and 12).

use super::{Oracle, require};
use crate::history::{End, Entry, Fact, Reply};
use crate::scenario::{Action, DAMAGED, Faults, KEYS, Key, Quirk};
use crate::stored::Record;

impl Oracle<'_> {
    pub(super) fn check_durability(&self, entry: &Entry) {
        match &entry.fact {
            Fact::Stored(key, record) => self.check_commit(entry, key, record),
            Fact::Booted(listed) => self.check_restored(entry, listed),
            Fact::Written { is_ok, is_healthy } => require(
                is_ok == is_healthy,
                "15.7.9 health does not show the store's state",
                entry,
            ),
            Fact::Accepted { call } => self.check_accepted(entry, *call),
            Fact::Started { run, step, .. } | Fact::Checkpointed { run, step } => {
                let run = self.run(*run);
                if let Some(key) = run.key.filter(|_| self.has_store(entry.host)) {
                    let is_stored = matches!(self.record(key, entry), Record::Unfinished { request, step: stored, .. } if request == run.request && stored == step);
                    require(
                        is_stored,
                        "15.7.9 a start or checkpoint differs from the store",
                        entry,
                    );
                }
            }
            Fact::Finished {
                reply: Reply::Ok(run) | Reply::Failed(run),
                ..
            } => {
                let run = self.run(*run);
                if run.key.is_some() && self.has_store(run.start.host) {
                    require(
                        self.is_committed(run, entry),
                        "15.7.9 an outcome is reported before its commit",
                        entry,
                    );
                }
            }
            _ => {}
        }
    }

    fn check_accepted(&self, entry: &Entry, call: usize) {
        let (_, worker) = self.last_sent(call, entry).unwrap();
        if self.has_store(worker) && !self.before(entry).any(|earlier| earlier.fact == entry.fact) {
            let mut commits = self.commits(worker, self.work(call).key.unwrap(), entry);
            require(
                commits.any(|(_, record)| *record != Record::Absent),
                "15.7.1 a job is accepted before its commit",
                entry,
            );
        }
    }

    fn check_commit(&self, entry: &Entry, key: Key, record: &Record) {
        let previous = self.record(key, entry);
        let evicts = self.scenario.cluster.evicts();
        require(
            *record != Record::Evicted
                || (evicts && matches!(previous, Record::Succeeded(_) | Record::Evicted))
                || self
                    .commits(entry.host, key, entry)
                    .any(|(_, it)| *it == Record::Evicted),
            "15.3.14 a key is evicted without cause",
            entry,
        );
        let leaves_no_key = evicts && matches!(previous, Record::Failed(_) | Record::Aborted);
        if previous.is_outcome() && *record == Record::Absent && !leaves_no_key {
            // An evicted key lasts as long as its success would have.
            let mut outcomes = self.commits(entry.host, key, entry).map(|(_, it)| it);
            let outcome = match previous {
                Record::Evicted => outcomes
                    .find(|it| matches!(it, Record::Succeeded(_)))
                    .unwrap(),
                _ => previous,
            };
            let (first, _) = self
                .commits(entry.host, key, entry)
                .filter(|(_, found)| *found == outcome)
                .last()
                .unwrap();
            // A write that took effect but was reported as failed is undone.
            let is_known = self
                .commits(entry.host, key, entry)
                .take_while(|(_, found)| *found == previous)
                .any(|(commit, _)| self.is_acknowledged(commit) || !commit.same_process(entry));
            require(
                !is_known || !self.is_within_retention(first, entry),
                "15.7.8 an outcome is deleted early",
                entry,
            );
        }
        let Record::Unfinished { request, .. } = previous else {
            return;
        };
        let is_same = |record: &Record| matches!(record, Record::Unfinished { request: found, .. } if found == request);
        let commits: Vec<_> = self
            .commits(entry.host, key, entry)
            .take_while(|(_, record)| is_same(record))
            .collect();
        let is_restored = !commits.last().unwrap().0.same_process(entry);
        let is_accepted = is_restored
            || commits
                .iter()
                .any(|(commit, _)| self.is_acknowledged(commit));
        let is_kept = match record {
            Record::Absent | Record::Unfinished { .. } => is_same(record),
            Record::Evicted => false,
            Record::Aborted => self
                .before(entry)
                .any(|earlier| matches!(&earlier.fact, Fact::Aborted(found) if found == request)),
            Record::Succeeded(run) | Record::Failed(run) => match self.run(*run) {
                run if run.request != request || run.end == Some(End::Stopped) => false,
                run => !is_restored || run.end != Some(End::Undecodable),
            },
        };
        require(
            is_kept || !is_accepted || self.was_superseded(key, entry),
            "15.7.1 an accepted job is lost",
            entry,
        );
    }

    /// Returns whether the worker learned that a write had succeeded.
    pub(super) fn is_acknowledged(&self, commit: &Entry) -> bool {
        let next = self.history[commit.seq..]
            .iter()
            .find(|entry| !matches!(entry.fact, Fact::Stored(..)));
        next.is_some_and(|entry| matches!(entry.fact, Fact::Written { is_ok: true, .. }))
    }

    /// Returns whether one job caused every crash. A new job is no suspect, and may crash beside an isolated one (15.4.5).
    fn has_one_culprit(&self) -> bool {
        let mut culprits = self
            .runs
            .iter()
            .filter(|run| self.work(run.call).quirk == Some(Quirk::Poison))
            .map(|run| run.request);
        let first = culprits.next();
        self.scenario.faults == Faults::Poison && culprits.all(|request| Some(request) == first)
    }

    fn check_restored(&self, entry: &Entry, listed: &[(Key, Option<String>)]) {
        let find = |key| {
            listed
                .iter()
                .find(|(found, _)| *found == key)
                .map(|(_, reason)| reason.as_deref())
        };
        for key in KEYS {
            let is_unfinished = matches!(
                self.record(key, entry),
                Record::Unfinished {
                    is_aborted: false,
                    ..
                }
            );
            require(
                find(key).is_some() == is_unfinished,
                "15.7.1 the restored jobs differ from the store",
                entry,
            );
            if find(key)
                .flatten()
                .is_some_and(|reason| !reason.starts_with("no handler"))
            {
                let is_poison = self
                    .scenario
                    .works
                    .iter()
                    .any(|work| work.key == Some(key) && work.quirk == Some(Quirk::Poison));
                require(
                    entry.boot > 5 && (is_poison || !self.has_one_culprit()),
                    "15.7.12 an innocent job is quarantined",
                    entry,
                );
            }
        }
        if self.before(entry).any(|earlier| {
            earlier.fact == Fact::Did(Action::Damage)
                && (earlier.host, earlier.boot + 1) == (entry.host, entry.boot)
        }) {
            require(
                find(DAMAGED).flatten().is_some(),
                "15.7.10 a damaged record is not quarantined",
                entry,
            );
        }
    }
}

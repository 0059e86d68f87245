//! A hub that archives its finished jobs at once, and often finds their hashes equal (specification, 16.1.7).

use std::collections::BTreeMap;

use nacp_jobs::Change;
use nacp_proto::Payload;

use super::{Stored, job_of};
use crate::history::{Entry, Fact};
use crate::oracle::require;
use crate::scenario::{Boundary, Scenario};
use crate::stored::Entries;

fn scenario(seed: u64) -> Scenario {
    let mut scenario = super::scenario(seed);
    let segment_jobs = [1, 1, 1, 2, 3][seed as usize % 5];
    let hash_mask = if seed % 4 < 2 { 0 } else { u64::MAX };
    scenario.cluster.hub.as_mut().unwrap().archive = Some((segment_jobs, hash_mask));
    scenario
}

/// Returns the jobs that have a stub in the store.
pub(crate) fn members(entries: &Entries) -> Vec<u64> {
    let bytes = |value: &Vec<u8>| {
        Payload::from_received(value.clone())
            .unwrap()
            .as_byte_string()
            .unwrap()
    };
    let mut jobs = Vec::new();
    for (key, bits) in entries.range(b"HNM".to_vec()..b"HNN".to_vec()) {
        let (bits, stubs) = (bytes(bits), bytes(&entries[&[b"HNS", &key[3..]].concat()]));
        let indexes = (0..1024).filter(|index| bits[index / 8] & 1 << (index % 8) != 0);
        jobs.extend(
            indexes.map(|it| u64::from_le_bytes(*stubs[2 + 62 * it..].first_chunk().unwrap())),
        );
    }
    jobs
}

/// Checks a store after a commit. Only a write that does nothing but delete may leave a stub behind.
pub(crate) fn check_commit(entries: &Entries, changes: &[Change]) {
    let only_deletes = changes.iter().all(|(_, value)| value.is_none());
    for job in members(entries) {
        let is_changed = changes.iter().any(|(key, _)| job_of(key) == Some(job));
        let is_valid = Stored::read(entries, job)
            .map_or(only_deletes || !is_changed, |it| it.stage.is_finished());
        assert!(is_valid, "16.1.7 a stub outlives its outcome: job {job}");
    }
}

pub(super) fn check(history: &[Entry]) {
    let mut keys = BTreeMap::new();
    for entry in history {
        match &entry.fact {
            Fact::HubStored(id, None) => drop(keys.remove(id)),
            Fact::HubStored(id, Some(job)) => {
                let key = (&job.name, &job.key);
                let is_unique = keys.iter().all(|(other, its)| other == id || *its != key);
                require(is_unique, "16.1.7 two jobs have one key", entry);
                keys.insert(*id, key);
            }
            _ => {}
        }
    }
}

/// What a hub does with its archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// With whether the write succeeds, and where the hub crashes.
    Seal(bool, Option<Boundary>),
    Remove(bool, Option<Boundary>),
    Fetch {
        is_ok: bool,
    },
    Load {
        is_damaged: bool,
    },
}

impl Step {
    pub(crate) fn of_write(
        changes: &[Change],
        is_ok: bool,
        crash: Option<Boundary>,
    ) -> Option<Self> {
        let (key, value) = changes.iter().rfind(|(key, _)| key.starts_with(b"HN"))?;
        Some(match key.starts_with(b"HNS") && value.is_some() {
            true => Self::Seal(is_ok, crash),
            false => Self::Remove(is_ok, crash),
        })
    }
}

#[test]
fn every_seed_keeps_the_invariants_of_a_hub_with_an_archive() {
    use Boundary::{AfterCommit, BeforeCommit};
    use Step::{Fetch, Load, Remove, Seal};
    macro_rules! steps {
        ($($step:pat,)+) => { &[$((stringify!($step), |fact| matches!(fact, Fact::Archive($step)))),+] };
    }
    crate::run_seeds(
        scenario,
        // Three crashes in a row make a report seem poisoned.
        &[13787],
        steps![
            Seal(false, _),
            Seal(true, Some(BeforeCommit)),
            Seal(true, Some(AfterCommit)),
            Remove(false, _),
            Remove(true, Some(BeforeCommit)),
            Remove(true, Some(AfterCommit)),
            Fetch { is_ok: true },
            Fetch { is_ok: false },
            Load { is_damaged: true },
            Load { is_damaged: false },
        ],
    );
}

#[test]
fn an_outage_of_reads_alone_costs_no_timeout() {
    assert_eq!(crate::simulate(scenario(1652)).1, None);
}

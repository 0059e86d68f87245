//! Runs that a failover has left behind, to be stopped when their workers return (specification, 15.5.6).

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::{Login, Settlement};
use nacp_proto::AppId;

use crate::ids::JobKey;
use crate::io::{Io, Outstanding, Purpose, Timer};
use crate::wire::{self, Supersede};

/// The most runs remembered. The oldest belong to workers that are least likely to return.
const CAPACITY: usize = 65_536;

const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Superseded {
    runs: HashMap<AppId, BTreeMap<JobKey, Run>>,
    by_age: BTreeMap<u64, (AppId, JobKey)>,
}

#[derive(Debug)]
struct Run {
    age: u64,
    /// For another user, the key would name another job.
    login: Login,
    request: Option<Outstanding>,
}

impl Superseded {
    pub(super) fn insert(
        &mut self,
        io: &mut Io,
        worker: &AppId,
        key: JobKey,
        login: Login,
        is_reachable: bool,
    ) {
        self.remove(io, worker, &key);
        let (age, request) = (
            io.next_id(),
            is_reachable
                .then(|| send(io, worker, &key, login))
                .flatten(),
        );
        self.by_age.insert(age, (worker.clone(), key.clone()));
        self.runs.entry(worker.clone()).or_default().insert(
            key,
            Run {
                age,
                login,
                request,
            },
        );
        if self.by_age.len() > CAPACITY
            && let Some((_, (worker, key))) = self.by_age.pop_first()
        {
            self.remove(io, &worker, &key);
        }
    }

    pub(super) fn contains(&self, worker: &AppId, key: &JobKey) -> bool {
        self.runs
            .get(worker)
            .is_some_and(|runs| runs.contains_key(key))
    }

    pub(super) fn remove(&mut self, io: &mut Io, worker: &AppId, key: &JobKey) {
        let Some(runs) = self.runs.get_mut(worker) else {
            return;
        };
        if let Some(Run { age, request, .. }) = runs.remove(key) {
            self.by_age.remove(&age);
            request.inspect(|request| io.abandon(worker, request));
        }
        if runs.is_empty() {
            self.runs.remove(worker);
        }
    }

    pub(super) fn handle_reachable(&mut self, io: &mut Io, worker: &AppId) {
        let Some(runs) = self.runs.get_mut(worker) else {
            return;
        };
        for (key, Run { login, request, .. }) in runs.iter_mut() {
            if request.is_none() {
                *request = send(io, worker, key, *login);
            }
        }
    }

    pub(super) fn handle_settled(
        &mut self,
        io: &mut Io,
        worker: &AppId,
        key: &JobKey,
        settlement: &Settlement,
    ) {
        if settlement.undelivered().is_none() {
            return self.remove(io, worker, key);
        }
        if let Some(Run { request, .. }) =
            self.runs.get_mut(worker).and_then(|runs| runs.get_mut(key))
        {
            *request = None;
            io.wake_after(RETRY, Timer::Supersede(worker.clone()));
        }
    }
}

fn send(io: &mut Io, worker: &AppId, key: &JobKey, login: Login) -> Option<Outstanding> {
    io.node.users().check_login(login, worker).ok()?;
    let payload = wire::encode(&Supersede {
        name: key.name.clone(),
        key: key.key.clone(),
    });
    let sent = io.call(
        Purpose::Supersede(worker.clone(), Box::new(key.clone())),
        worker,
        wire::SUPERSEDE,
        payload,
    );
    sent.inspect_err(|_| io.wake_after(RETRY, Timer::Supersede(worker.clone())))
        .ok()
}

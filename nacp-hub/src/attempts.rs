//! The current attempt of each job, and the workers that run them.

mod attempt;
mod lingering;
mod reservations;
mod starts;
mod workers;

use std::collections::BTreeMap;

use nacp_jobs::ids::{IdSet, JobId};
use nacp_proto::{AppId, Text};

use crate::job::blame::Company;
use crate::job::record::Record;
use crate::storage::format::job_of_attempt;
pub(crate) use attempt::{Attempt, Channel, Draft, Inputs, PendingPart};
use lingering::Lingering;
pub(crate) use reservations::PER_WORKER;
use reservations::Reservations;
pub(crate) use starts::Mark;
use starts::Starts;
pub(crate) use workers::Kind;
use workers::{Worker, Workers};

#[derive(Debug, Default)]
pub(crate) struct Attempts {
    /// Each is also listed by its worker.
    current: BTreeMap<JobId, Box<Attempt>>,
    /// Those that an earlier run of the hub has reserved, and may not have sent.
    pub(crate) unconfirmed: IdSet<JobId>,
    pub(crate) starts: Starts,
    pub(crate) reservations: Reservations,
    pub(crate) workers: Workers,
    pub(crate) lingering: Lingering,
}

impl Attempts {
    pub(crate) fn get(&self, id: JobId) -> Option<&Attempt> {
        Some(self.current.get(&id)?)
    }

    pub(crate) fn get_mut(&mut self, id: JobId) -> Option<&mut Attempt> {
        Some(self.current.get_mut(&id)?)
    }

    /// Returns a job's attempt, unless a later one has replaced it.
    pub(crate) fn numbered(&mut self, id: JobId, number: u32) -> Option<&mut Attempt> {
        self.get_mut(id).filter(|attempt| attempt.number == number)
    }

    /// Returns a job's attempt, and its worker to [change](Workers::change).
    pub(crate) fn with_worker(&mut self, id: JobId) -> Option<(&Attempt, &mut Worker)> {
        let attempt = self.current.get(&id)?;
        Some((attempt, self.workers.change_or_insert(&attempt.worker)))
    }

    /// Returns the job whose current attempt has this key and worker. Any other attempt is fenced.
    pub(crate) fn find(&self, worker: &AppId, key: &str) -> Option<JobId> {
        let id = job_of_attempt(key)?;
        let attempt = self.get(id)?;
        (attempt.key == key && attempt.worker == *worker).then_some(id)
    }

    pub(crate) fn jobs(&self) -> Vec<JobId> {
        self.current.keys().copied().collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (JobId, &Attempt)> {
        self.current.iter().map(|(id, attempt)| (*id, &**attempt))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (JobId, &mut Attempt)> {
        self.current
            .iter_mut()
            .map(|(id, attempt)| (*id, &mut **attempt))
    }

    /// Returns the attempt keys of some of a worker's jobs.
    pub(crate) fn keys_at(&self, app: &AppId, is_wanted: impl Fn(JobId) -> bool) -> Vec<Text> {
        let jobs = self
            .workers
            .get(app)
            .into_iter()
            .flat_map(|it| it.attempts.iter());
        jobs.filter(|id| is_wanted(*id))
            .filter_map(|id| Some(self.get(id)?.key.clone()))
            .collect()
    }

    pub(crate) fn insert(&mut self, id: JobId, attempt: Attempt) {
        let worker = self.workers.change_or_insert(&attempt.worker);
        worker.attempts.insert(id);
        self.current.insert(id, Box::new(attempt));
    }

    pub(crate) fn remove(&mut self, id: JobId) -> Option<Attempt> {
        let attempt = *self.current.remove(&id)?;
        let worker = self.workers.change_or_insert(&attempt.worker);
        worker.attempts.remove(&id);
        worker.ready.remove(&id);
        self.unconfirmed.remove(&id);
        Some(attempt)
    }

    /// Lets a stored attempt be re-attached once its worker has listed its attempts.
    pub(crate) fn await_worker(&mut self, id: JobId, record: &Record) {
        if let Some((_, worker)) = self.with_worker(id).filter(|(_, it)| !it.is_reachable) {
            (worker.via_gateway, worker.was_unreachable) = (record.via_gateway, true);
        }
        if record.is_unconfirmed() {
            self.unconfirmed.insert(id);
        }
        self.schedule(id);
    }

    /// Notes that an attempt has a request or a signal to send.
    pub(crate) fn schedule(&mut self, id: JobId) {
        if let Some((_, worker)) = self.with_worker(id) {
            worker.ready.insert(id);
        }
    }

    /// Decides which attempt, if any, is alone to blame if this worker turns out to be lost. Attempts are lost one by one, so
    /// the decision stands until the worker confirms that it has them.
    pub(crate) fn weigh_suspects(&mut self, app: &AppId, is_sent: impl Fn(JobId) -> bool) {
        let ids = self.workers.attempts_of(app).into_iter();
        let ids: IdSet<_> = ids.filter(|id| is_sent(*id)).collect();
        let attempts = ids.iter().filter_map(|id| self.current.get(&id));
        let suspects = attempts.filter(|attempt| attempt.is_suspect).count();
        for id in ids.iter() {
            let Some(attempt) = self.current.get_mut(&id) else {
                continue;
            };
            attempt.company.get_or_insert(match ids.len() {
                // An attempt that this hub has never seen may have been lost with a write of the store.
                1 if attempt.is_suspect || attempt.is_witnessed => Company::Nothing,
                _ if attempt.is_suspect && suspects == 1 => Company::Bystanders,
                _ => Company::Suspects,
            });
        }
    }
}

//! Deletes the outcome of a key, so that it can run again (specification, 15.3.15).

use nacp_link::Answer;
use nacp_proto::{AppId, Payload};

use crate::failure::Failure;
use crate::ids::JobId;
use crate::io::Io;
use crate::owner::argument;
use crate::owner::controls::Operator;
use crate::wire::history::JobQuery;
use crate::wire::{Action, Select, Selected, encode};
use crate::worker::Worker;

/// The one kind of selection that a worker serves.
pub(crate) struct Deletion {
    query: JobQuery,
    is_dry_run: bool,
}

impl Deletion {
    /// Returns `None` if this argument of `NApp.select` is only for a hub.
    pub(crate) fn parse(payload: &Payload) -> Option<Self> {
        let select: Select = payload.decode().ok()?;
        let query = argument::query(&select.query, false).ok()?;
        let is_by_key = query.key.is_some()
            && query.batch.is_none()
            && query.id.is_none()
            && query.max_age_ms.is_none();
        (select.action == Action::Delete && select.counted.is_none() && is_by_key).then_some(Self {
            query,
            is_dry_run: select.is_dry_run,
        })
    }

    pub(crate) fn name(&self) -> Option<&str> {
        self.query.name.as_deref()
    }
}

impl Worker {
    pub(crate) fn delete(
        &mut self,
        io: &mut Io,
        app: &AppId,
        deletion: &Deletion,
        operator: Operator,
    ) {
        let found = self.outcomes.deletable(io, app, &deletion.query);
        let count = found.0.len() + found.1.len();
        let applied = Answer::ok(encode(&Selected {
            applied: count as u64,
            of_other_users: self.outcomes.count_of_others(io, app, &found) as u64,
            ..Selected::default()
        }));
        if deletion.is_dry_run || count == 0 {
            return operator.respond(io, applied);
        }
        let (job, key) = (deletion.name(), deletion.query.key.as_deref());
        tracing::info!(job, key, jobs = count, by = %app, "deleting a key");
        self.outcomes.delete(io, found, &self.jobs, &mut self.store);
        if !self.store.is_open() {
            return operator.respond(io, applied);
        }
        let id = JobId(io.next_id());
        self.deletions.insert(id, (operator, applied));
        self.store.await_deletion(id);
    }

    /// Responds to a deletion once its write has ended.
    pub(super) fn complete_deletion(&mut self, io: &mut Io, id: JobId, written: Result<(), &str>) {
        if let Some((operator, applied)) = self.deletions.remove(&id) {
            let answer = match written {
                Ok(()) => applied,
                Err(error) => {
                    let error = format!("the deletion has not been stored yet: {error}");
                    Failure::of_store(error).failed()
                }
            };
            operator.respond(io, answer);
        }
    }
}

//! Reads and aborts a keyed job without joining it (specification, 21.3).

use nacp_link::{Answer, JobAction};
use nacp_proto::{AppId, Signal};

use crate::failure::{self, Failure};
use crate::http::Reply;
use crate::ids::{HandlerId, JobKey};
use crate::io::Io;
use crate::stream::Streaming;
use crate::worker::Worker;
use crate::worker::state::State;

impl Worker {
    pub(crate) fn handler_id(&self, name: &str) -> Option<HandlerId> {
        self.slots.id_of(name)
    }

    /// Returns the streams of a job's handler, or `None` if there is none.
    pub(crate) fn streaming_of(&self, name: &str) -> Option<Option<Streaming>> {
        self.slots.streaming_of(name).ok()
    }

    /// Returns whether a submission of this key would create a job.
    pub(crate) fn would_start(&self, io: &Io, app: &AppId, key: &JobKey) -> bool {
        let is_known = self.jobs.find(key).is_some() || self.outcomes.answer(key).is_some();
        !is_known && self.may(io, app, JobAction::Start, key)
    }

    /// Returns a job's state, its result or its failure. Fails if `app` finds no such job.
    pub(crate) fn look_up(
        &self,
        io: &Io,
        app: &AppId,
        key: &JobKey,
    ) -> Result<Result<Reply, Answer>, Answer> {
        if !self.may(io, app, JobAction::Watch, key) {
            return Err(failure::forbidden());
        }
        let job = self.jobs.find(key).and_then(|id| self.jobs.get(id));
        // A crash would still lose a job that is not accepted.
        if let Some(job) = job.filter(|job| job.is_accepted) {
            return Ok(match job.quarantine_reason() {
                Some(why) if job.state == State::Quarantined => {
                    Err(Failure::new(why).of_kind(Failure::QUARANTINED).failed())
                }
                _ => Ok(Reply::Unfinished {
                    state: job.status(false).state(),
                    progress: job.progress().cloned(),
                }),
            });
        }
        let answer = self.outcomes.answer(key).ok_or_else(|| key.not_found())?;
        Ok(match answer.result() {
            Some(_) => Ok(Reply::Result(answer.into_payload())),
            None => Err(failure::for_user(
                &io.node,
                io.node.users().user_of(app),
                answer,
            )),
        })
    }

    /// Aborts an unfinished job, as a caller that has joined it could. Returns whether that has yet to be committed, or `None` if
    /// there is no such job.
    pub(crate) fn abort_by_key(
        &mut self,
        io: &mut Io,
        app: &AppId,
        key: &JobKey,
    ) -> Option<Result<bool, Answer>> {
        let id = self.jobs.find(key)?;
        let may_control = self.jobs.get(id)?.allows(io, app, JobAction::Control, true);
        if !may_control || !self.may(io, app, JobAction::Watch, key) {
            return Some(Err(failure::forbidden()));
        }
        self.signal(io, id, app, Signal::Abort);
        Some(Ok(self.store.is_open()))
    }
}

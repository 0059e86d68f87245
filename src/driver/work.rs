//! Jobs that are stored, or wait for their turn (specification, section 15).

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use nacp_link::{Answer, RunningId, Tell};
use nacp_proto::{Payload, RequestKind};
use tokio::time::timeout;

use super::sequencer::{MAX_START_DELAY, Ticket};
use super::serve::{HandlerAnswer, Served};
use super::turns::Turns;
use super::{Core, Journal};
use crate::job::Standing;
use crate::run::{Caller, Run, Shared};
use crate::{CheckpointError, HandlerError, Interrupted};

/// So often a job is started without a new checkpoint when its process ends of itself: perhaps it is what ends it.
pub(super) const MAX_STARTS: u32 = 5;

/// Those who waited for a job when its process ended ask for it again by themselves, within this time after the first.
const RETURN: Duration = Duration::from_secs(10);

/// How long the caller of a job hears nothing new of its place among those that wait, for each that is before it.
const A_PLACE: Duration = Duration::from_millis(10);

/// How long at most.
const LONGEST_SILENCE: Duration = Duration::from_secs(10);

impl Core {
    /// Where a run is stored, if it is: the journal, and what belongs to its key.
    fn journal_of<'a>(&'a self, run: &'a Run) -> Option<(&'a Journal, &'a Shared)> {
        Some((self.parts.journal.as_deref()?, run.shared()?))
    }

    pub(super) fn is_stored(&self, run: &Run) -> bool {
        self.journal_of(run).is_some()
    }

    /// Whether a run is to be stored, or to wait for its turn.
    pub(super) fn is_long(&self, served: &Served, run: &Run) -> bool {
        served.turns.is_some() || self.is_stored(run)
    }

    /// Runs a handler in a task of its own.
    pub(super) fn spawn_run(&self, run: &Run, task: impl Future<Output = ()> + Send + 'static) {
        if run.kind == RequestKind::Event {
            self.brief_jobs.spawn_on(task, &self.runtime);
        } else {
            self.runtime.spawn(task);
        }
    }

    /// Runs a job in a task of its own, which the end of the node waits for.
    pub(super) fn spawn_job(
        self: &Arc<Self>,
        served: Arc<Served>,
        argument: Payload,
        run: Arc<Run>,
        ticket: Ticket,
    ) {
        served.enter(&run);
        let core = Arc::clone(self);
        let working = async move {
            // One that has its turn is stored as started: that saves a write.
            let is_started = run.has_turn() || served.turns.is_none();
            let mut storing = pin!(core.store_begin(&run, &argument, is_started));
            // A job that can start keeps its position during the write, unless the storage is slow.
            let stored = if is_started {
                timeout(MAX_START_DELAY, &mut storing).await.ok()
            } else {
                None
            };
            let starting = pin!(async {
                // However slow the storage is, stored jobs keep their order among themselves.
                let ticket = core
                    .sequencer
                    .ticket(("job", &run.from, core.is_stored(&run)));
                let stored = match stored {
                    Some(stored) => stored,
                    None => storing.await,
                };
                stored?;
                let starts = (!is_started).then_some(0);
                ticket
                    .start(pin!(core.work(&served, argument.clone(), &run, starts)))
                    .await;
                Ok::<_, CheckpointError>(())
            });
            if let Err(error) = ticket.start(starting).await {
                let error = HandlerError::failed(error.to_string());
                core.respond(&run, Err(error), None);
            }
            core.end_turn(&served, &run);
        };
        self.jobs.spawn_on(working, &self.runtime);
    }

    /// Does a job when it has its turn. `starts` is how often it was started before, if this start is not stored yet.
    pub(super) async fn work(
        self: &Arc<Self>,
        served: &Arc<Served>,
        argument: Payload,
        run: &Arc<Run>,
        starts: Option<u32>,
    ) {
        let answer = match self.wait_to_begin(served, run, starts).await {
            Ok(()) => self.handle(served, argument, run).await,
            Err(error) => Err(error),
        };
        self.end_job(run, answer).await;
    }

    async fn wait_to_begin(
        self: &Arc<Self>,
        served: &Arc<Served>,
        run: &Arc<Run>,
        starts: Option<u32>,
    ) -> Result<(), HandlerError> {
        self.stands(run, Standing::accepted());
        if let Some(turns) = served.turns.as_ref().filter(|_| !run.has_turn()) {
            if let Some(place) = turns.place(run) {
                self.stands(run, Standing::waiting(place));
            }
            run.wait_turn().await?;
            self.stands(run, Standing::accepted());
        }
        self.pause_point(run).await?;
        if let Some((before, (journal, shared))) = starts.zip(self.journal_of(run)) {
            // Should that fail, the start does not count.
            let _ = journal.count_start(&shared.key, run, before + 1).await;
        }
        Ok(())
    }

    /// Leaves a job alone that may be what ends the process. Whoever waits for it hears that; it goes on, from its last
    /// checkpoint, when it is asked for again or resumed.
    pub(super) async fn set_aside(self: &Arc<Self>, run: &Arc<Run>) {
        tracing::warn!(job = %run.name, "started {MAX_STARTS} times without a new checkpoint: it is set aside");
        run.set_aside(true);
        self.stands(run, Standing::paused());
        let told = format!("set aside after {MAX_STARTS} starts without a new checkpoint");
        let asked_again = async {
            run.wait_asked().await?;
            let hearing = async {
                while run.wait_asked().await.is_ok() {
                    self.turn(|state, now| {
                        for caller in run.callers() {
                            state.turn_away(now, (&caller.running, run), Answer::failed(&told));
                        }
                    });
                }
            };
            let _ = timeout(RETURN, hearing).await;
            run.wait_asked().await
        };
        tokio::select! {
            () = run.wait_wanted() => {}
            _ = asked_again => run.set_aside(false),
        }
    }

    pub(super) fn end_turn(self: &Arc<Self>, served: &Served, run: &Arc<Run>) {
        if let Some(turns) = &served.turns {
            turns.leave(run);
            self.tell_places(turns);
        }
    }

    /// Answers a job with a key before its handler is through, also if this future is dropped. `false` if it has been answered
    /// before.
    pub(crate) async fn answer_job(self: &Arc<Self>, run: &Arc<Run>, result: Payload) -> bool {
        let Some(answer) = self.first_answer(run, Ok(result)) else {
            return false;
        };
        let (core, run) = (Arc::clone(self), Arc::clone(run));
        let ending = async move { core.store_answer(&run, answer).await };
        let _ = self.jobs.spawn_on(ending, &self.runtime).await;
        true
    }

    /// The handler of a job is through.
    async fn end_job(self: &Arc<Self>, run: &Run, answer: HandlerAnswer) {
        if let Some(answer) = self.first_answer(run, answer) {
            self.store_answer(run, answer).await;
        }
    }

    /// Answers a job, once what must survive a restart is stored.
    async fn store_answer(self: &Arc<Self>, run: &Run, answer: Answer) {
        if let Some((journal, shared)) = self.journal_of(run) {
            let key = &shared.key;
            let ends = run
                .interrupted()
                .is_some_and(|why| why != Interrupted::Aborted);
            // The journal has told of its failures. The work is done all the same.
            let _ = match answer.result() {
                Some(result) => journal.end(key, result, self.parts.keep_results).await,
                // What the end of the node has interrupted goes on after the restart, and has not ended the process.
                None if ends => return drop(journal.count_start(key, run, 0).await),
                None => journal.forget(key).await,
            };
        }
        self.turn(|state, now| state.respond(now, run, answer, None));
    }

    async fn store_begin(
        &self,
        run: &Run,
        argument: &Payload,
        is_started: bool,
    ) -> Result<(), CheckpointError> {
        let Some((journal, shared)) = self.journal_of(run) else {
            return Ok(());
        };
        let starts = u32::from(is_started);
        let stored = journal.begin(&shared.key, run, starts, argument).await;
        stored.map_err(CheckpointError::Storage)
    }

    /// Keeps how far a job is, for the next start. One that has its answer is through.
    pub(crate) async fn checkpoint(
        &self,
        run: &Run,
        state: Payload,
    ) -> Result<(), CheckpointError> {
        let stored = self.journal_of(run).filter(|_| !run.is_answered());
        let Some((journal, shared)) = stored else {
            return Ok(());
        };
        let stored = journal.checkpoint(&shared.key, run, &state).await;
        stored.map_err(CheckpointError::Storage)
    }

    // ---- what its callers hear

    /// Everybody who waits for a turn of this job hears his place.
    fn tell_places(self: &Arc<Self>, turns: &Turns) {
        for (place, run) in (1..).zip(&turns.waiting()) {
            // Before it is accepted its caller hears nothing, since he may rely on it.
            if run.standing().is_some() {
                self.stands(run, Standing::waiting(place));
            }
        }
    }

    /// A handler is not through at once: whoever asked for a job with a key hears that it runs.
    pub(super) fn runs_on(self: &Arc<Self>, run: &Arc<Run>) {
        if run.shared().is_some() {
            self.stands(run, Standing::accepted());
        }
    }

    /// Waits while a job is paused, of which its callers hear.
    pub(crate) async fn pause_point(self: &Arc<Self>, run: &Arc<Run>) -> Result<(), Interrupted> {
        if run.is_paused() && run.interrupted().is_none() {
            self.stands(run, Standing::paused());
            run.wait_resumed().await?;
        }
        // Perhaps since a wait that was given up.
        if run.standing().is_some_and(|standing| standing.is_paused) {
            self.stands(run, Standing::accepted());
        }
        run.interrupted().map_or(Ok(()), Err)
    }

    /// Tells everybody who waits for a job how it stands now.
    fn stands(self: &Arc<Self>, run: &Arc<Run>, standing: Standing) {
        if run.stand(standing) {
            for caller in run.callers() {
                self.tell_standing(run, caller);
            }
        }
    }

    /// Somebody has joined a job, and hears how it stands.
    pub(super) fn has_joined(self: &Arc<Self>, running: &RunningId, run: &Arc<Run>) {
        let callers = run.callers().into_iter();
        for caller in callers.filter(|caller| caller.running == *running) {
            self.tell_standing(run, caller);
        }
    }

    /// Tells one caller how a job stands, if that may be told yet, and again until he has heard the latest: however often it
    /// changes, one message waits for him. The further behind a job is, the less often its caller hears of its place.
    fn tell_standing(self: &Arc<Self>, run: &Arc<Run>, caller: Caller) {
        if run.standing().is_none() || !run.begin_to_tell(&caller.running) {
            return;
        }
        let (core, run) = (Arc::clone(self), Arc::clone(run));
        self.spawn(async move {
            loop {
                let standing = run.standing().unwrap_or_default();
                let payload = standing.told(run.shared().is_some());
                // A caller who is gone, or foreign, hears nothing.
                let _ = core.tell_caller(&caller, Some(Tell::State), &payload).await;
                if let Some(place) = standing.place {
                    let its_turn = run.wait_standing(|standing| standing.place.is_none());
                    let _ = timeout(LONGEST_SILENCE.min(A_PLACE * place as u32), its_turn).await;
                }
                if run.end_to_tell(&caller.running, standing) {
                    return;
                }
            }
        });
    }
}

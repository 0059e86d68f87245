//! Follows a job until its response.

mod state;

use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use nacp::hub::{JobRecord, JobStage};
use nacp::jobs::{JobState, JobWatch};
use nacp::proto::AppId;
use nacp::transport::deadline::{sleep_until, timeout_at};
use nacp::{Job, Payload, SendError};
use tokio::task::unconstrained;
use tokio::time::Instant;

use self::state::{Hold, Lookup, OnInterrupt, OnStatus, Ownership, Record, State};
use super::inquiry::Inquiry;
use super::items::{Items, View};
use super::{Call, Called, Key, Mode};
use crate::client::dial::{Plan, Session, part, wait_until};
use crate::client::job_key;
use crate::client::jobs::scheduling::{Scheduling, starts_in};
use crate::client::jobs::{state_text, waiting};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::keys::Keys;
use crate::ui::output::Output;
use crate::ui::running_time;

/// How long a job has to confirm its abort after SIGTERM. The rest of the grace period is for unregistering.
pub(super) const ABORT_TIMEOUT: Duration = Duration::from_millis(250);

/// Runs a job and prints its items. Returns its result, or `None` after detaching.
pub(super) async fn run(
    call: &Call<'_>,
    peer: &AppId,
    session: &Session,
    plan: &Plan,
    called: &mut Called<'_>,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Option<Payload>, Stop> {
    called.items = Some(Items::default());
    let start = call.scheduling.start();
    let job = interrupt
        .guard("call", submit(call, peer, session, plan, called))
        .await?;
    if session.node.link(peer).is_some_and(|link| !link.is_native) {
        // Its jobs cannot be listed, so this id is the only way to control them.
        let id = job.id().to_text();
        output.notes().note(format_args!("request {id}"));
    }
    let is_key_given = matches!(call.key, Key::Given(_));
    let mut running = Running {
        session,
        plan,
        peer,
        name: call.name,
        key: called.key.clone(),
        view: View::new(call.mode, output),
        watch: job.watch(),
        job,
        state: initial_state(call, start),
        interrupt,
        abort_timeout: std::future::pending().boxed().shared(),
        silence_ends: None,
        inquiry: Inquiry::default(),
    };
    running.restart_timeout();
    let items = called.items.get_or_insert_default();
    let can_detach = if call.mode == Mode::Detach {
        running.is_accepted().await.map_err(Stop::from)
    } else if call.only_joins {
        running.join(items, output).await.map(|()| false)
    } else {
        running.items(items, output).await.map(|()| false)
    };
    drop(running.view);
    if call.key != Key::None && !call.only_joins {
        called.created = running.job.is_created();
    }
    // Dropping the stream before the disconnect would consume a part that a later reader should get.
    let (_stream, mut response) = running.job.split();
    let mut has_no_job = false;
    let answered = match can_detach {
        Ok(true) => Ok(Payload::empty()),
        Ok(false) => {
            let answer = async {
                let answer = response.response_raw().await;
                let is_accepted = unconstrained(response.accepted()).now_or_never() == Some(Ok(()));
                let error = answer.as_ref().err();
                has_no_job = error.is_some_and(|error| job_key::rules_out_job(error, is_accepted));
                answer
            };
            let answering = session.answer("call", plan.deadline(), answer);
            answering.await.map_err(Stop::from)
        }
        Err(stop) => Err(stop),
    };
    if call.mode != Mode::Detach {
        items.finish(response.missed_parts(), output.notes());
    }
    if has_no_job && !is_key_given {
        called.set_new_key(None);
    }
    if running.state.is_aborted() {
        return Err(aborted(answered));
    }
    if call.mode == Mode::Detach {
        answered?;
        part(&session.node, interrupt).await;
        return Ok(None);
    }
    answered.map(Some)
}

/// Sends the request, and records a key that the user has not chosen.
async fn submit(
    call: &Call<'_>,
    peer: &AppId,
    session: &Session,
    plan: &Plan,
    called: &mut Called<'_>,
) -> Result<Job, Failure> {
    let node = &session.node;
    let run = || {
        node.run_raw(peer, call.name, call.payload.clone())
            .headers(crate::value::headers())
    };
    let request = match &call.key {
        Key::Given(key) if call.only_joins => node.join(peer, call.name, *key),
        Key::Given(key) => run().key(*key),
        Key::Generated(key) => {
            called.set_new_key(Some(key.clone()));
            run().key(key.as_str()).max_away(job_key::max_away(node))
        }
        Key::None | Key::Derived => run(),
    };
    let late = |_| Failure::timed_out("call", "the request could not be sent in time");
    let sent = timeout_at(plan.deadline(), request.options(call.options()))
        .await
        .map_err(late)?;
    if matches!(call.key, Key::Generated(_) | Key::Derived) {
        called.set_new_key(sent.as_ref().ok().and_then(Job::key).map(Into::into));
    }
    sent.map_err(|error| Failure::usage(error.to_string()))
}

fn initial_state(call: &Call<'_>, start: Option<SystemTime>) -> State {
    let (ownership, lookup) = match call.key {
        Key::Given(_) => (Ownership::Shared, Lookup::UnlessCreated),
        Key::Generated(_) | Key::Derived | Key::None => (Ownership::Owned, Lookup::Unneeded),
    };
    if call.scheduling.has_dependency() {
        State::new(ownership, Lookup::Needed, start)
    } else {
        State::new(ownership, lookup, start)
    }
}

/// Reports an abort by Ctrl-C as an interruption, with the outcome of the job.
fn aborted(answered: Result<Payload, Stop>) -> Stop {
    let became = match answered {
        Ok(_) => "the job had already succeeded".to_owned(),
        Err(Stop::Failed(failure)) if failure.exit == Exit::Interrupted => {
            "the job may still be running".to_owned()
        }
        Err(Stop::Failed(failure)) => failure.message.clone(),
        Err(stop) => return stop,
    };
    let mut failure = Failure::interrupted("call");
    failure.message = format!("interrupted; {became}");
    failure.into()
}

/// Feeds the events of a submitted job to its [`State`], and performs what that returns.
struct Running<'a> {
    session: &'a Session,
    plan: &'a Plan,
    peer: &'a AppId,
    name: &'a str,
    /// Its own key. The request may have named it by its id instead.
    key: Option<String>,
    view: View,
    job: Job,
    watch: JobWatch,
    state: State,
    interrupt: &'a Interrupt,
    /// Ends the wait for an abort that SIGTERM has caused.
    abort_timeout: Shared<BoxFuture<'static, ()>>,
    silence_ends: Option<Instant>,
    inquiry: Inquiry,
}

impl Running<'_> {
    /// Prints the items of a job that may not exist.
    async fn join(&mut self, items: &mut Items, output: &mut Output) -> Result<(), Stop> {
        if self.is_accepted().await? {
            self.items(items, output).await?;
        }
        Ok(())
    }

    /// Prints items until the response arrives or the link is lost.
    async fn items(&mut self, items: &mut Items, output: &mut Output) -> Result<(), Stop> {
        let mut keys = output.is_human().then(Keys::listen).flatten();
        if keys.is_some() {
            output.notes().note("keys: p pause, r resume, a abort");
        }
        loop {
            tokio::select! {
                biased;
                () = self.interrupt.times(self.state.next_interrupt()) => self.interrupted(output).await?,
                () = self.abort_timeout.clone() => return Err(Failure::interrupted("call").into()),
                Some(status) = self.watch.next() => self.status_changed(status, output).await,
                item = self.job.next() => match item {
                    None => return Ok(()),
                    Some(item) => {
                        self.state.handle_item();
                        self.restart_timeout();
                        self.view.show(&item, items, output)?;
                    }
                },
                key = next(&mut keys) => self.pressed(key, output).await,
                () = self.session.lost() => return Err(self.lost().into()),
                () = wait_until(self.silence_ends) => return Err(self.too_quiet().into()),
                () = wait_until(self.inquiry.due()) => self.show_reason(output).await,
            }
        }
    }

    /// Waits until the app has accepted the job. If it has not, the response gives the reason.
    async fn is_accepted(&self) -> Result<bool, Failure> {
        let known = async { Ok(self.job.accepted().await.is_ok()) };
        tokio::select! {
            biased;
            () = self.interrupt.times(1) => Err(Failure::interrupted("call")),
            known = self.session.answer("call", self.plan.deadline(), known) => known,
        }
    }

    async fn status_changed(&mut self, status: JobState, output: &Output) {
        let job = if self.state.needs_record(status, self.job.is_created()) {
            self.record().await
        } else {
            None
        };
        if unconstrained(self.job.accepted()).now_or_never() == Some(Ok(())) {
            self.state.handle_acceptance();
        }
        self.view.reset_eta();
        self.inquiry
            .set_waiting(matches!(status, JobState::Waits { .. }));
        let record = job.as_ref().map(|job| Record {
            hold: hold(job),
            start: Scheduling::from(job).start(),
        });
        match self.state.handle_status(status, record) {
            OnStatus::Ignore => {}
            OnStatus::RestartTimeout => self.restart_timeout(),
            OnStatus::Announce => {
                self.restart_timeout();
                self.show_status(status, job.as_ref(), output);
            }
        }
    }

    /// Returns the job's record, if the app is a hub and shows it.
    async fn record(&mut self) -> Option<JobRecord> {
        let deadline = self.plan.deadline();
        let deadline = self.silence_ends.map_or(deadline, |end| end.min(deadline));
        let (hub, job) = ((self.session, self.peer), (self.name, self.key.as_deref()));
        tokio::select! {
            job = self.inquiry.read(hub, job, deadline) => job,
            () = self.interrupt.times(1) => None,
        }
    }

    /// Prints why the job still waits, if that has changed.
    async fn show_reason(&mut self, output: &Output) {
        let Some(job) = self.record().await else {
            return;
        };
        self.state.handle_reason(hold(&job));
        // The status has already named the start time.
        let is_shown = job.wait_reason.as_deref() == Some(waiting::DELAY) && self.delay().is_some();
        let is_news = self.inquiry.is_news(&job) && !is_shown;
        if let Some(why) = self.inquiry.report(&job).filter(|_| is_news) {
            let stage = job.stage;
            self.view
                .above(|| output.notes().note(format_args!("{stage}, {why}")));
        }
    }

    fn delay(&self) -> Option<Duration> {
        self.state.delay(SystemTime::now())
    }

    fn restart_timeout(&mut self) {
        let delay = self.state.expected_silence(SystemTime::now());
        self.silence_ends = self
            .plan
            .silence_ends()
            .and_then(|at| at.checked_add(delay));
    }

    fn show_status(&mut self, status: JobState, record: Option<&JobRecord>, output: &Output) {
        let delayed = record.filter(|job| job.stage == JobStage::Delayed);
        let why = delayed.and_then(|job| self.inquiry.report(job));
        let text = match why.or_else(|| self.delay().map(starts_in)) {
            Some(why) if matches!(status, JobState::Waits { .. }) => format!("delayed, {why}"),
            _ => state_text(status),
        };
        self.view.above(|| output.notes().note(text));
    }

    async fn interrupted(&mut self, output: &Output) -> Result<(), Failure> {
        match self.state.handle_interrupt() {
            OnInterrupt::Abort => {
                self.abort(output).await;
                Ok(())
            }
            OnInterrupt::Detach => {
                self.show_how_to_rejoin(output).await;
                Err(Failure::interrupted("call"))
            }
            OnInterrupt::Exit => Err(Failure::interrupted("call")),
        }
    }

    async fn show_how_to_rejoin(&self, output: &Output) {
        let status = match self.job.watch().next().await {
            Some(JobState::Paused) => "stays paused",
            Some(JobState::Waits { .. }) if self.state.is_delayed(SystemTime::now()) => {
                "is still delayed"
            }
            Some(JobState::Waits { .. }) => "is still queued",
            Some(JobState::Away) => "may still be running",
            _ => "keeps running",
        };
        let notes = output.notes();
        notes.note(format_args!(
            "the job {status}; the same call joins it again"
        ));
    }

    async fn abort(&mut self, output: &Output) {
        output.notes().note(if self.interrupt.is_of_system() {
            self.abort_timeout = running_time::sleep(ABORT_TIMEOUT).boxed().shared();
            "aborting"
        } else {
            "aborting; press Ctrl-C again to exit"
        });
        self.send(self.job.abort(), output).await;
    }

    async fn pressed(&mut self, key: char, output: &Output) {
        let (is_sent, what) = match key {
            'p' => (self.send(self.job.pause(), output).await, "pause requested"),
            'r' => (
                self.send(self.job.resume(), output).await,
                "resume requested",
            ),
            'a' => (self.send(self.job.abort(), output).await, "abort requested"),
            _ => return,
        };
        if is_sent {
            self.view.above(|| output.notes().note(what));
        }
        self.restart_timeout();
    }

    /// Returns whether the signal was delivered.
    async fn send(
        &self,
        sending: impl Future<Output = Result<(), SendError>>,
        output: &Output,
    ) -> bool {
        let result = tokio::select! {
            result = sending => result.map_err(|error| error.to_string()),
            () = self.session.lost() => Err("the connection has ended".to_owned()),
            () = sleep_until(self.plan.deadline()) => Err("no answer".to_owned()),
            () = self.abort_timeout.clone() => Err("no answer".to_owned()),
            () = self.interrupt.times(2) => Err("interrupted".to_owned()),
        };
        if let Err(error) = &result {
            output
                .notes()
                .note(format_args!("the signal was not delivered: {error}"));
        }
        result.is_ok()
    }

    fn lost(&self) -> Failure {
        self.session.ended("call")
    }

    fn too_quiet(&self) -> Failure {
        self.session.unanswered(
            "call",
            "no progress and no answer",
            self.state.has_reported(),
        )
    }
}

fn hold(job: &JobRecord) -> Hold {
    match job.wait_reason.as_deref() {
        Some(waiting::DEPENDENCY) => Hold::Batch,
        _ => Hold::Other,
    }
}

async fn next(keys: &mut Option<Keys>) -> char {
    match keys {
        Some(keys) => keys.next().await,
        None => std::future::pending().await,
    }
}

//! Follows a job until its response.

use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use nacp::proto::AppId;
use nacp::proto::Form;
use nacp::transport::deadline::{sleep_until, timeout_at};
use nacp::{Job, JobRecord, JobStage, JobState, JobWatch, Payload, SendError};
use tokio::task::unconstrained;
use tokio::time::Instant;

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
        is_held: false,
        only_joins: call.only_joins,
        interrupt,
        is_shared: is_key_given,
        is_aborted: false,
        abort_timeout: std::future::pending().boxed().shared(),
        silence_ends: None,
        has_reported: false,
        start,
        awaits_delay: start.is_some(),
        needs_record: is_key_given || call.scheduling.has_dependency(),
        has_dependency: call.scheduling.has_dependency(),
        awaits_batch: false,
        inquiry: Inquiry::default(),
    };
    running.restart_timeout();
    let items = called.items.get_or_insert_default();
    let can_detach = if call.mode == Mode::Detach {
        running.is_accepted().await.map_err(Stop::from)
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
    if running.is_aborted {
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
            .headers(Form::Readable.to_headers())
    };
    let request = match &call.key {
        Key::Given(key) if call.only_joins => node.join(peer, call.name, *key),
        Key::Given(key) => run().key(*key),
        Key::Generated(key) => {
            called.set_new_key(Some(key.clone()));
            run().key(key.as_str()).max_away(job_key::MAX_AWAY)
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

/// A submitted job.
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
    /// Whether its last status was queued or paused.
    is_held: bool,
    /// Whether there may be no such job.
    only_joins: bool,
    interrupt: &'a Interrupt,
    /// Whether it has a key that other callers may use.
    is_shared: bool,
    /// Whether Ctrl-C has aborted it.
    is_aborted: bool,
    /// Ends the wait for an abort that SIGTERM has caused.
    abort_timeout: Shared<BoxFuture<'static, ()>>,
    silence_ends: Option<Instant>,
    /// Whether the app has accepted the job, or has sent an item.
    has_reported: bool,
    /// The earliest start of its first attempt, until that has been seen.
    start: Option<SystemTime>,
    /// Whether this call has asked for a later start.
    awaits_delay: bool,
    /// Whether only its record can tell if it is delayed. An existing job ignores this call's options.
    needs_record: bool,
    /// Whether this call has asked it to wait for a batch.
    has_dependency: bool,
    /// Whether it waited for a batch when its record was last read.
    awaits_batch: bool,
    inquiry: Inquiry,
}

impl Running<'_> {
    /// Prints items until the response arrives or the link is lost.
    async fn items(&mut self, items: &mut Items, output: &mut Output) -> Result<(), Stop> {
        if self.only_joins && !self.is_accepted().await? {
            return Ok(());
        }
        let mut keys = output.is_human().then(Keys::listen).flatten();
        if keys.is_some() {
            output.notes().note("keys: p pause, r resume, a abort");
        }
        loop {
            tokio::select! {
                biased;
                () = self.interrupt.times(if self.is_aborted { 2 } else { 1 }) => {
                    self.interrupted(output).await?;
                }
                () = self.abort_timeout.clone() => return Err(Failure::interrupted("call").into()),
                Some(state) = self.watch.next() => {
                    let record = if matches!(state, JobState::Waits { .. }) {
                        self.record_for_status().await
                    } else {
                        None
                    };
                    self.has_reported |= unconstrained(self.job.accepted()).now_or_never() == Some(Ok(()));
                    self.show_status(state, record.as_ref(), output);
                }
                item = self.job.next() => match item {
                    None => return Ok(()),
                    Some(item) => {
                        (self.start, self.has_reported) = (None, true);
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

    /// Reads the record of a job that this call has joined, or that may wait for a batch: the status omits delays.
    async fn record_for_status(&mut self) -> Option<JobRecord> {
        let is_known = self.job.is_created() == Some(true) && !self.has_dependency;
        let is_needed = std::mem::take(&mut self.needs_record) && !is_known;
        if !is_needed && !self.awaits_batch {
            return None;
        }
        let job = self.record().await?;
        self.start = Scheduling::from(&job).start();
        Some(job)
    }

    /// Returns the job's record, if the app is a hub and shows it.
    async fn record(&mut self) -> Option<JobRecord> {
        let deadline = self.plan.deadline();
        let deadline = self.silence_ends.map_or(deadline, |end| end.min(deadline));
        let (hub, job) = ((self.session, self.peer), (self.name, self.key.as_deref()));
        let job = tokio::select! {
            job = self.inquiry.read(hub, job, deadline) => job?,
            () = self.interrupt.times(1) => return None,
        };
        self.awaits_batch = job.wait_reason.as_deref() == Some(waiting::DEPENDENCY);
        Some(job)
    }

    /// Prints why the job still waits, if that has changed.
    async fn show_reason(&mut self, output: &Output) {
        let Some(job) = self.record().await else {
            return;
        };
        // The status has already named the start time.
        let is_shown = job.wait_reason.as_deref() == Some(waiting::DELAY) && self.delay().is_some();
        let is_news = self.inquiry.is_news(&job) && !is_shown;
        if let Some(why) = self.inquiry.report(&job).filter(|_| is_news) {
            let stage = job.stage;
            self.view
                .above(|| output.notes().note(format_args!("{stage}, {why}")));
        }
    }

    /// Returns the time until the job may start, unless that has come.
    fn delay(&self) -> Option<Duration> {
        self.start?.duration_since(SystemTime::now()).ok()
    }

    /// A delayed job is expected to be silent, so the timeout counts from its start.
    fn restart_timeout(&mut self) {
        let delay = self
            .delay()
            .filter(|_| self.awaits_delay)
            .unwrap_or_default();
        self.silence_ends = self
            .plan
            .silence_ends()
            .and_then(|at| at.checked_add(delay));
    }

    /// Prints a status change. The session reports disconnects.
    fn show_status(&mut self, state: JobState, record: Option<&JobRecord>, output: &Output) {
        self.view.reset_eta();
        let is_waiting = matches!(state, JobState::Waits { .. });
        self.inquiry.set_waiting(is_waiting);
        let was_held = self.is_held;
        match state {
            JobState::Paused | JobState::Waits { .. } => self.is_held = true,
            JobState::Runs => self.is_held = false,
            JobState::Away | JobState::Ended | _ => return,
        }
        self.awaits_batch &= is_waiting;
        if was_held && !self.is_held {
            self.start = None;
        }
        self.restart_timeout();
        let delayed = record.filter(|job| job.stage == JobStage::Delayed);
        let why = delayed.and_then(|job| self.inquiry.report(job));
        let text = match why.or_else(|| self.delay().map(starts_in)) {
            Some(why) if is_waiting => format!("delayed, {why}"),
            _ => state_text(state),
        };
        if was_held || self.is_held {
            self.view.above(|| output.notes().note(text));
        }
    }

    /// Aborts the job at the first Ctrl-C and exits at the second. A shared job is never aborted.
    async fn interrupted(&mut self, output: &Output) -> Result<(), Failure> {
        if self.is_shared {
            let status = match self.job.watch().next().await {
                Some(JobState::Paused) => "stays paused",
                Some(JobState::Waits { .. }) if self.awaits_batch || self.delay().is_some() => {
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
        if self.is_aborted || self.is_shared {
            return Err(Failure::interrupted("call"));
        }
        self.is_aborted = true;
        output.notes().note(if self.interrupt.is_of_system() {
            self.abort_timeout = running_time::sleep(ABORT_TIMEOUT).boxed().shared();
            "aborting"
        } else {
            "aborting; press Ctrl-C again to exit"
        });
        self.send(self.job.abort(), output).await;
        Ok(())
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
        self.session
            .unanswered("call", "no progress and no answer", self.has_reported)
    }
}

async fn next(keys: &mut Option<Keys>) -> char {
    match keys {
        Some(keys) => keys.next().await,
        None => std::future::pending().await,
    }
}

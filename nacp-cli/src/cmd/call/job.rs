//! Follows a job until its response.

use futures_util::FutureExt as _;
use nacp::proto::Form;
use nacp::proto::{AppId, Signal};
use nacp::{JobItems, JobResponse, JobState, JobWatch, Payload};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::items::{Items, View};
use super::{Call, Called, Key, Mode};
use crate::dial::{Plan, Session, part, wait_until};
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::job_key;
use crate::keys::Keys;
use crate::output::Output;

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
    let node = &session.node;
    let run = || {
        node.run_raw(peer, call.name, call.payload.clone())
            .headers(Form::Readable.to_headers())
    };
    called.items = Some(Items::default());
    let running = match &call.key {
        Key::Given(key) if call.only_joins => node.join(peer, call.name, *key),
        Key::Given(key) => run().key(*key),
        Key::Generated(key) => {
            called.set_new_key(Some(key.clone()));
            run().key(key.as_str()).max_away(job_key::MAX_AWAY)
        }
        Key::None | Key::Derived => run(),
    };
    let late = |_| Failure::timed_out("call", "the request could not be sent in time");
    let sending = async { timeout_at(plan.deadline(), running).await.map_err(late) };
    let is_key_given = matches!(call.key, Key::Given(_));
    let job = match interrupt.guard("call", sending).await? {
        Ok(job) => job,
        Err(error) => {
            if !is_key_given {
                called.set_new_key(None);
            }
            return Err(Failure::usage(error.to_string()).into());
        }
    };
    if session.node.link(peer).is_some_and(|link| !link.is_native) {
        // Its jobs cannot be listed, so this id is the only way to control them.
        let id = job.id().to_text();
        output.notes().note(format_args!("request {id}"));
    }
    let (stream, response) = job.split();
    let mut running = Running {
        session,
        plan,
        stream,
        view: View::new(call.mode, output),
        watch: response.watch(),
        response,
        is_held: false,
        only_joins: call.only_joins,
        interrupt,
        is_shared: is_key_given,
        is_refused: false,
        is_aborted: false,
        silence_ends: plan.silence_ends(),
    };
    let ended = if call.mode == Mode::Detach {
        running.detach().await.map(|()| None)
    } else {
        let items = called.items.get_or_insert_default();
        running.follow(items, output).await.map(Some)
    };
    if running.is_refused && !is_key_given {
        called.set_new_key(None);
    }
    ended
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
    stream: JobItems,
    view: View,
    response: JobResponse,
    watch: JobWatch,
    /// Whether its last status was queued or paused.
    is_held: bool,
    /// Whether there may be no such job.
    only_joins: bool,
    interrupt: &'a Interrupt,
    /// Whether it has a key that other callers may use.
    is_shared: bool,
    /// Whether the response has shown that the job does not exist.
    is_refused: bool,
    /// Whether Ctrl-C has aborted it.
    is_aborted: bool,
    silence_ends: Option<Instant>,
}

impl Running<'_> {
    /// Waits until the job has been accepted, and disconnects.
    async fn detach(&mut self) -> Result<(), Stop> {
        if !self.is_accepted().await? {
            self.answer().await?;
        }
        // Dropping the stream first would consume a part that a later reader should get.
        part(&self.session.node, self.interrupt).await;
        Ok(())
    }

    /// Prints the job's items, and returns its result.
    async fn follow(&mut self, items: &mut Items, output: &mut Output) -> Result<Payload, Stop> {
        let answered = match self.items(items, output).await {
            Ok(()) => self.answer().await,
            Err(stop) => Err(stop),
        };
        self.view.erase();
        items.missed_parts = self.response.missed_parts();
        if let Some(missed @ 1..) = items.missed_parts {
            output.notes().warning(format_args!(
                "the output is incomplete; missing parts: {missed}"
            ));
        }
        if items.count == 0 {
            // Losses are only counted when a later item arrives.
            items.missed.add(None);
        }
        if self.is_aborted {
            return Err(aborted(answered));
        }
        answered
    }

    /// Prints items until the response arrives or the link is lost.
    async fn items(&mut self, items: &mut Items, output: &mut Output) -> Result<(), Stop> {
        if self.only_joins && !self.is_accepted().await? {
            return Ok(());
        }
        let mut keys = Keys::listen().filter(|_| output.is_human());
        if keys.is_some() {
            output.notes().note("keys: p pause, r resume, a abort");
        }
        loop {
            tokio::select! {
                biased;
                () = self.interrupt.times(if self.is_aborted { 2 } else { 1 }) => {
                    self.interrupted(output).await?;
                }
                Some(state) = self.watch.next() => self.show_status(state, output),
                item = self.stream.next() => match item {
                    None => return Ok(()),
                    Some(item) => {
                        self.silence_ends = self.plan.silence_ends();
                        self.view.show(&item, items, output)?;
                    }
                },
                key = next(&mut keys) => self.pressed(key, output).await,
                () = self.session.lost() => return Err(self.lost().into()),
                () = wait_until(self.silence_ends) => return Err(self.too_quiet().into()),
            }
        }
    }

    /// Waits until the app has accepted the job. If it has not, the response gives the reason.
    async fn is_accepted(&self) -> Result<bool, Failure> {
        let known = async { Ok(self.response.accepted().await.is_ok()) };
        tokio::select! {
            biased;
            () = self.interrupt.times(1) => Err(Failure::interrupted("call")),
            known = self.session.answer("call", self.plan.deadline(), known) => known,
        }
    }

    /// Prints a status change. The session reports disconnects.
    fn show_status(&mut self, state: JobState, output: &Output) {
        self.view.reset_eta();
        let was_held = self.is_held;
        match state {
            JobState::Paused | JobState::Waits { .. } => self.is_held = true,
            JobState::Runs => self.is_held = false,
            JobState::Away | JobState::Ended | _ => return,
        }
        self.silence_ends = self.plan.silence_ends();
        if was_held || self.is_held {
            self.view.above(|| output.notes().note(state));
        }
    }

    /// Aborts the job at the first Ctrl-C and exits at the second. A shared job is never aborted.
    async fn interrupted(&mut self, output: &Output) -> Result<(), Failure> {
        if self.is_shared {
            let status = match self.response.watch().next().await {
                Some(JobState::Paused) => "stays paused",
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
            "aborting"
        } else {
            "aborting; press Ctrl-C again to exit"
        });
        self.send(Signal::Abort, output).await;
        Ok(())
    }

    async fn pressed(&mut self, key: char, output: &Output) {
        let (signal, what) = match key {
            'p' => (Signal::Pause, "pause requested"),
            'r' => (Signal::Resume, "resume requested"),
            'a' => (Signal::Abort, "abort requested"),
            _ => return,
        };
        if self.send(signal, output).await {
            self.view.above(|| output.notes().note(what));
        }
        self.silence_ends = self.plan.silence_ends();
    }

    /// Returns whether the signal was delivered.
    async fn send(&self, signal: Signal, output: &Output) -> bool {
        let sending = self.response.send(signal);
        let result = tokio::select! {
            result = sending => result.map_err(|error| error.to_string()),
            () = self.session.lost() => Err("the connection has ended".to_owned()),
            () = sleep_until(self.plan.deadline()) => Err("no answer".to_owned()),
            () = self.interrupt.times(2) => Err("interrupted".to_owned()),
        };
        if let Err(error) = &result {
            output
                .notes()
                .note(format_args!("the signal was not delivered: {error}"));
        }
        result.is_ok()
    }

    async fn answer(&mut self) -> Result<Payload, Stop> {
        let answer = async {
            let answer = self.response.response_raw().await;
            let is_accepted = self.response.accepted().now_or_never() == Some(Ok(()));
            self.is_refused = !is_accepted && answer.as_ref().is_err_and(job_key::rules_out_job);
            answer
        };
        let answering = self.session.answer("call", self.plan.deadline(), answer);
        Ok(answering.await?)
    }

    fn lost(&self) -> Failure {
        self.session.ended("call")
    }

    fn too_quiet(&self) -> Failure {
        self.session.unanswered("call", "no progress and no answer")
    }
}

async fn next(keys: &mut Option<Keys>) -> char {
    match keys {
        Some(keys) => keys.next().await,
        None => std::future::pending().await,
    }
}

use nacp::proto::Form;
use nacp::proto::{AppId, Signal};
use nacp::{JobItem, JobItems, JobResponse, JobState, JobWatch, Payload};
use serde::Serialize;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Call;
use crate::dial::{Plan, Session, wait_until};
use crate::exit::Exit;
use crate::failure::{Failure, Stop};
use crate::interrupt::Interrupt;
use crate::keys::Keys;
use crate::missed::Missed;
use crate::output::{Format, Output};
use crate::value;

/// What came before the answer.
#[derive(Debug, Default, Serialize)]
pub(super) struct Items {
    #[serde(rename = "item_count")]
    count: u64,
    missed: Missed,
    /// Parts of the result that did not arrive; null if unknown.
    missed_parts: Option<u64>,
}

#[derive(Serialize)]
struct Item {
    item: serde_json::Value,
    missed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    part_number: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    repeat: bool,
}

/// Runs a job to its end, and shows its items on the way.
pub(super) async fn run(
    call: &Call<'_>,
    peer: &AppId,
    session: &Session,
    plan: &Plan,
    items: &mut Items,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<Payload, Stop> {
    let node = &session.node;
    let run = || {
        node.run_raw(peer, call.name, call.payload.clone())
            .headers(Form::Readable.to_headers())
    };
    let running = match call.key {
        Some(key) if call.only_joins => node.join(peer, call.name, key),
        Some(key) => run().key(key),
        None => run(),
    };
    let late = |_| Failure::timed_out("call", "the request could not be sent in time");
    let sending = async { timeout_at(plan.deadline(), running).await.map_err(late) };
    let job = interrupt
        .guard("call", sending)
        .await?
        .map_err(|error| Failure::usage(error.to_string()))?;
    if session.node.link(peer).is_some_and(|link| !link.is_native) {
        // Its jobs cannot be listed, and are steered by this alone.
        let id = job.id().to_text();
        output.notes().note(format_args!("request {id}"));
    }
    let (stream, response) = job.split();
    let mut running = Running {
        session,
        plan,
        stream,
        watch: response.watch(),
        response,
        is_held: false,
        only_joins: call.only_joins,
        interrupt,
        has_key: call.key.is_some(),
        is_aborted: false,
        silence_ends: plan.silence_ends(),
    };
    let answered = match running.items(items, output).await {
        Ok(()) => running.answer().await,
        Err(stop) => Err(stop),
    };
    items.missed_parts = running.response.missed_parts();
    if let Some(missed @ 1..) = items.missed_parts {
        output.notes().warning(format_args!(
            "the output is incomplete; missing parts: {missed}"
        ));
    }
    if items.count == 0 {
        // Losses are only counted when a later item arrives.
        items.missed.add(None);
    }
    if running.is_aborted {
        return Err(aborted(answered));
    }
    answered
}

/// Who has aborted a job by Ctrl-C has interrupted the run, and hears what has become of the job.
fn aborted(answered: Result<Payload, Stop>) -> Stop {
    let became = match answered {
        Ok(_) => "the job had ended well all the same".to_owned(),
        Err(Stop::Failed(failure)) if failure.exit == Exit::Interrupted => {
            "the job may go on".to_owned()
        }
        Err(Stop::Failed(failure)) => failure.message.clone(),
        Err(stop) => return stop,
    };
    let mut failure = Failure::interrupted("call");
    failure.message = format!("interrupted; {became}");
    failure.into()
}

/// A job under way.
struct Running<'a> {
    session: &'a Session,
    plan: &'a Plan,
    stream: JobItems,
    response: JobResponse,
    watch: JobWatch,
    /// Whether it was told last that it waits for its turn or is paused.
    is_held: bool,
    /// Whether there may be no such job.
    only_joins: bool,
    interrupt: &'a Interrupt,
    /// Whether it goes on without us.
    has_key: bool,
    /// Whether Ctrl-C has aborted it.
    is_aborted: bool,
    silence_ends: Option<Instant>,
}

impl Running<'_> {
    /// Shows items until there are no more; the answer has come then, or the link is lost.
    async fn items(&mut self, items: &mut Items, output: &mut Output) -> Result<(), Stop> {
        if self.only_joins && !self.is_known().await? {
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
                Some(state) = self.watch.next() => self.stands(state, output),
                item = self.stream.next() => match item {
                    None => return Ok(()),
                    Some(item) => {
                        self.silence_ends = self.plan.silence_ends();
                        show(item, items, output)?;
                    }
                },
                key = next(&mut keys) => self.pressed(key, output).await,
                () = self.session.lost() => return Err(self.lost().into()),
                () = wait_until(self.silence_ends) => return Err(self.too_quiet().into()),
            }
        }
    }

    /// Whether there is a job to join; if not, its answer tells why.
    async fn is_known(&self) -> Result<bool, Failure> {
        let known = async { Ok(self.response.accepted().await.is_ok()) };
        tokio::select! {
            biased;
            () = self.interrupt.times(1) => Err(Failure::interrupted("call")),
            known = self.session.answer("call", self.plan.deadline(), known) => known,
        }
    }

    /// Tells how the job stands. That its app is away is told of the connection.
    fn stands(&mut self, state: JobState, output: &Output) {
        let was_held = self.is_held;
        match state {
            JobState::Paused | JobState::Waits { .. } => self.is_held = true,
            JobState::Runs => self.is_held = false,
            JobState::Away | JobState::Ended | _ => return,
        }
        self.silence_ends = self.plan.silence_ends();
        if was_held || self.is_held {
            output.notes().note(state);
        }
    }

    /// The first time it is aborted, and its answer is waited for; the second time it is left. One with a key is others',
    /// too, and is left at once.
    async fn interrupted(&mut self, output: &Output) -> Result<(), Failure> {
        if self.has_key {
            let goes_on = match self.response.watch().next().await {
                Some(JobState::Paused) => "stays paused",
                Some(JobState::Waits { .. }) => "still waits for its turn",
                Some(JobState::Away) => "may go on",
                _ => "goes on",
            };
            let notes = output.notes();
            notes.note(format_args!(
                "the job {goes_on}; the same call joins it again"
            ));
        }
        if self.is_aborted || self.has_key {
            return Err(Failure::interrupted("call"));
        }
        self.is_aborted = true;
        output.notes().note(if self.interrupt.is_of_system() {
            "aborting"
        } else {
            "aborting; Ctrl-C once more leaves it"
        });
        self.send(Signal::Abort, output).await;
        Ok(())
    }

    async fn pressed(&mut self, key: char, output: &Output) {
        let (signal, what) = match key {
            'p' => (Signal::Pause, "asked to pause"),
            'r' => (Signal::Resume, "asked to go on"),
            'a' => (Signal::Abort, "asked to end"),
            _ => return,
        };
        if self.send(signal, output).await {
            output.notes().note(what);
        }
        self.silence_ends = self.plan.silence_ends();
    }

    /// Whether the peer has it.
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
        let answer = self.response.response_raw();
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

fn show(item: JobItem, items: &mut Items, output: &mut Output) -> std::io::Result<()> {
    items.count += 1;
    items.missed.add(item.missed);
    if let Some(missed @ 1..) = item.missed {
        output
            .notes()
            .note(format_args!("{missed} items are missing here"));
    }
    if let Some(number) = item.part_number.filter(|_| item.is_repeat) {
        output.notes().warning(format_args!(
            "part {number} is repeated, because the job restarted"
        ));
    }
    let shown = value::shown(&item.payload);
    match output.format() {
        Format::Human => output.human(shown),
        Format::Ndjson => {
            let missed = item.missed;
            output.record(
                "call-item",
                Item {
                    item: shown,
                    part_number: item.part_number,
                    repeat: item.is_repeat,
                    missed,
                },
            )
        }
        Format::Json | Format::Csv => Ok(()),
    }
}

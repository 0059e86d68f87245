use std::any::Any;
use std::future::{Future, poll_fn};
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use nacp_link::{Answer, Requested, Token};
use nacp_proto::Payload;
use serde::Serialize;

use super::sequencer::{Started, Ticket};
use super::{After, Core, Turns, now};
use crate::run::Run;
use crate::{AbilityContext, AbilityHandler, HandlerError, Interrupted, JobContext, JobHandler};

/// One handler under its name.
pub(crate) struct Served {
    handler: Handler,
    /// How many of its next requests get a task of their own from the start: the very first, and many after one that was
    /// slow to give way. The others are started in batches.
    distrust: AtomicU32,
    /// If it runs only so often at one time.
    pub(crate) turns: Option<Turns>,
}

pub(crate) enum Handler {
    Ability(Box<dyn AbilityHandler>),
    Job(Box<dyn JobHandler>),
}

/// A handler that takes longer before it first gives way holds up those who come behind it.
const SLOW: Duration = Duration::from_micros(200);

/// For how many requests it is remembered. Not long, since a thread that was taken off its core looks slow, too.
const DISTRUST: u32 = 64;

/// A request and its run, with its handler and its position in the start order unless it is refused.
pub(super) type ToServe = (Requested, Arc<Run>, Option<(Arc<Served>, Ticket)>);

/// A handler at work, whose panic is an answer too.
type Handling = Pin<Box<dyn Future<Output = HandlerAnswer> + Send>>;

pub(crate) type HandlerAnswer = Result<Payload, HandlerError>;

impl Served {
    pub(crate) const fn new(handler: Handler) -> Self {
        Self {
            handler,
            distrust: AtomicU32::new(1),
            turns: None,
        }
    }

    /// It runs at most so often at one time.
    pub(crate) fn at_most(&mut self, runs: usize) {
        self.turns = Some(Turns::new(runs));
    }

    /// A job is to run.
    pub(super) fn enter(&self, run: &Arc<Run>) {
        if let Some(turns) = &self.turns {
            turns.enter(run);
        }
    }

    fn is_trusted(&self) -> bool {
        self.distrust.load(Ordering::Relaxed) == 0
    }

    /// Runs the first poll of a handler, and records whether it was slow.
    fn begin<T>(&self, poll: impl FnOnce() -> T) -> T {
        let began = now();
        let answer = poll();
        if now().saturating_duration_since(began) > SLOW {
            self.distrust.store(DISTRUST, Ordering::Relaxed);
        } else if !self.is_trusted() {
            // Another thread may have taken the last one.
            let less = |distrust: u32| distrust.checked_sub(1);
            let _ = (self.distrust).fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
        }
        answer
    }
}

impl Core {
    /// Starts the leading requests whose handlers are usually fast, and responds together to those that finish in
    /// their first poll. The remaining requests stay in `after` and get a task each. Returns whether any remain.
    pub(super) async fn serve(self: &Arc<Self>, after: &mut After) -> bool {
        if after.requests.is_empty() {
            return false;
        }
        let is_fast = |(_, run, served): &&ToServe| {
            served
                .as_ref()
                .is_none_or(|(served, _)| served.is_trusted() && !self.is_long(served, run))
        };
        let fast = after.requests.iter().take_while(is_fast).count();
        let mut answers = Vec::with_capacity(fast);
        let (mut runs, mut batch) = (Vec::with_capacity(fast), Vec::with_capacity(fast));
        for (requested, run, served) in after.requests.drain(..fast) {
            match served {
                Some((served, ticket)) => {
                    batch.push((ticket, self.handle(&served, requested.payload, &run)));
                    runs.push(run);
                }
                None => answers.push((run, Err(self.lock().refuse(&requested)))),
            }
        }
        let started = self.sequencer.start_all(batch).await;
        for (run, started) in runs.into_iter().zip(started) {
            match started {
                Started::Finished(answer) => answers.push((run, answer)),
                Started::Unfinished(handling) => self.spawn_rest(handling, run),
            }
        }
        if !answers.is_empty() {
            self.respond_to_all(answers, after);
        }
        !after.requests.is_empty()
    }

    /// Starts the handler of a request in a task of its own.
    pub(super) fn serve_apart(self: &Arc<Self>, (requested, run, served): ToServe) {
        match served {
            Some((served, ticket)) if self.is_long(&served, &run) => {
                self.spawn_job(served, requested.payload, run, ticket);
            }
            Some((served, ticket)) => {
                let handling = self.handle(&served, requested.payload, &run);
                self.spawn_rest(ticket.start(handling), run);
            }
            None => {
                let refusal = self.lock().refuse(&requested);
                self.respond(&run, Err(refusal), None);
            }
        }
    }

    fn spawn_rest(
        self: &Arc<Self>,
        handling: impl Future<Output = HandlerAnswer> + Send + 'static,
        run: Arc<Run>,
    ) {
        self.runs_on(&run);
        let (core, of) = (Arc::clone(self), Arc::clone(&run));
        let rest = async move { core.respond(&run, handling.await, None) };
        self.spawn_run(&of, rest);
    }

    pub(super) fn handle(
        self: &Arc<Self>,
        served: &Arc<Served>,
        payload: Payload,
        run: &Arc<Run>,
    ) -> Handling {
        #[cfg(feature = "metrics")]
        let of = Arc::clone(run);
        let (served, core, run) = (Arc::clone(served), Arc::clone(self), Arc::clone(run));
        let handling = async move {
            let mut running = pin!(async {
                match &served.handler {
                    Handler::Ability(handler) => {
                        handler
                            .handle(AbilityContext::new(core, run), payload)
                            .await
                    }
                    Handler::Job(handler) => handler.run(JobContext::new(core, run), payload).await,
                }
            });
            let mut is_first = true;
            poll_fn(|cx| {
                if std::mem::take(&mut is_first) {
                    served.begin(|| running.as_mut().poll(cx))
                } else {
                    running.as_mut().poll(cx)
                }
            })
            .await
        };
        let caught = AssertUnwindSafe(handling).catch_unwind();
        let caught = caught.map(|caught| caught.unwrap_or_else(|panic| Err(panicked(&*panic))));
        #[cfg(feature = "metrics")]
        let caught = Arc::clone(self).timed(of, caught);
        Box::pin(caught)
    }

    /// Answers a request, unless that has been done.
    pub(crate) fn respond(
        self: &Arc<Self>,
        run: &Run,
        answer: HandlerAnswer,
        token: Option<Token>,
    ) {
        if let Some(answer) = self.first_answer(run, answer) {
            self.turn(|state, now| state.respond(now, run, answer, token));
        }
    }

    fn respond_to_all(
        self: &Arc<Self>,
        answers: Vec<(Arc<Run>, HandlerAnswer)>,
        after: &mut After,
    ) {
        let first = |(run, answer): (Arc<Run>, _)| Some((self.first_answer(&run, answer)?, run));
        let answers: Vec<_> = answers.into_iter().filter_map(first).collect();
        self.feed(after, |state, now| {
            for (answer, run) in answers {
                state.respond(now, &run, answer, None);
            }
        });
    }

    /// Tells the bus of an answer; `None` if the request has one already.
    pub(crate) fn first_answer(
        self: &Arc<Self>,
        run: &Run,
        answer: HandlerAnswer,
    ) -> Option<Answer> {
        if !run.take_answer() {
            return None;
        }
        self.emit_of_request(&run.id, run.kind, "response", || told(&answer));
        let failed = |error: HandlerError| match run.interrupted() {
            Some(Interrupted::Aborted) => error.aborted().into_answer(),
            Some(_) | None => error.into_answer(),
        };
        Some(answer.map_or_else(failed, Answer::ok))
    }
}

/// What the bus is told of an answer.
fn told(answer: &HandlerAnswer) -> Payload {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Told<'a> {
        #[serde(skip_serializing_if = "Option::is_none")]
        result: Option<ciborium::Value>,
        is_ok: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        why_not_ok: Option<&'a str>,
    }
    let result = answer.as_ref().ok();
    let told = Told {
        result: result.and_then(|result| result.to_value().ok()),
        is_ok: answer.is_ok(),
        why_not_ok: answer.as_ref().err().map(HandlerError::why),
    };
    Payload::new(&told).unwrap_or_default()
}

fn panicked(panic: &(dyn Any + Send)) -> HandlerError {
    let text = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no message");
    tracing::error!(message = %text, "a handler panicked");
    HandlerError::panicked(format!("the handler panicked: {text}"))
}

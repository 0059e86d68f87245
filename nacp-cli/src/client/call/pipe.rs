//! Connects a job's streams to standard input and output.

mod download;
mod progress;
mod upload;

use std::time::Duration;

use nacp::jobs::JobState;
use nacp::proto::AppId;
use nacp::stream::StreamError;
use nacp::{Job, Payload};

use super::job::ABORT_TIMEOUT;
use super::{check_argument, explain_missing_argument, is_declared_ability};
use crate::client::dial::{Plan, Session, wait_until};
use crate::client::jobs::state_text;
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::{escaped, harmless};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Notes;
use crate::value::Json;
use progress::Progress;

/// How long an abort may take to reach the worker, unless SIGTERM has caused it.
const ABORT_DELIVERY: Duration = Duration::from_secs(2);

/// Connects and runs the job. Succeeds only if the job has, and all its output is written.
pub(crate) async fn run(
    name: &str,
    argument: Option<Payload>,
    plan: &Plan,
    notes: Notes,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let session = Session::start(plan, |builder| builder).await?;
    let session = session.reconnecting();
    let pipe = Pipe {
        session: &session,
        plan,
        interrupt,
        progress: Progress::new(notes),
    };
    let has_argument = argument.is_some();
    let running = pipe.run(name, argument.unwrap_or_else(Payload::empty));
    let mut outcome = session.unless_refused(running).await;
    drop(pipe);
    match &mut outcome {
        Ok(result) => print_result(result, notes),
        Err(failure) if !has_argument => explain_missing_argument(name, failure),
        Err(_) => {}
    }
    session.close(interrupt).await;
    outcome.map(drop)
}

struct Pipe<'a> {
    session: &'a Session,
    plan: &'a Plan,
    interrupt: &'a Interrupt,
    progress: Progress,
}

impl Pipe<'_> {
    async fn run(&self, name: &str, argument: Payload) -> Result<Payload, Failure> {
        let Self {
            session,
            plan,
            interrupt,
            progress,
        } = self;
        let deadline = plan.deadline();
        let peer = interrupt
            .guard("connect", session.connect(deadline))
            .await?;
        if is_declared_ability(session, &peer, name) {
            let message = format!(
                "{} is an ability, and only jobs have streams",
                escaped(name)
            );
            return Err(Failure::usage(message).hint("omit --pipe"));
        }
        let opening = async {
            check_argument(session, &peer, name, true, &argument, deadline).await?;
            let request = session.node.run_raw(&peer, name, argument);
            let request = request.headers(crate::value::headers());
            session
                .answer("call", plan.deadline(), request.open())
                .await
        };
        let (mut input, mut output, mut job) = interrupt.guard("call", opening).await?;
        progress.draw();
        let transfer = async {
            tokio::select! {
                biased;
                Err(failure) = upload::run(&mut input, progress) => Err(failure),
                // The output ends with the handler, so any remaining input is of no use.
                written = download::run(&mut output, progress) => written?.map_err(|error| self.failure(error)),
                Err(failure) = self.follow(&peer, &mut job) => Err(failure),
            }
        };
        if let Err(failure) = interrupt.guard("call", transfer).await {
            self.abort(&job).await;
            return Err(failure);
        }
        // The last parts may have arrived together with the response.
        self.follow(&peer, &mut job).await?;
        let (_, mut response) = job.split();
        let result = response.response_raw().await;
        result.map_err(|error| session.without_result("call", &error))
    }

    /// Shows the job's status, progress updates and parts until it ends.
    ///
    /// The timeout applies only to an outage. Silence proves nothing: a slow handler can work for hours on the input that it has.
    async fn follow(&self, peer: &AppId, job: &mut Job) -> Result<(), Failure> {
        let (mut watch, mut last, mut outage_ends) = (job.watch(), JobState::Runs, None);
        loop {
            tokio::select! {
                biased;
                Some(state) = watch.next() => if state != last {
                    self.show_status(peer, last, state);
                    outage_ends = self.plan.silence_ends().filter(|_| state == JobState::Away);
                    last = state;
                },
                item = job.next() => match item {
                    Some(item) => self.progress.show(&item),
                    None => return Ok(()),
                },
                () = self.session.lost() => return Err(self.session.ended("call")),
                () = wait_until(outage_ends) => {
                    let message = format!("{peer} has been offline for {:?}", self.plan.timeout);
                    return Err(Failure::new(Exit::LinkLost, "call", "transport-error", message)
                        .hint("increase --timeout to wait longer"));
                }
            }
        }
    }

    fn show_status(&self, peer: &AppId, last: JobState, state: JobState) {
        self.progress.note(&match (last, state) {
            (_, JobState::Ended) => return,
            (_, JobState::Away) => format!("{peer} is offline; reconnecting"),
            (JobState::Away, _) => format!("{peer} is online again"),
            (_, _) => state_text(state),
        });
    }

    /// Aborts the job unless it has ended. Unregistering cancels it too, but nothing confirms that.
    async fn abort(&self, job: &Job) {
        let limit = match job.watch().next().await {
            None | Some(JobState::Ended) => return,
            Some(JobState::Away) => Duration::ZERO,
            Some(_) if self.interrupt.is_of_system() => ABORT_TIMEOUT,
            Some(_) => ABORT_DELIVERY,
        };
        let is_delivered = self.interrupt.limit(limit, job.abort()).await == Some(Ok(()));
        if !is_delivered {
            self.progress.note(
                "the abort is unconfirmed; the job ends at the latest when the app drops the link",
            );
        }
    }

    fn failure(&self, error: StreamError) -> Failure {
        if let StreamError::Job(error) = error {
            return self.session.without_result("call", &error);
        }
        Failure::new(Exit::Violation, "call", "malformed", error.to_string())
    }
}

/// Prints a result to standard error, because standard output belongs to the stream.
fn print_result(result: &Payload, notes: Notes) {
    let json = Json::answer(result).to_string();
    if !matches!(json.as_str(), "null" | "{}") {
        notes.note(format_args!("result: {}", harmless(json)));
    }
}

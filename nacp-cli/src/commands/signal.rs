//! Sends input to a job.

use clap::Args;
use nacp::jobs::Signal;
use serde::Serialize;

use crate::client::dial::{Plan, Session};
use crate::client::jobs::control::{ALREADY_FINISHED, Steered, carry_out, send};
use crate::client::jobs::history::NO_SUCH_JOB;
use crate::client::options::DialArgs;
use crate::client::words::Words;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::argument::argument;

const EXAMPLES: &str = r#"Examples:
  nacp-cli signal cat-1 '{"speed":2}'
  nacp-cli signal host:7420 cat-1 '{"speed":2}'    at a specific app

The command succeeds once the app has queued the input for the job."#;

/// Send input to a job
#[derive(Debug, Clone, Args)]
#[command(
    after_long_help = EXAMPLES,
    override_usage = "nacp-cli signal [OPTIONS] [TARGET] <JOB> [JSON]"
)]
pub(crate) struct SignalArgs {
    /// The job's key, id or unique name, as in `nacp-cli jobs`
    pub(crate) job: String,

    /// The input: JSON, @FILE, or - for standard input [default: an empty map]
    #[arg(value_name = "JSON", allow_hyphen_values = true)]
    pub(crate) data: Option<String>,

    /// The 0.1 spelling of the JSON argument.
    #[arg(
        short = 'd',
        long = "data",
        value_name = "JSON",
        hide = true,
        allow_hyphen_values = true
    )]
    pub(crate) data_option: Option<String>,

    /// The last of three words, of which the first is a target.
    #[arg(hide = true, allow_hyphen_values = true)]
    pub(crate) last: Option<String>,

    /// The job's name, if several jobs have this key
    #[arg(long)]
    pub(crate) name: Option<String>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

#[derive(Serialize)]
struct Signalled<'a> {
    #[serde(flatten)]
    steered: Steered<'a>,
    /// The 0.1 name of `job`.
    request: &'a str,
    kind: &'static str,
    delivered: bool,
}

pub(crate) async fn run(
    args: SignalArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let mut words = Words::with_data(&args.job, args.data.as_deref(), args.last.as_deref())?;
    // The 0.1 form, `signal ID KIND`. It is unambiguous, since these words are not JSON.
    let kind =
        (words.data).take_if(|word| matches!(*word, "normal" | "pause" | "resume" | "abort"));
    let words = words.or_data(args.data_option.as_deref())?;
    let plan = Plan::new(&args.dial, words.target.as_ref())?;
    let signal = match (kind, words.data) {
        (None | Some("normal"), data) => {
            Signal::Normal(argument(data, plan.timeout, output.notes(), interrupt).await?)
        }
        (Some("pause"), None) => Signal::Pause,
        (Some("resume"), None) => Signal::Resume,
        (Some("abort"), None) => Signal::Abort,
        _ => return Err(Failure::usage("only a normal signal carries data").into()),
    };
    let mut steered = Steered::new(words.name, args.name.as_deref());
    let signal_kind = signal.kind();
    let deadline = plan.deadline();
    let sending = Session::once("signal", &plan, interrupt, async |session| {
        let app = steered.connect(session, deadline).await?;
        match carry_out(
            "signal",
            signal.clone(),
            session,
            &plan,
            deadline,
            &app,
            &mut steered,
        )
        .await
        {
            // The 0.1 form promises delivery only, and needs no permission to list jobs.
            Err(failure)
                if kind.is_some() && matches!(&*failure.reason, NO_SUCH_JOB | "unauthorized") =>
            {
                let (notes, why) = (output.notes(), &failure.message);
                notes.warning(format_args!("the signal may have no effect: {why}"));
                send("signal", signal, session, deadline, &app, words.name).await
            }
            Err(failure) if kind.is_some() && failure.reason == ALREADY_FINISHED => {
                let (notes, why) = (output.notes(), &failure.message);
                notes.warning(format_args!("the signal has no effect: {why}"));
                Ok(())
            }
            ended => ended,
        }
    });
    let ended = sending.await;
    match (&ended, kind) {
        (Ok(()), Some(_)) => output.human("delivered")?,
        (Ok(()), None) => output.word(steered.summary("signalled"))?,
        (Err(_), _) => {}
    }
    let signalled = Signalled {
        steered,
        request: words.name,
        kind: signal_kind,
        delivered: ended.is_ok(),
    };
    output.document("signal", signalled, ended.as_ref().err())?;
    ended.map_err(Stop::Told)
}

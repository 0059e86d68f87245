//! Prints each state change of one link.

use std::time::SystemTime;

use clap::Args;
use nacp::link::Cause;
use nacp::{LinkChange, LinkState, LinkWatch};
use serde::Serialize;

use crate::client::dial::{Plan, Session};
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Format, Output, Tone};

const EXAMPLES: &str = "\
Examples:
  nacp-cli watch weather@host:7420       a line for each change, until Ctrl-C
  nacp-cli watch --json host:7420 | jq -r .state
  nacp-cli watch -n 1 host:7420          only the first change

It reconnects automatically, and exits with 6 when the link is dropped: the peer
unregistered, or did not return within the grace period of 120 s.";

/// Watch the link to an app: one line per change
#[derive(Debug, Clone, Args)]
#[command(hide = true, after_long_help = EXAMPLES)]
pub(crate) struct WatchArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Stop after N changes
    #[arg(short = 'n', long, value_name = "N")]
    pub(crate) count: Option<u64>,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

#[derive(Serialize)]
struct Change {
    time: String,
    app: String,
    state: &'static str,
    cause: &'static str,
    /// Of `online`: whether an earlier link went on.
    resumed: Option<bool>,
    gateway: bool,
}

pub(crate) async fn run(
    args: WatchArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let session = Session::start(&plan, |builder| builder).await?;
    let session = session.reconnecting();
    let mut changes = session.node.watch_links();
    let watching = watch(&session, &plan, &mut changes, args.count, output);
    let ended = interrupt.guard("watch", watching).await;
    session.close(interrupt).await;
    ended
}

async fn watch(
    session: &Session,
    plan: &Plan,
    changes: &mut LinkWatch,
    count: Option<u64>,
    output: &mut Output,
) -> Result<(), Stop> {
    let peer = session.connect(plan.deadline()).await?;
    output.row(&[&"time", &"app", &"state", &"cause"])?;
    let mut shown = 0;
    while count.is_none_or(|count| shown < count) {
        let Some(change) = changes.next().await else {
            return Err(Failure::local("watch", "the node has ended").into());
        };
        if change.app != peer {
            // The gateway in front of the app has a link too.
            continue;
        }
        show(&change, output)?;
        shown += 1;
        if change.state == LinkState::Dropped {
            let message = format!("the link to {} is dropped", change.app);
            return Err(Failure::new(Exit::LinkLost, "watch", "peer-gone", message).into());
        }
    }
    Ok(())
}

fn show(change: &LinkChange, output: &mut Output) -> std::io::Result<()> {
    let (tone, state) = match change.state {
        LinkState::Online => (Tone::Good, "online"),
        LinkState::Offline => (Tone::Doubtful, "offline"),
        LinkState::Dropped => (Tone::Bad, "dropped"),
    };
    let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
    let cause = cause(change.cause);
    let app = &change.app;
    match output.format() {
        Format::Human => {
            let resumed = match change.resumed {
                Some(true) => ", resumed",
                Some(false) | None => "",
            };
            let word = tone.paint(format!("{state:<7}"));
            output.human(format_args!("{time} {word} {app} ({cause}{resumed})"))
        }
        Format::Csv => output.row(&[&time, app, &state, &cause]),
        Format::Json | Format::Ndjson => output.record(
            "watch-change",
            Change {
                time,
                app: app.as_str().to_owned(),
                state,
                cause,
                resumed: change.resumed,
                gateway: change.is_gateway,
            },
        ),
    }
}

/// Keeps the spelling that `nacp-cli/watch-change/1` was released with.
fn cause(cause: Cause) -> &'static str {
    if cause == Cause::HeartbeatTimeout {
        "beat-timeout"
    } else {
        cause.as_str()
    }
}

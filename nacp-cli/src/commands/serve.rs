//! An app to test against.

mod abilities;
mod countdown;
mod flood;
mod friend;
mod lifecycle;
mod queues;
mod record;
mod reports;
mod sender;
mod trouble;
mod watcher;

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::NApp;
use nacp::monitor::{Cause, LinkChange, LinkWatch};
use nacp::proto::AppId;
use tokio::time::{MissedTickBehavior, interval};

use crate::client::audience::AudienceArgs;
use crate::client::target::Place;
use crate::client::tls::TlsArgs;
use crate::error::failure::{Failure, Stop};
#[cfg(feature = "server")]
use crate::service::store_file::open_store_file;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::duration::duration;
use crate::value::share::share;
use friend::Friend;
use lifecycle::LifecycleArgs;
use record::Record;
use trouble::Trouble;
use watcher::Watcher;

const EXAMPLES: &str = r#"Examples:
  nacp-cli serve                 on 127.0.0.1:7420, loopback only
  nacp-cli serve '[::]:7420' --everybody    for any client, IPv6 and IPv4
  nacp-cli serve 127.0.0.1:0     on a free port, printed on the first line
  nacp-cli serve --store jobs    keyed jobs resume after a restart
  nacp-cli serve --watch --heartbeat 2s --grace 5s    see links time out

On tls:// with --keys or --ca, clients must present a certificate for their app
id, and each has its own jobs: see `nacp-cli keys --help`. Otherwise only this
machine is served, also behind a proxy, unless --everybody is given. unix:PATH
and, for browsers, ws://HOST:PORT are also supported.

Abilities: echo returns its argument; add takes {"a":1,"b":2}; sleep takes
{"ms":500}; fail takes {"error":".."} and always fails; sink returns the size of
its argument in bytes.

Jobs: countdown takes {"from":5,"ms":500}, reports each number, and accepts
pause, resume, abort and a number as input; flood emits events for `bench`; cat
returns its input stream, for `call cat --pipe`. The server also emits
clock:tick every second.

--watch prints each link's state changes, warnings and queue depths, instead of
logging its warnings. Depths are sampled every 100 ms. In a terminal, r sends a
numbered request to each app and n emits a numbered notify, which
`nacp-cli watch --messages` receives. Suspend that command with Ctrl-Z to see
the queues fill."#;

/// Run a test server
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ServeArgs {
    /// Listen address; 0 picks a free port
    #[arg(
        value_name = "[SCHEME://]HOST:PORT",
        default_value = "127.0.0.1:7420",
        value_parser = Place::to_listen_on
    )]
    pub(crate) listen: Place,

    /// The server's app id
    #[arg(
        long = "as",
        env = "NACP_AS",
        hide_env = true,
        value_name = "APP",
        default_value = "nacp-cli-serve"
    )]
    pub(crate) own: AppId,

    #[command(flatten)]
    pub(crate) tls: TlsArgs,

    #[command(flatten)]
    pub(crate) audience: AudienceArgs,

    /// Allow WebSocket pages from this origin as well as loopback; `*` allows any
    #[arg(long = "origin", value_name = "ORIGIN")]
    pub(crate) origins: Vec<String>,

    /// Persist keyed jobs in this file, to resume after a restart
    #[arg(long, value_name = "FILE")]
    #[arg(hide = cfg!(not(feature = "server")))]
    pub(crate) store: Option<PathBuf>,

    /// Also relay messages between connected apps, as `nacp-cli gateway` does
    #[arg(long, hide_short_help = true)]
    pub(crate) gateway: bool,

    /// Delay every response
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) latency: Option<Duration>,

    /// Fraction of requests to fail: 0.05 or 5%
    #[arg(long, value_name = "SHARE", default_value = "0", value_parser = share)]
    pub(crate) error_rate: f64,

    /// Print each link's state, queues and warnings
    #[arg(long)]
    pub(crate) watch: bool,

    #[command(flatten)]
    pub(crate) lifecycle: LifecycleArgs,
}

pub(crate) async fn run(
    args: ServeArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    (args.tls).check_to_listen(&args.own, std::slice::from_ref(&args.listen))?;
    let (tls, has_ca) = (args.tls.to_tls(&args.own), args.tls.knows_apps());
    let builder = NApp::builder(args.own).listen(args.listen).tls(tls);
    let mut builder = args.lifecycle.apply_to(builder.origins(args.origins));
    if args.gateway {
        builder = builder.gateway();
    }
    #[cfg(not(feature = "server"))]
    if args.store.is_some() {
        return Err(Failure::usage(crate::error::features::missing("--store", "server")).into());
    }
    #[cfg(feature = "server")]
    if let Some(file) = &args.store {
        builder = builder.jobs(open_store_file(file)?);
    }
    let builder = args.audience.apply_to(builder, has_ca);
    let trouble = Trouble {
        latency: args.latency,
        error_rate: args.error_rate,
    };
    let friend = Friend::start(builder, trouble).await?;
    let changes = friend.node().watch_links();
    let watcher = args
        .watch
        .then(|| Watcher::new(friend.node()))
        .transpose()?;
    let target = friend.target()?;
    let listening = Record::Listening {
        app: friend.node().app_id().as_str().to_owned(),
        address: target.address.to_string(),
        target: target.to_string(),
    };
    listening.print(output)?;
    output.notes().note(
        "abilities echo, add, sleep, fail, sink; jobs countdown, flood, cat; emits clock:tick \
         every second; Ctrl-C to stop",
    );
    let printing = async {
        match watcher {
            Some(watcher) => watcher.run(output).await,
            None => note_changes(changes, output).await,
        }
    };
    let stop = tokio::select! {
        biased;
        () = interrupt.times(1) => Failure::interrupted("serve").into(),
        never = tick(friend.node()) => match never {},
        Err(stop) = printing => stop,
    };
    friend.close(interrupt).await;
    Err(stop)
}

async fn tick(node: &NApp) -> Infallible {
    let mut ticks = interval(Duration::from_secs(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut tick = 0_u64;
    loop {
        ticks.tick().await;
        // A number can always be encoded.
        let _ = node.emit("clock:tick", &tick);
        tick += 1;
    }
}

async fn note_changes(mut changes: LinkWatch, output: &mut Output) -> Result<Infallible, Stop> {
    loop {
        note_change(&changes.next().await.ok_or_else(ended)?, output)?;
    }
}

fn note_change(change: &LinkChange, output: &mut Output) -> std::io::Result<()> {
    let state = change.state.as_str();
    if output.is_human() {
        let now = if change.cause == Cause::Unregistered {
            "has left".to_owned()
        } else {
            format!("is {state}")
        };
        output.notes().note(format_args!("{} {now}", change.app));
    }
    let record = Record::Link {
        app: change.app.as_str().to_owned(),
        state,
        resumed: change.resumed,
        cause: change.cause.as_str(),
    };
    record.print_json(output)
}

fn ended() -> Failure {
    Failure::local("serve", "the app has ended")
}

//! Serves the web console.

use std::io::IsTerminal as _;
use std::net::Ipv4Addr;
use std::sync::Arc;

use clap::Args;
use serde::Serialize;
use tokio::net::TcpListener;

use crate::client::dial::Plan;
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::console::{Page, browser};
use crate::error::failure::{Failure, Stop};
use crate::service::http;
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;

const EXAMPLES: &str = "\
Examples:
  nacp-cli console               the app that `nacp-cli serve` runs
  nacp-cli console host:7420     another app, a gateway or a hub
  nacp-cli console --no-open     print the URL without opening a browser

The page shows jobs, links, events, handlers and dropped messages. At a hub it
adds finished jobs, attempts, logs and workers. At a gateway it lists the jobs
of up to 32 apps together, or of one that you select.

It is served on loopback while this command runs. Its URL contains a secret that
grants this command's permissions. With --as 'PREFIX/*' each tab has its own
id; with a fixed id only the tab that you use is connected.";

/// Show an app in the browser
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ConsoleArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420, where `serve` listens]
    #[arg(id = "place", value_name = "TARGET")]
    pub(crate) target: Option<Target>,

    /// Port of the page; 0 picks a free port
    #[arg(long, default_value_t = 0)]
    pub(crate) port: u16,

    /// Do not open a browser
    #[arg(long)]
    pub(crate) no_open: bool,

    #[command(flatten)]
    pub(crate) dial: DialArgs,
}

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Record {
    Listening { url: String, target: String },
}

pub(crate) async fn run(
    args: ConsoleArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::new(&args.dial, args.target.as_ref())?;
    let failure = |error: std::io::Error| Failure::local("listen", error.to_string());
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await;
    let listener = listener.map_err(failure)?;
    let addr = listener.local_addr().map_err(failure)?;
    let target = plan.target.to_string();
    let page = Arc::new(Page::new(plan));
    let url = page.url(addr);
    output.human(&url)?;
    let listening = Record::Listening {
        url: url.clone(),
        target,
    };
    output.record("console-event", listening)?;
    let opened = if args.no_open || !std::io::stdout().is_terminal() {
        None
    } else {
        browser::open(&url)
    };
    output
        .notes()
        .note("this URL grants access, so keep it private; press Ctrl-C to stop");
    let respond = move |request| Arc::clone(&page).respond(request);
    tokio::select! {
        () = http::serve(listener, respond) => {}
        () = interrupt.times(1) => {}
    }
    drop(opened);
    Err(Failure::interrupted("console").into())
}

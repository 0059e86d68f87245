//! The web console. The page is itself an app, and this command proxies its WebSocket to the target unchanged.

mod browser;
mod files;
mod page;

use std::io::IsTerminal as _;
use std::net::Ipv4Addr;
use std::sync::Arc;

use serde::Serialize;
use tokio::net::TcpListener;

use crate::args::ConsoleArgs;
use crate::dial::Plan;
use crate::failure::{Failure, Stop};
use crate::http;
use crate::interrupt::Interrupt;
use crate::output::Output;

use page::Page;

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

//! Writes a spool in format 1, then closes it or sends itself SIGKILL. Prints the id of each call.
//!
//! `tests/compat/store/record` builds this against a released version.

use std::env;
use std::process::{self, Command};
use std::time::Duration;

use anyhow::{Result, bail};
use nacp::service::Client;
use nacp::{HandlerError, NApp};
use nacp_spool::{Overflow, Spool};

async fn report(text: String) -> Result<(), HandlerError> {
    match text.as_str() {
        "refused" => Err(HandlerError::permanent("out of range")),
        _ => Ok(()),
    }
}

async fn send(spool: &Spool, client: &Client, text: &str) -> Result<()> {
    let call = client.request::<(), HandlerError>("report", &text);
    let call = call.header("tenant", "north").timeout(Duration::from_secs(90));
    println!("{} {text}", spool.send(call).await?);
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [ending, folder] = args.as_slice() else {
        bail!("usage: write_spool drain|kill FOLDER");
    };
    let server = NApp::builder("billing").ability("report", report);
    let server = server.listen("127.0.0.1:0").start().await?;
    let app = NApp::builder("meter").start().await?;
    app.connect(server.listen_addrs()[0]).await?;
    let open = || Spool::builder(&app, folder).max_records(3).overflow(Overflow::Evict).open();

    let (spool, billing) = (open().await?, Client::new(&app, "billing"));
    send(&spool, &billing, "delivered").await?;
    send(&spool, &billing, "refused").await?;
    spool.wait_empty().await?;
    server.terminate().await;
    for text in ["evicted", "first", "second", "third"] {
        send(&spool, &Client::new(&app, "archive"), text).await?;
    }
    // This saves the removals, which a kill could otherwise undo.
    spool.close().await?;

    let spool = open().await?;
    send(&spool, &billing, "waiting").await?;
    send(&spool, &Client::any(&app), "anywhere").await?;
    if ending == "kill" {
        let pid = process::id().to_string();
        Command::new("kill").args(["-9", &pid]).status()?;
        bail!("still running after SIGKILL");
    }
    Ok(spool.close().await?)
}

//! The processes that `tests/reconnects/deploys/fleet.rs` starts. Each ends with its input, and logs events as lines of its output.

use std::io::{self, Write as _};
use std::process;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use nacp::middleware::Incoming;
use nacp::{HandlerError, NApp, Payload};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines, Stdin};
use tokio::sync::Notify;

use crate::depot::{self, DepotClient};
use crate::{describe, execute};

/// Longer than the test's own deadline, so that a drain that needs its limit fails the test.
const DRAIN_LIMIT: Duration = Duration::from_secs(600);
/// The items of each stream. They exceed the credit that comes with its request.
const SIZES: &str = "3x500";

/// Set if the next request that starts is to begin the drain, and to run until `RELEASE`.
static IS_DRAIN_DUE: AtomicBool = AtomicBool::new(false);
static DRAIN: Notify = Notify::const_new();
static RELEASE: Notify = Notify::const_new();

type Input = Lines<BufReader<Stdin>>;

pub(crate) async fn run(role: &str, name: &str, args: &[String]) -> Result<()> {
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    match (role, args) {
        ("server", [address]) => serve(name, address, input).await,
        ("client", [server, targets @ ..]) => send(name, server, targets, input).await,
        ("gateway", [address]) => {
            let gateway = NApp::builder(name).gateway().listen(address.as_str());
            let _gateway = gateway.start().await?;
            input.next_line().await?;
            Ok(())
        }
        _ => bail!("unknown role: {role} {args:?}"),
    }
}

/// Writes a line in one piece, since all processes share the pipe.
fn log(event: &str) {
    let line = format!("{} {event}\n", process::id());
    // This fails only once the test has ended.
    let _ = io::stdout().write_all(line.as_bytes());
}

/// Listens on `address`, or dials it if it names a gateway. A line of input begins the drain, which lasts until the input ends.
async fn serve(name: &str, address: &str, mut input: Input) -> Result<()> {
    let builder = NApp::builder(name)
        .handlers(depot::handlers().wrap(record_tenant))
        .ability("plain", record);
    let app;
    if address.contains('@') {
        app = builder.start().await?;
        app.connect(address).forever()?;
    } else if address.starts_with("ws://") {
        // Its clients come through a reverse proxy.
        app = builder.admit_everybody().listen(address).start().await?;
    } else {
        app = builder.listen(address).start().await?;
    }
    input.next_line().await?;
    IS_DRAIN_DUE.store(true, Ordering::Relaxed);
    tokio::select! {
        () = DRAIN.notified() => log("draining"),
        _ = input.next_line() => return Ok(()),
    }
    tokio::join!(app.drain(DRAIN_LIMIT), async {
        let _ = input.next_line().await;
        RELEASE.notify_one();
    });
    log("drained");
    Ok(())
}

async fn record(id: String) -> Result<String, HandlerError> {
    log(&format!("started {id}"));
    if IS_DRAIN_DUE.swap(false, Ordering::Relaxed) {
        DRAIN.notify_one();
        RELEASE.notified().await;
    }
    Ok(id)
}

async fn record_tenant(request: Incoming) -> Result<Payload, HandlerError> {
    let id = request.headers().get("tenant").cloned();
    record(id.unwrap_or_default()).await?;
    request.proceed().await
}

/// Sends a request for each line `ID KIND` to `server`, which may be `any`.
async fn send(name: &str, server: &str, targets: &[String], mut input: Input) -> Result<()> {
    let app = NApp::builder(name).start().await?;
    for target in targets {
        app.connect(target.as_str()).forever()?;
    }
    while let Some(line) = input.next_line().await? {
        let (id, kind) = line.split_once(' ').context("no kind")?;
        let (app, [server, id, kind]) = (app.clone(), [server, id, kind].map(str::to_owned));
        tokio::spawn(async move {
            log(&format!("sent {id}"));
            match request(&app, &server, &id, &kind).await {
                Ok(None) => log(&format!("succeeded {id}")),
                Ok(Some(reply)) => log(&format!("failed {id} {reply}")),
                Err(error) => log(&format!("failed {id} {}", describe(&error))),
            }
        });
    }
    Ok(())
}

/// Returns the reply if it is wrong, as that of a failed download is.
async fn request(app: &NApp, server: &str, id: &str, kind: &str) -> Result<Option<String>> {
    let client = match server {
        "any" => DepotClient::any(app),
        _ => DepotClient::new(app, server),
    };
    let client = client.with_header("tenant", id);
    let (reply, expected): (String, _) = match kind {
        // Only a call without headers has the compact form, whose ACK is deferred.
        "plain" if server == "any" => (app.request_any(kind, id).await?, id),
        "plain" => (app.request(server, kind, id).await?, id),
        "call" => (execute(&client, "divide", "42 6").await?, "7"),
        "job" => (client.count(1).await?, "counted to 1"),
        _ => (execute(&client, kind, SIZES).await?, SIZES),
    };
    Ok((reply != expected).then(|| reply.trim_start_matches(" then ").to_owned()))
}

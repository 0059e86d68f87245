//! A process that its operating system stops for a while, as a laptop does.

use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use nacp::{HandlerError, NApp, Reconnect};
use nacp_test_support::faults::Flow;

use crate::support::{Net, Outcome, until};

const LIMIT: Duration = Duration::from_secs(1);
const TARGET: &str = "NACP_TEST_TARGET";

/// That process, where it is told whom to call.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "not a test: the entry point of a child process"]
async fn subprocess_main() -> Outcome {
    let target = std::env::var(TARGET)?;
    let client = NApp::builder("client").ack_timeout(LIMIT);
    let client = client.heartbeat_interval(None).reconnect(Reconnect::OFF);
    let client = client.start().await?;
    client.connect(target).await?;
    loop {
        client.request::<()>("server", "count", &()).await?;
    }
}

fn kill(child: &Child, signal: &str) {
    let status = Command::new("sh")
        .args(["-c", &format!("kill {signal} {}", child.id())])
        .status();
    assert!(status.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_stopped_past_a_limit_reads_its_acks_before_it_judges() -> Outcome {
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let server = Net::Tcp
        .server("server")
        .ability("count", move |(): ()| {
            counted.fetch_add(1, Ordering::Relaxed);
            async { Ok::<_, HandlerError>(()) }
        })
        .start()
        .await?;
    let line = Net::Tcp.line_to(&server).await;
    let mut child = Command::new(std::env::current_exe()?)
        .args(["--ignored", "--exact", "stopped::subprocess_main"])
        .env(TARGET, line.target())
        .stdout(Stdio::null())
        .spawn()?;
    let count = || calls.load(Ordering::Relaxed);
    until("the first call", || count() > 0).await;
    line.down(Flow::Hold);
    // One call is out, and its ACK on the way.
    tokio::time::sleep(LIMIT / 10).await;
    kill(&child, "-STOP");
    line.down(Flow::Pass);
    tokio::time::sleep(LIMIT * 3 / 2).await;
    let before = count();
    kill(&child, "-CONT");
    until("another call", || count() > before).await;
    child.kill()?;
    child.wait()?;
    Ok(())
}

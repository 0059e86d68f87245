//! A process that its operating system stops for a while, as a laptop does.

use std::time::Duration;

use nacp::HandlerError;
use nacp::connection::Reconnect;
use nacp_test_support::faults::Flow;
use nacp_test_support::wire::Wire;
use tokio::time::{advance, sleep};

use crate::support::{Net, Outcome, under_way, within};

const LIMIT: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_process_stopped_past_a_limit_reads_its_acks_before_it_judges() -> Outcome {
    let net = Net::Wire(Wire::default());
    let echo = async |n: u32| Ok::<_, HandlerError>(n);
    let server = net.server("server").ability("echo", echo).start().await?;
    let line = net.line_to(&server).await;
    let client = net
        .node("client")
        .ack_timeout(LIMIT)
        .heartbeat_interval(None)
        .reconnect(Reconnect::OFF)
        .start()
        .await?;
    client.connect(line.target()).await?;
    line.down(Flow::Hold);
    let call = under_way(client.request::<u32>("server", "echo", &1));
    sleep(LIMIT / 10).await;
    // The process sees its clock jump. In the worst case its timers then run before it reads.
    advance(LIMIT * 3 / 2).await;
    sleep(Duration::from_millis(1)).await;
    line.down(Flow::Pass);
    assert_eq!(within("the answer", call).await??, 1);
    Ok(())
}

//! Once a driver runs, its futures work on a thread that is not tokio's.

use std::assert_matches;
use std::pin::{Pin, pin};
use std::sync::{Arc, mpsc};

use async_trait::async_trait;
use futures_util::FutureExt as _;
use nacp_jobs::Submission;
use nacp_link::{DialError, Undelivered};
use nacp_proto::RequestKind;
use nacp_runtime::{Admission, Applicant, ConnectError, RegisterPolicy, Registration};
use nacp_test_support::deadline::block_on;
use nacp_test_support::wire::Wire;
use tokio::runtime::Runtime;

use crate::support::{App, MS, Net, ability, job, request, result};

/// Needs tokio, as a policy that asks another service does.
struct Policy;

#[async_trait]
impl RegisterPolicy for Policy {
    async fn decide(&self, _: &Applicant) -> Admission {
        tokio::spawn(async { Admission::admit() }).await.unwrap()
    }
}

fn start(handlers: Vec<Registration>) -> (Runtime, App, App) {
    let (runtime, net) = (
        Runtime::new().unwrap(),
        Net(Arc::new(Wire::default()), "here"),
    );
    let server = net.server_with(handlers, |options| options.policy = Some(Arc::new(Policy)));
    let server = runtime.block_on(server);
    let client = runtime.block_on(server.client("client"));
    (runtime, server, client)
}

#[test]
fn requests_keep_their_time_limits() {
    let (sender, invocations) = mpsc::channel();
    let hang = ability("hang", move |ctx, _| {
        sender.send(ctx).unwrap();
        std::future::pending()
    });
    let (_runtime, _, client) = start(vec![hang, job("echo", async |_, n| n)]);
    let mut call = request(RequestKind::Ability, "hang", 0);
    call.limit = Some(1500 * MS);
    let mut call = pin!(client.request(call));
    assert!((&mut call).now_or_never().is_none());
    block_on(invocations.recv_timeout(20_000 * MS).unwrap().abandoned());
    assert_eq!(block_on(call).undelivered(), Some(Undelivered::Timeout));

    let mut job = request(RequestKind::Event, "echo", 7);
    job.limit = Some(20_000 * MS);
    let job = block_on(client.submit(Submission::new(job))).unwrap();
    assert_eq!(block_on(result(&job)), Ok(7));
}

#[test]
fn a_connect_tries_several_addresses() {
    let (_runtime, server, client) = start(Vec::new());
    assert_eq!(block_on(client.disconnect(server.app_id())), Ok(()));
    let connect = client.connect("server@absent,here".parse().unwrap(), client.dial_options());
    assert_eq!(block_on(connect).unwrap(), *server.app_id());
}

#[test]
fn a_connect_that_keeps_trying_ends_with_the_runtime() {
    let (runtime, _, client) = start(Vec::new());
    let (mut dial, (sender, dials)) = (client.dial_options(), mpsc::channel());
    dial.keeps_trying = true;
    dial.stages = nacp_net::Stages::new(move |_| _ = sender.send(()));
    let target = "other@absent".parse().unwrap();
    let thread = std::thread::spawn(move || block_on(client.connect(target, dial)));
    for _ in 0..2 {
        dials.recv_timeout(20_000 * MS).unwrap();
    }
    drop(runtime);
    let error = thread.join().unwrap().unwrap_err();
    assert_matches!(
        error,
        ConnectError::Register(DialError::Terminated),
        "{error}"
    );
}

#[test]
fn a_policy_is_revised_on_the_runtime() {
    let (_runtime, server, _) = start(Vec::new());
    assert_eq!(block_on(server.revise_policy()).len(), 0);
    assert_eq!(server.info().peers, 1);
}

#[test]
fn an_app_drains_and_terminates_with_and_without_its_runtime() {
    let work = job("work", async |ctx, n| ctx.interrupted().map(|_| n).await);
    let (runtime, server, client) = start(vec![work, ability("echo", async |_, n| n)]);
    let _job = block_on(client.run("work", 0));
    assert_eq!(block_on(client.call("echo", 1)), Ok(1));
    block_on(server.finish_jobs(MS));
    block_on(server.drain_all(MS));
    assert_eq!(server.jobs().len(), 1);
    block_on(server.terminate());
    assert_eq!(server.links().len(), 0);
    drop(runtime);
    block_on(client.drain_all(std::time::Duration::MAX));
    // Programs may rely on this bound.
    let terminating: Pin<Box<dyn Future<Output = _> + Sync>> = Box::pin(client.terminate());
    block_on(terminating);
}

use std::time::Duration;

use nacp::monitor::LinkState;
use nacp::{HandlerError, JobContext, NApp, Payload};
use nacp_test_support::nats::Server;

use crate::support::{Outcome, discovers, gateway, node, target, until, within};

async fn count(ctx: JobContext, up_to: u64) -> Result<u64, HandlerError> {
    for n in 1..=up_to {
        ctx.progress_and_wait(&n).await?;
    }
    Ok(up_to)
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn apps_at_two_gateways_call_each_other_and_do_jobs() -> Outcome {
    let server = Server::start().await;
    let (one, two) = (gateway(&server).await?, gateway(&server).await?);
    let echo = async |bytes: Payload| Ok::<_, HandlerError>(bytes);
    let b = node("b").ability("echo", echo).job("count", count);
    let (a, b) = (node("a").start().await?, b.start().await?);
    a.connect(target(&one)).await?;
    b.connect(target(&two)).await?;

    discovers(&a, "b").await;
    let small = a.request::<u32>("b", "echo", &7);
    assert_eq!(within("the answer", small).await?, 7);
    let mut job = within("the job", a.run("b", "count", &50)).await?;
    for n in 1..=50 {
        let item = within("an item", job.next()).await.ok_or("there is one")?;
        assert_eq!(item.decode::<u64>()?, n);
    }
    assert_eq!(within("the result", job.response::<u64>()).await?, 50);

    // Many times the message limit of NATS.
    let large = Vec::from_iter(0..251_u8).repeat((20 << 20) / 251);
    let large = Payload::byte_string(large);
    let echoed = a.request_raw("b", "echo", large.clone());
    let echoed = within("the large answer", echoed).await?;
    assert!(echoed == large);

    // Each gateway tells of all.
    let members = within("the members", a.members()).await;
    let names: Vec<_> = members.iter().map(|member| member.app.as_str()).collect();
    assert_eq!(names, ["b", "gateway"]);
    assert_eq!(
        within("a worker", a.request_any::<u32>("echo", &8)).await?,
        8
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn an_app_whose_gateway_is_gone_goes_on_by_another() -> Outcome {
    let server = Server::start().await;
    let (one, two) = (gateway(&server).await?, gateway(&server).await?);
    let b = node("b").job("count", count).start().await?;
    let a = node("a").start().await?;
    a.connect(target(&one)).await?;
    let either = format!("{},{}", target(&two), one.listen_addrs()[0]);
    b.connect(either).await?;
    discovers(&a, "b").await;
    let mut job = within("the job", a.run("b", "count", &10_000)).await?;
    within("an item", job.next()).await.ok_or("there is one")?;
    two.terminate_now();
    while within("an item", job.next()).await.is_some() {}
    assert_eq!(within("the result", job.response::<u64>()).await?, 10_000);
    Ok(())
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn without_nats_apps_of_one_gateway_go_on_and_the_others_when_it_is_back() -> Outcome {
    let mut server = Server::start().await;
    let (one, two) = (gateway(&server).await?, gateway(&server).await?);
    let echo = async |n: u32| Ok::<_, HandlerError>(n);
    let a = node("a").start().await?;
    let near = node("near").ability("echo", echo).start().await?;
    let far = node("far").ability("echo", echo).start().await?;
    a.connect(target(&one)).await?;
    near.connect(target(&one)).await?;
    far.connect(target(&two)).await?;
    discovers(&a, "far").await;
    assert_eq!(within("far", a.request::<u32>("far", "echo", &1)).await?, 1);
    let mut members = within("the members", a.watch_members()).await;
    server.kill();
    assert_eq!(
        within("near", a.request::<u32>("near", "echo", &2)).await?,
        2
    );
    let waiting = tokio::spawn(a.request::<u32>("far", "echo", &3).into_future());
    let change = within("the end of the lease", members.next()).await;
    let change = change.ok_or("the app has terminated")?;
    assert_eq!((change.app.as_str(), change.member), ("far", None));
    assert!(!waiting.is_finished());
    server.restart();
    assert_eq!(within("far again", waiting).await??, 3);
    Ok(())
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn a_name_is_owned_once_in_the_whole_network() -> Outcome {
    let server = Server::start().await;
    let (one, two) = (gateway(&server).await?, gateway(&server).await?);
    let first = node("same").start().await?;
    first.connect(target(&one)).await?;
    let witness = node("witness").start().await?;
    witness.connect(target(&two)).await?;
    discovers(&witness, "same").await;
    within("the first", witness.introduce("same")).await?;

    let second = node("same").start().await?;
    let refused = within("the refusal", second.connect(target(&two))).await;
    // Whether it is told why depends on what is under way when its time is over.
    assert!(refused.is_err(), "{refused:?}");
    // When the first has gone, the name is free.
    first.terminate().await;
    within("the second", second.connect(target(&two))).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn of_two_that_come_at_one_moment_one_stays() -> Outcome {
    let server = Server::start().await;
    let (one, two) = (gateway(&server).await?, gateway(&server).await?);
    let (a, b) = (node("same").start().await?, node("same").start().await?);
    let _ = tokio::join!(a.connect(target(&one)), b.connect(target(&two)));
    let is_there = |gateway: &NApp| {
        let link = gateway.link(&"same".parse().unwrap());
        link.is_some_and(|link| link.state == LinkState::Online)
    };
    let is_one = || is_there(&one) != is_there(&two);
    until("one of them", Duration::from_secs(10), is_one).await;
    Ok(())
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn a_gateway_begins_before_nats_does_and_ends_without_it() -> Outcome {
    let mut server = Server::start().await;
    server.kill();
    let (one, two) = (gateway(&server).await?, gateway(&server).await?);
    let (a, b) = (node("a").start().await?, node("b").start().await?);
    a.connect(target(&one)).await?;
    b.connect(target(&two)).await?;
    server.restart();
    discovers(&a, "b").await;
    within("the other", a.introduce("b")).await?;
    server.kill();
    within("the end", one.terminate()).await;
    within("the end", two.terminate()).await;
    Ok(())
}

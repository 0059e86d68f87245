//! The spool of `ann/laptop`, with a delivered call, a dead letter, a call in flight and a queued one.

use std::iter;
use std::time::Duration;

use anyhow::{Context as _, Result};
use nacp::{AbilityContext, HandlerError, NApp};
use nacp_spool::{CallId, Spool};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::timeout;

use super::{Host, Mode, connected};
use crate::spool::copy;

#[tokio::main(flavor = "current_thread")]
async fn check(mode: Mode, ending: &str) -> Result<()> {
    let name = mode.name();
    let (folder, printed) = copy("0.2.7", &format!("owners-spool-{name}-{ending}"))?;
    let (sender, mut receiver) = unbounded_channel();
    let record = move |ctx: AbilityContext, host: Host| {
        let (stage, id) = (&ctx.headers()["stage"], CallId::of(ctx.headers()).unwrap());
        let user = ctx.user().map(|user| user.to_string());
        sender.send((format!("{stage} {id}"), host, user)).unwrap();
        async { Ok::<_, HandlerError>(()) }
    };
    let server = mode.server()?.ability("record", record).start().await?;
    let app = connected(NApp::builder("ann/laptop"), &server).await?;
    let spool = Spool::builder(&app, folder.path())
        .strict_order()
        .open()
        .await?;
    timeout(Duration::from_secs(60), spool.wait_empty()).await??;

    let status = spool.status();
    assert_eq!((status.dead_letters, status.damaged), (1, 0));
    let letter = spool.dead_letters().next().await?.context("no letter")?;
    assert_eq!(letter.error, "failed: unknown host");
    assert_eq!(letter.argument.decode::<Host>()?, Host::argument(2));
    spool.retry([letter]).await?;
    timeout(Duration::from_secs(60), spool.wait_empty()).await??;

    // The first call had been delivered.
    let sent = Vec::from_iter(printed.lines());
    let user = (mode != Mode::Open).then(|| "user:ann".to_owned());
    let call = |number: u8| {
        let stage_and_id = sent[usize::from(number) - 1].to_owned();
        (stage_and_id, Host::argument(number), user.clone())
    };
    let received = Vec::from_iter(iter::from_fn(|| receiver.try_recv().ok()));
    assert_eq!(received, [3, 4, 2].map(call));
    Ok(spool.close().await?)
}

test_endings!(open, |ending| check(Mode::Open, ending));
test_endings!(policy, |ending| check(Mode::Policy, ending));
test_endings!(private, |ending| check(Mode::Private, ending));
test_endings!(isolated, |ending| check(Mode::Isolated, ending));

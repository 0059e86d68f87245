//! Results that come in parts, none of which is ever skipped (specification, section 15).

use nacp::jobs::Signal;
use nacp::{HandlerError, JobContext, RequestError, SendError, Undelivered};

use crate::support::{Heard, Net, Outcome, target, until, within};

/// Hands over 1 to `n`, each behind a report, and hears when each was taken.
async fn parts(taken: Heard, ctx: JobContext, n: u32) -> Result<u32, HandlerError> {
    for part in 1..=n {
        ctx.progress(&0)?;
        ctx.part(&part).await?;
        taken.push(part);
    }
    Ok(n)
}

over_both! {
    async fn a_part_keeps_its_handler_waiting_until_it_is_read(net: Net) -> Outcome {
        let taken = Heard::default();
        let worker = net.server("worker").job("parts", (taken.clone(), parts)).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let mut job = client.run("worker", "parts", &3).await?;
        for part in 1..=3 {
            let report = within("a report", job.next()).await.ok_or("a report")?;
            assert_eq!((report.is_part, report.decode::<u32>()?), (false, 0));
            client.heartbeat("worker").await?;
            assert_eq!(taken.len(), part as usize - 1);
            let item = within("a part", job.next()).await.ok_or("a part")?;
            assert_eq!((item.is_part, item.missed, item.decode::<u32>()?), (true, Some(0), part));
        }
        assert_eq!(within("the end", job.next()).await, None);
        assert_eq!(job.response::<u32>().await?, 3);
        Ok(())
    }

    async fn whoever_waits_for_the_answer_alone_holds_no_part_up_and_can_read_them_later(net: Net) -> Outcome {
        let taken = Heard::default();
        let worker = net.server("worker").job("parts", (taken, parts)).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        for key in [None, Some("a")] {
            let request = client.run("worker", "parts", &3);
            let request = match key {
                Some(key) => request.key(key),
                None => request,
            };
            let mut job = request.await?;
            assert_eq!(within("the answer", job.response::<u32>()).await?, 3);
            let mut read = Vec::new();
            while let Some(item) = job.next().await {
                if item.is_part {
                    read.push(item.decode::<u32>()?);
                }
            }
            assert_eq!(read, [1, 2, 3]);
        }
        Ok(())
    }

    async fn whoever_does_not_take_a_part_ends_alone_and_the_job_goes_on_for_others(net: Net) -> Outcome {
        let both_wait = std::sync::Arc::new(tokio::sync::Notify::new());
        let job = async |both_wait: std::sync::Arc<tokio::sync::Notify>, ctx: JobContext, (): ()| {
            both_wait.notified().await;
            ctx.part(&vec![7_u8; 100_000]).await?;
            Ok::<_, HandlerError>(())
        };
        let worker = net.server("worker").job("large", (both_wait.clone(), job)).start().await?;
        let large = net.node("large").start().await?;
        large.connect(target(&worker)).await?;
        let mut job = large.run("worker", "large", &()).key("a").await?;
        job.accepted().await?;
        let small = net.node("small").max_message_bytes(10_000).start().await?;
        small.connect(target(&worker)).await?;
        let mut joined = small.run("worker", "large", &()).key("a").await?;
        joined.accepted().await?;
        both_wait.notify_one();
        let error = within("the end", joined.response::<()>()).await.unwrap_err();
        assert_eq!(error.remote_error().unwrap(), "a part of the result was not delivered: too-large");
        assert!(within("the part", job.next()).await.is_some_and(|item| item.is_part));
        within("the answer", job.response::<()>()).await?;
        assert_eq!(job.is_joined(), Some(false));
        Ok(())
    }

    async fn a_part_that_nobody_waits_for_ends_with_its_job(net: Net) -> Outcome {
        let ended = Heard::default();
        let job = async |ended: Heard, ctx: JobContext, (): ()| {
            ctx.progress(&0)?;
            let part = ctx.part(&1).await;
            ended.push(u32::from(part == Err(SendError::Undelivered(Undelivered::Discarded))));
            Ok::<_, HandlerError>(())
        };
        let worker = net.server("worker").job("part", (ended.clone(), job)).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let mut job = client.run("worker", "part", &()).key("a").await?;
        within("a report", job.next()).await.ok_or("a report")?;
        client.terminate().await;
        until("the caller's end", || worker.links().iter().all(|link| link.running == 0)).await;
        assert_eq!(ended.len(), 0);
        let id = worker.jobs("worker").await?[0].id.clone();
        worker.steer("worker", &id, Signal::Abort).await?;
        until("the end of the wait", || ended.len() == 1).await;
        assert_eq!(ended.all(), [1]);
        Ok(())
    }

    async fn either_half_of_a_job_goes_on_without_the_other(net: Net) -> Outcome {
        let taken = Heard::default();
        let worker = net.server("worker").job("parts", (taken, parts)).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let (mut items, answer) = client.run("worker", "parts", &2).key("a").await?.split();
        drop(answer);
        let mut read = 0;
        while let Some(item) = within("an item", items.next()).await {
            read += u32::from(item.is_part);
        }
        assert_eq!(read, 2);
        let (items, mut answer) = client.run("worker", "parts", &2).key("b").await?.split();
        drop(items);
        assert_eq!(within("the answer", answer.response::<u32>()).await?, 2);
        Ok(())
    }

    async fn a_job_ends_for_its_reader_when_his_own_app_ends(net: Net) -> Outcome {
        let hang = async |_: JobContext, (): ()| std::future::pending::<Result<(), HandlerError>>().await;
        let worker = net.server("worker").job("hang", hang).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let mut job = client.run("worker", "hang", &()).key("a").await?;
        let mut watch = job.watch();
        worker.terminate_now();
        client.disconnect("worker").await?;
        client.terminate_now();
        assert_eq!(within("the end of the items", job.next()).await, None);
        within("the end of the watch", async { while watch.next().await.is_some() {} }).await;
        let error = job.response::<()>().await.unwrap_err();
        assert_eq!(error, RequestError::Undelivered(Undelivered::Terminated));
        Ok(())
    }
}

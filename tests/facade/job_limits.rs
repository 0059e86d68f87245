//! Concurrency limits, queue positions and job status (specification, section 15).

use std::sync::Arc;

use nacp::jobs::JobState;
use nacp::{HandlerError, JobContext};
use tokio::sync::Semaphore;

use crate::support::{Net, Outcome, quick, target, within};

over_both! {
    async fn jobs_over_a_limit_wait_in_order_and_are_told_their_place(net: Net) -> Outcome {
        let goes_on = Arc::new(Semaphore::new(0));
        let released = Arc::clone(&goes_on);
        let job = move |_: JobContext, n: u32| {
            let released = Arc::clone(&released);
            async move {
                released.acquire().await?.forget();
                Ok::<_, HandlerError>(n)
            }
        };
        let worker = net.server("worker").job("one", job).at_most(1).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let mut first = client.run("worker", "one", &1).await?;
        let mut second = client.run("worker", "one", &2).await?;
        let mut third = client.run("worker", "one", &3).await?;
        let mut watch = third.watch();
        let mut stands = async || within("a change", watch.next()).await;
        let mut state = stands().await;
        if state == Some(JobState::Runs) {
            state = stands().await;
        }
        if state == Some(JobState::Waits { place: 1 }) {
            state = stands().await;
        }
        assert_eq!(state, Some(JobState::Waits { place: 2 }));
        goes_on.add_permits(1);
        assert_eq!(within("the answer", first.response::<u32>()).await?, 1);
        assert_eq!(stands().await, Some(JobState::Waits { place: 1 }));
        goes_on.add_permits(1);
        assert_eq!(within("the answer", second.response::<u32>()).await?, 2);
        assert_eq!(stands().await, Some(JobState::Runs));
        goes_on.add_permits(1);
        assert_eq!(within("the answer", third.response::<u32>()).await?, 3);
        assert_eq!(stands().await, Some(JobState::Ended));
        assert_eq!(stands().await, None);
        Ok(())
    }

    async fn a_job_that_waits_can_be_aborted(net: Net) -> Outcome {
        let hang = async |_: JobContext, (): ()| std::future::pending::<Result<(), HandlerError>>().await;
        let worker = net.server("worker").job("hang", hang).at_most(1).start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&worker)).await?;
        let _first = client.run("worker", "hang", &()).await?;
        let mut second = client.run("worker", "hang", &()).await?;
        second.abort().await?;
        assert!(within("the answer", second.response::<()>()).await.is_err());
        Ok(())
    }
}

over_lines! {
    async fn a_job_tells_that_its_worker_is_away_and_back(net: Net) -> Outcome {
        let hang = async |_: JobContext, (): ()| std::future::pending::<Result<(), HandlerError>>().await;
        let worker = net.server("worker").job("hang", hang).start().await?;
        let line = net.line_to(&worker).await;
        let client = net.node("client").reconnect(quick()).start().await?;
        client.connect(line.target()).await?;
        let job = client.run("worker", "hang", &()).await?;
        let mut watch = job.watch();
        assert_eq!(watch.next().await, Some(JobState::Runs));
        line.refuse(true);
        line.cut();
        assert_eq!(within("the cut", watch.next()).await, Some(JobState::Away));
        line.refuse(false);
        assert_eq!(within("the return", watch.next()).await, Some(JobState::Runs));
        Ok(())
    }
}

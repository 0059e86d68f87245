//! Membership and load balancing (specification, section 9).

use std::assert_matches;
use std::future::IntoFuture as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nacp::monitor::LinkState;
use nacp::{HandlerError, JobContext, NApp, RequestError, Undelivered};
use nacp_test_support::wire::Wire;
use tokio::sync::Semaphore;

use crate::support::{Heard, Net, Outcome, app, quick, sees, target, within};

async fn names(napp: &NApp) -> Vec<String> {
    let members = napp.members().await;
    members
        .iter()
        .map(|member| member.app.to_string())
        .collect()
}

/// A worker that hears of its jobs, and ends them when it is let.
fn worker(net: &Net, name: &str, heard: &Heard, goes_on: &Arc<Semaphore>) -> nacp::Builder {
    let (heard, goes_on) = (heard.clone(), Arc::clone(goes_on));
    net.node(name)
        .reconnect(quick())
        .job("render", move |_: JobContext, n: u32| {
            let (heard, goes_on) = (heard.clone(), Arc::clone(&goes_on));
            async move {
                heard.push(n);
                goes_on.acquire().await?.forget();
                Ok::<_, HandlerError>(2 * n)
            }
        })
}

over_both! {
    async fn a_gateway_tells_who_is_there_and_who_comes_and_goes(net: Net) -> Outcome {
        let gateway = net.server("gateway").gateway().start().await?;
        let hub = net.node("hub").start().await?;
        hub.connect(target(&gateway)).await?;
        assert_eq!(names(&hub).await, ["gateway"]);
        let mut changes = hub.watch_members().await;
        let double = async |n: u32| Ok::<_, HandlerError>(2 * n);
        let worker = net.node("worker").ability("double", double).start().await?;
        worker.connect(target(&gateway)).await?;
        let came = within("a change", changes.next()).await.unwrap();
        let member = came.member.unwrap();
        assert_eq!((came.app, member.gateway), (app("worker"), Some(app("gateway"))));
        assert_eq!(member.decl.abilities[0].name, "double");
        assert_eq!(names(&hub).await, ["gateway", "worker"]);
        assert_eq!(hub.request_any::<u32>("double", &4).await?, 8);
        worker.terminate_now();
        let gone = within("a change", changes.next()).await.unwrap();
        assert_eq!((gone.app, gone.member), (app("worker"), None));
        assert_eq!(names(&hub).await, ["gateway"]);
        Ok(())
    }

    async fn work_goes_to_whoever_has_least_of_it(net: Net) -> Outcome {
        let hub = Arc::new(net.server("hub").start().await?);
        let goes_on = Arc::new(Semaphore::new(0));
        let heard = [Heard::default(), Heard::default(), Heard::default()];
        let mut workers = Vec::new();
        for (name, heard) in ["a", "b", "c"].into_iter().zip(&heard) {
            let worker = worker(&net, name, heard, &goes_on).start().await?;
            worker.connect(target(&hub)).await?;
            workers.push(worker);
        }
        let jobs = (0..9).map(|n| tokio::spawn(hub.run_any::<u32>("render", &n).into_future()));
        let jobs: Vec<_> = jobs.collect();
        for heard in &heard {
            crate::support::until("three jobs each", || heard.len() == 3).await;
        }
        goes_on.add_permits(9);
        for (n, job) in (0..).zip(jobs) {
            assert_eq!(within("a result", job).await??, 2 * n);
        }
        Ok(())
    }

    async fn with_nobody_there_it_waits_or_ends_as_asked(net: Net) -> Outcome {
        let hub = net.server("hub").start().await?;
        let nobody = hub.run_any::<u32>("render", &1).fail_fast().await;
        assert_eq!(nobody, Err(RequestError::NoWorker));
        let late = hub.run_any::<u32>("render", &1).timeout(Duration::from_millis(20)).await;
        assert_eq!(late, Err(RequestError::TimedOut));
        let waiting = tokio::spawn(hub.run_any::<u32>("render", &1).into_future());
        let goes_on = Arc::new(Semaphore::new(1));
        let worker = worker(&net, "worker", &Heard::default(), &goes_on).start().await?;
        worker.connect(target(&hub)).await?;
        assert_eq!(within("a result", waiting).await??, 2);
        Ok(())
    }
}

over_both! {
    async fn only_gateways_that_an_app_was_told_to_connect_to_say_who_is_there(net: Net) -> Outcome {
        let hub = net.server("hub").start().await?;
        let eve = net.server("eve").gateway().start().await?;
        let ghost = net.node("ghost").start().await?;
        ghost.connect(target(&eve)).await?;
        eve.connect(target(&hub)).await?;
        // She is asked by nobody, and hub has read whatever it was to read.
        assert_eq!(names(&hub).await, ["eve"]);
        hub.connect(target(&eve)).await?;
        assert_eq!(names(&hub).await, ["eve", "ghost"]);
        Ok(())
    }

    async fn what_no_worker_can_take_ends_with_the_reason(net: Net) -> Outcome {
        let hub = net.server("hub").start().await?;
        let double = async |_: JobContext, text: String| Ok::<_, HandlerError>(text);
        let worker = net.node("worker").max_message_bytes(10_000).job("echo", double).start().await?;
        worker.connect(target(&hub)).await?;
        let text = "x".repeat(20_000);
        let error = within("the reason", hub.run_any::<String>("echo", &text).into_future()).await;
        assert_eq!(error, Err(RequestError::Undelivered(Undelivered::TooLarge)));
        Ok(())
    }

    async fn a_worker_that_refuses_is_passed_over_and_asked_again_later(net: Net) -> Outcome {
        let hub = net.server("hub").start().await?;
        let (heard, is_busy) = (Heard::default(), Arc::new(AtomicBool::new(true)));
        let (hears, busy) = (heard.clone(), Arc::clone(&is_busy));
        let work = move |_: JobContext, n: u32| {
            hears.push(n);
            let is_busy = busy.load(Ordering::SeqCst);
            async move { if is_busy { Err(HandlerError::rejected("busy")) } else { Ok(2 * n) } }
        };
        let worker = net.node("worker").job("render", work).start().await?;
        worker.connect(target(&hub)).await?;
        let nobody = hub.run_any::<u32>("render", &1).fail_fast().await;
        assert_eq!(nobody, Err(RequestError::NoWorker));
        let waiting = tokio::spawn(hub.run_any::<u32>("render", &2).into_future());
        crate::support::until("a second refusal", || heard.len() >= 3).await;
        is_busy.store(false, Ordering::SeqCst);
        assert_eq!(within("a result", waiting).await??, 4);
        Ok(())
    }

    async fn an_argument_that_no_worker_can_read_ends_at_once(net: Net) -> Outcome {
        let hub = net.server("hub").start().await?;
        let goes_on = Arc::new(Semaphore::new(0));
        let worker = worker(&net, "worker", &Heard::default(), &goes_on).start().await?;
        worker.connect(target(&hub)).await?;
        let error = within("its end", hub.run_any::<u32>("render", "no number").into_future()).await;
        assert_matches!(error, Err(RequestError::Refused(_)));
        Ok(())
    }

    async fn a_job_whose_answer_is_lost_is_not_done_again(net: Net) -> Outcome {
        let hub = net.server("hub").max_message_bytes(10_000).start().await?;
        let heard = Heard::default();
        let hears = heard.clone();
        let write = move |_: JobContext, n: u32| {
            hears.push(n);
            async { Ok::<_, HandlerError>("x".repeat(20_000)) }
        };
        let worker = net.node("worker").job("write", write).start().await?;
        worker.connect(target(&hub)).await?;
        let error = hub.run_any::<String>("write", &1).await.unwrap_err();
        assert_eq!(error.why(), Some("processor-rejected"));
        assert_eq!(heard.all(), [1]);
        Ok(())
    }

    async fn work_that_nobody_waits_for_any_more_is_given_up(net: Net) -> Outcome {
        let hub = net.server("hub").start().await?;
        let (began, ended) = (Heard::default(), Heard::default());
        let (begins, ends) = (began.clone(), ended.clone());
        let wait = move |ctx: JobContext, n: u32| {
            let (begins, ends) = (begins.clone(), ends.clone());
            async move {
                begins.push(n);
                let _ = ctx.interrupted().await;
                ends.push(n);
                Ok::<_, HandlerError>(())
            }
        };
        let worker = net.node("worker").job("wait", wait).start().await?;
        worker.connect(target(&hub)).await?;
        let waiting = tokio::spawn(hub.run_any::<()>("wait", &1).into_future());
        crate::support::until("the start", || began.len() == 1).await;
        waiting.abort();
        let next = tokio::spawn(hub.run_any::<()>("wait", &2).timeout(Duration::from_millis(50)).into_future());
        assert_eq!(within("its limit", next).await?, Err(RequestError::TimedOut));
        assert_eq!(hub.members().await.len(), 1);
        Ok(())
    }

    async fn work_waits_at_the_hub_for_whoever_is_free(net: Net) -> Outcome {
        let hub = net.server("hub").start().await?;
        let goes_on = Arc::new(Semaphore::new(0));
        let [one, other] = [Heard::default(), Heard::default()];
        let first = worker(&net, "first", &one, &goes_on).at_most(1).start().await?;
        first.connect(target(&hub)).await?;
        let asked: Vec<_> = (0..4).map(|n| tokio::spawn(hub.run_any::<u32>("render", &n).into_future())).collect();
        crate::support::until("the first job", || one.len() == 1).await;
        // He comes late, and has something to do at once.
        let second = worker(&net, "second", &other, &goes_on).at_most(1).start().await?;
        second.connect(target(&hub)).await?;
        crate::support::until("the second job", || other.len() == 1).await;
        assert_eq!(one.len(), 1);
        goes_on.add_permits(4);
        for (n, answer) in (0..).zip(asked) {
            assert_eq!(within("a result", answer).await??, 2 * n);
        }
        assert_eq!(one.len() + other.len(), 4);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn work_of_a_member_that_its_gateway_has_lost_goes_to_another() -> Outcome {
    let net = Net::Wire(Wire::default());
    let gateway = net.server("gateway").gateway().start().await?;
    let hub = net.node("hub").start().await?;
    hub.connect(target(&gateway)).await?;
    let (heard, goes_on) = (Heard::default(), Arc::new(Semaphore::new(0)));
    let first = worker(&net, "first", &heard, &goes_on).start().await?;
    first.connect(target(&gateway)).await?;
    let job = tokio::spawn(hub.run_any::<u32>("render", &1).idempotent().into_future());
    crate::support::until("the job", || heard.len() == 1).await;
    let second = worker(&net, "second", &heard, &goes_on).start().await?;
    second.connect(target(&gateway)).await?;
    first.terminate_now();
    crate::support::until("the job again", || heard.len() == 2).await;
    goes_on.add_permits(2);
    assert_eq!(within("a result", job).await??, 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn one_key_is_one_job_of_one_worker() -> Outcome {
    let net = Net::Wire(Wire::default());
    let hub = net.server("hub").start().await?;
    let goes_on = Arc::new(Semaphore::new(0));
    let heard = Heard::default();
    let mut workers = Vec::new();
    for name in ["a", "b", "c", "d"] {
        let worker = worker(&net, name, &heard, &goes_on).start().await?;
        worker.connect(target(&hub)).await?;
        workers.push(worker);
    }
    let ask = |_| {
        tokio::spawn(
            hub.run_any::<u32>("render", &1)
                .key("frame 1")
                .into_future(),
        )
    };
    let asked: Vec<_> = (0..8).map(ask).collect();
    crate::support::until("the job", || heard.len() == 1).await;
    goes_on.add_permits(1);
    for answer in asked {
        assert_eq!(within("a result", answer).await??, 2);
    }
    assert_eq!(heard.all(), [1]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_lost_worker_ends_the_work_with_the_truth_or_another_does_it_again() -> Outcome {
    let net = Net::Wire(Wire::default());
    let hub = net
        .server("hub")
        .reconnect_grace(Duration::from_millis(300))
        .start()
        .await?;
    let (heard, goes_on) = (Heard::default(), Arc::new(Semaphore::new(0)));
    let line = net.line_to(&hub).await;
    let lost = worker(&net, "lost", &heard, &goes_on).start().await?;
    lost.connect(line.target()).await?;
    let once = tokio::spawn(hub.run_any::<u32>("render", &1).into_future());
    let again = tokio::spawn(hub.run_any::<u32>("render", &2).idempotent().into_future());
    crate::support::until("both jobs", || heard.len() == 2).await;
    // Its answer comes behind the ACKs of both.
    hub.heartbeat("lost").await?;
    line.refuse(true);
    line.cut();
    sees(&hub, "lost", LinkState::Dropped).await;
    let other = worker(&net, "other", &heard, &goes_on).start().await?;
    other.connect(target(&hub)).await?;
    let error = within("the truth", once).await?.unwrap_err();
    assert_matches!(error, RequestError::Gone(_));
    crate::support::until("the job again", || heard.len() == 3).await;
    goes_on.add_permits(3);
    assert_eq!(within("a result", again).await??, 4);
    Ok(())
}

//! Requests that arrive in one read, beside handlers that block (specification, section 8).

use std::future::ready;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Barrier, Mutex};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_test_support::faults::Flow;
use nacp_test_support::proxy::Proxy;

use crate::support::{App, MS, Net, Outcome, Remote, Reply, ability, compute, within};

type Answer = BoxFuture<'static, Reply>;

/// A server on two threads of its own, and a client behind a proxy that can hold messages back.
struct Site {
    _server: Remote,
    client: App,
    line: Proxy,
    /// Dropping it lets `block` return.
    release: Sender<()>,
}

async fn site() -> Site {
    let (release, held) = channel::<()>();
    let (held, both) = (Mutex::new(held), Barrier::new(2));
    let handlers = vec![
        ability("block", move |_, n| {
            let _ = held.lock().unwrap().recv_timeout(15_000 * MS);
            ready(n)
        }),
        ability("meet", move |_, n| {
            both.wait();
            ready(n)
        }),
        ability("work", async |_, n| {
            compute(2 * MS);
            n
        }),
        ability("later", |_, n| tokio::time::sleep(MS).map(move |()| n)),
        ability("echo", |_, n| ready(n)),
    ];
    let server = Remote::start(2, handlers).await;
    let line = Proxy::to(server.0.listening()[0].1.unwrap()).await;
    Site {
        _server: server,
        client: Net::tcp().client("client", &line.addr().to_string()).await,
        line,
        release,
    }
}

impl Site {
    /// Sends a request for each ability, with its index as the argument, so that they arrive in one read.
    fn send(&self, abilities: &[&str]) -> Vec<Answer> {
        self.line.up(Flow::Hold);
        let mut answers = Vec::new();
        for (ability, n) in abilities.iter().zip(0_u32..) {
            let mut answer = self.client.call(ability, n);
            assert_eq!((&mut answer).now_or_never(), None);
            answers.push(answer);
        }
        self.line.up(Flow::Pass);
        answers
    }

    /// Waits for all answers but that of the request at `blocked`, which comes when it is released.
    async fn answered_beside(self, blocked: usize, mut answers: Vec<Answer>) -> Outcome {
        let mut blocking = answers.remove(blocked);
        let others = (0..).filter(|n| *n != blocked as u32);
        for (n, answer) in others.zip(answers) {
            assert_eq!(within("an answer", answer).await?, n);
        }
        self.client.heartbeat().await;
        assert_eq!((&mut blocking).now_or_never(), None);
        drop(self.release);
        assert_eq!(within("the last answer", blocking).await?, blocked as u32);
        Ok(())
    }
}

#[tokio::test]
async fn requests_behind_one_that_blocks_are_served() -> Outcome {
    let site = site().await;
    let abilities = [&["block"][..], &["echo"; 50]].concat();
    let answers = site.send(&abilities);
    site.answered_beside(0, answers).await
}

#[tokio::test]
async fn answers_given_before_a_handler_blocks_leave_at_once() -> Outcome {
    let site = site().await;
    let answers = site.send(&["work", "echo", "work", "echo", "block"]);
    site.answered_beside(4, answers).await
}

#[tokio::test]
async fn a_handler_that_gave_way_goes_on_while_the_next_one_blocks() -> Outcome {
    let site = site().await;
    let answers = site.send(&["later", "later", "block", "later"]);
    site.answered_beside(2, answers).await
}

#[tokio::test]
async fn requests_behind_one_that_blocks_are_served_although_their_connection_ends() -> Outcome {
    let site = site().await;
    let abilities = [&["block"][..], &["echo"; 50]].concat();
    let answers = site.send(&abilities);
    site.line.cut();
    site.answered_beside(0, answers).await
}

#[tokio::test]
async fn handlers_that_wait_for_each_other_on_their_threads_meet() -> Outcome {
    let site = site().await;
    for (n, answer) in (0..).zip(site.send(&["meet", "meet", "echo"])) {
        assert_eq!(within("an answer", answer).await?, n);
    }
    Ok(())
}

#[tokio::test]
async fn a_row_of_handlers_that_take_long_is_answered_in_full() -> Outcome {
    let site = site().await;
    for (n, answer) in (0..).zip(site.send(&["work"; 200])) {
        assert_eq!(within("an answer", answer).await?, n);
    }
    Ok(())
}

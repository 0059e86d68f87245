//! Gateways and NATS are killed, stopped and started again at random while apps work.
//!
//! `NACP_CHAOS` says for how many seconds, `NACP_SEED` repeats a run's choices.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nacp_test_support::IS_RELEASE;
use nacp_test_support::dice::Dice;
use nacp_test_support::nats::Server;
use tokio::time::{Instant, sleep, timeout};

use crate::process::{Gateway, Process, stop};
use crate::support::{Outcome, seeded};

/// The long runs are optimized, and can afford more processes.
const CALLERS: usize = if IS_RELEASE { 20 } else { 6 };
const WORKERS: usize = 3 * CALLERS;

/// Every call must have ended so long after everything is up again: an un-ACKed message is missed after 10 s, and an
/// introduction comes every 10 s.
const SETTLED: Duration = Duration::from_secs(60);

async fn trouble_gateways(gateways: &mut [Gateway], until: Instant, mut dice: Dice) -> [u32; 2] {
    let mut done = [0; 2];
    while Instant::now() < until {
        sleep(Duration::from_millis(200 + dice.below(2500))).await;
        let victim = dice.below(gateways.len() as u64) as usize;
        if dice.one_in(3) {
            stop(gateways[victim].id(), dice.below(7000)).await;
            done[1] += 1;
        } else {
            gateways[victim].kill().await;
            sleep(Duration::from_millis(dice.below(2000))).await;
            gateways[victim].restart().await;
            done[0] += 1;
        }
    }
    done
}

async fn trouble_nats(server: &mut Server, until: Instant, mut dice: Dice) -> [u32; 2] {
    let mut done = [0; 2];
    while Instant::now() < until {
        sleep(Duration::from_millis(3000 + dice.below(9000))).await;
        if dice.one_in(2) {
            stop(server.id(), dice.below(6000)).await;
            done[1] += 1;
        } else {
            server.kill();
            sleep(Duration::from_millis(dice.below(3000))).await;
            server.restart();
            done[0] += 1;
        }
    }
    done
}

#[expect(clippy::print_stdout, reason = "a long run tells what it has done")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs nats-server"]
async fn nothing_delivered_is_lost_or_done_twice_whatever_ends() -> Outcome {
    let seconds = std::env::var("NACP_CHAOS").map_or(Ok(20), |seconds| seconds.parse())?;
    let seed = seeded();
    println!("seed {seed}");
    let mut dice = Dice::new(seed);
    let mut server = Server::start().await;
    let mut gateways = Vec::new();
    for _ in 0..3 {
        gateways.push(Gateway::start(&server.url()).await);
    }
    let mut addresses: Vec<_> = gateways
        .iter()
        .map(|gateway| gateway.listen.clone())
        .collect();
    let mut start = |role: &str, name: String, more: &str| {
        addresses.rotate_left(1);
        Process::start(&format!(
            "{role} {name} gateway@{}{more}",
            addresses.join(",")
        ))
    };
    let workers = (0..WORKERS).map(|n| start("worker", format!("worker-{n}"), ""));
    let mut workers: Vec<_> = workers.collect();
    let count = format!(" {WORKERS}");
    let callers = (0..CALLERS).map(|n| start("caller", format!("caller-{n}"), &count));
    let mut callers: Vec<_> = callers.collect();
    for process in workers.iter_mut().chain(&mut callers) {
        process.hear("ready").await.ok_or("a process has ended")?;
    }
    let heard = callers.into_iter().map(|mut caller| {
        // What they say must be read all the time, or they would wait for it.
        let stdin = caller.child.stdin.take();
        (stdin, tokio::spawn(caller.finish()))
    });
    let (stdins, heard): (Vec<_>, Vec<_>) = heard.unzip();

    let until = Instant::now() + Duration::from_secs(seconds);
    let (seed_one, seed_two) = (dice.next(), dice.next());
    let (of_gateways, of_nats) = tokio::join!(
        trouble_gateways(&mut gateways, until, Dice::new(seed_one)),
        trouble_nats(&mut server, until, Dice::new(seed_two))
    );
    println!("gateways killed and stopped {of_gateways:?}, NATS {of_nats:?}");

    let over = Instant::now();
    drop(stdins);
    let mut told = Vec::new();
    for lines in heard {
        let settled = timeout(SETTLED.saturating_sub(over.elapsed()), lines).await;
        told.extend(settled.map_err(|_| "a call has not ended")??);
    }
    println!("all calls had ended after {:?}", over.elapsed());

    let mut done = BTreeMap::new();
    for worker in workers {
        for line in worker.finish().await {
            if let Some((times, call)) = line
                .strip_prefix("did ")
                .and_then(|did| did.split_once(' '))
            {
                done.insert(call.to_owned(), times.parse::<u32>()?);
            }
        }
    }
    let twice: Vec<_> = done.iter().filter(|(_, times)| **times > 1).collect();
    assert!(twice.is_empty(), "done twice: {twice:?}");
    let ok: BTreeSet<_> = told
        .iter()
        .filter_map(|line| line.strip_prefix("ok "))
        .collect();
    let lost: Vec<_> = ok
        .iter()
        .filter(|call| !done.contains_key(**call))
        .collect();
    assert!(lost.is_empty(), "answered and not done: {lost:?}");
    let wrong: Vec<_> = told
        .iter()
        .filter(|line| line.starts_with("LOST"))
        .collect();
    assert!(wrong.is_empty(), "{wrong:#?}");

    let mut failed = BTreeMap::<&str, u32>::new();
    for why in told.iter().filter_map(|line| line.strip_prefix("failed ")) {
        *failed.entry(why).or_default() += 1;
    }
    let collected = told.iter().filter(|line| *line == "collected").count();
    let slowest = told
        .iter()
        .filter_map(|line| line.strip_prefix("slowest ")?.parse::<u64>().ok());
    println!(
        "{} calls and {collected} jobs, the slowest {:?} ms",
        ok.len(),
        slowest.max()
    );
    println!("failed: {failed:?}");
    assert!(ok.len() > CALLERS * 10, "hardly anything was done");
    Ok(())
}

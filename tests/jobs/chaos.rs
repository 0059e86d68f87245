//! Real processes and job stores under rolling deploys, SIGKILL, SIGSTOP and a full disk.
//!
//! `NACP_CHAOS` is the duration in seconds; by default the main faults happen once each.
//! `NACP_SEED` fixes the sequence of faults, though not their timing.
//! A failed run leaves its folder behind, with the stores and `history.log`.

mod history;
mod oracle;
mod roles;
mod supervisor;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::time::Duration;

use nacp_test_support::chaos::History;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tokio::time::{Instant, sleep};

use self::history::{CALLERS, WORKERS};
use self::oracle::Oracle;
use self::roles::FAILOVER_DELAY;
use self::supervisor::{Fault, Supervisor};
use crate::cluster::{Outcome, secs};

const SUBMISSION_INTERVAL: Duration = Duration::from_millis(250);

/// Even the shortest run includes this many scenarios, in order. Later ones are random.
const REQUIRED_SCENARIOS: usize = 6;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

/// Returns how often each fault was injected.
async fn inject_faults(
    supervisor: &Supervisor,
    seed: u64,
    end: Instant,
) -> BTreeMap<String, usize> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |bound| random.next_u32() as usize % bound;
    let mut counts = BTreeMap::new();
    // A new dispatcher holds its keys back for this long.
    sleep(FAILOVER_DELAY).await;
    for round in (0..).take_while(|&round| round < REQUIRED_SCENARIOS || Instant::now() < end) {
        let pause = Duration::from_millis(500 + below(1000) as u64);
        sleep(if Instant::now() < end {
            pause
        } else {
            pause / 4
        })
        .await;
        let (worker, caller) = (vec![WORKERS[below(3)]], vec![CALLERS[below(3)]]);
        let brief = Duration::from_millis(50 + below(700) as u64);
        let (fault, names, duration) = match if round < REQUIRED_SCENARIOS {
            round
        } else {
            below(15)
        } {
            0 => (Fault::Deploy, WORKERS.to_vec(), brief),
            1 => (Fault::Kill, worker, brief),
            2 => (Fault::Stop, worker, brief),
            // At 4096 the file's header can still be written, but none of its pages.
            3 => (Fault::FullDisk([0, 4096][below(2)]), worker, brief),
            4 => (Fault::Kill, vec!["dispatcher"], brief),
            5 => (Fault::Kill, vec!["gateway"], brief),
            6 => (Fault::Kill, caller, brief),
            7 => (Fault::KillOnFullDisk, worker, brief),
            8 => (Fault::Deploy, vec!["gateway"], brief),
            9 => (Fault::Kill, worker, FAILOVER_DELAY + brief),
            10 => (Fault::Stop, worker, 2 * FAILOVER_DELAY + brief),
            11 => (Fault::Stop, caller, FAILOVER_DELAY + brief),
            12 => (Fault::Stop, vec!["gateway"], FAILOVER_DELAY + brief),
            13 => (Fault::FullDisk(4096), worker, FAILOVER_DELAY),
            _ => (Fault::Kill, WORKERS.to_vec(), Duration::ZERO),
        };
        for name in names {
            supervisor.inject(fault, name, duration).await;
            *counts.entry(format!("{fault:?}")).or_default() += 1;
        }
    }
    counts
}

#[tokio::test]
#[expect(clippy::print_stdout, reason = "the counts are the report of a run")]
#[ignore = "slow"]
async fn the_invariants_hold_for_real_processes() -> Outcome {
    let seed = setting("NACP_SEED", getrandom::u64()?);
    let folder = std::env::temp_dir().join(format!("nacp-chaos-{:x}", getrandom::u32()?));
    fs::create_dir(&folder)?;
    println!("NACP_SEED={seed}, in {}", folder.display());
    let (reader, writer) = std::io::pipe()?;
    let history = History::default();
    let recorder = std::thread::spawn({
        let (history, file) = (history.clone(), File::create(folder.join("history.log"))?);
        move || history.record(reader, file)
    });

    let supervisor = Supervisor::start(folder.clone(), writer, history.clone()).await;
    let end = Instant::now() + secs(setting("NACP_CHAOS", 0));
    let load = async {
        loop {
            supervisor.submit();
            sleep(SUBMISSION_INTERVAL).await;
        }
    };
    let faults = tokio::select! {
        faults = inject_faults(&supervisor, seed, end) => faults,
        never = load => never,
    };
    let audited = supervisor.audit().await;
    drop(supervisor);
    recorder.join().unwrap();

    let oracle = Oracle::check(&history.events());
    println!(
        "{faults:?}\n{:?}\n{audited} outcomes read back",
        oracle.counts
    );
    assert!(oracle.violations.is_empty(), "{:#?}", oracle.violations);
    assert!(
        audited > 0 && oracle.counts.contains_key("resumptions"),
        "the faults interrupted no job"
    );
    Ok(fs::remove_dir_all(folder)?)
}

//! Checkpointing jobs on real processes, while workers are killed for good, frozen and drained, hubs are killed, frozen and
//! drained, and PostgreSQL restarts, switches over and fails over. One more worker fails every job, and another has a slow link.
//!
//! By default each fault happens once, with short leases. `NACP_CHAOS` asks for a full run: at least 1,000 jobs over that many
//! seconds. `NACP_SEED` fixes the sequence of faults, though not their timing. A failed run leaves `history.log` behind.

mod database;
mod history;
mod oracle;
mod roles;
mod slow_link;
mod supervisor;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::time::Duration;

use futures_util::future::try_join_all;
use nacp::hub::{JobQuery, JobRecord};
use nacp::{NApp, RequestError};
use nacp_test_support::chaos::History;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::time::{Instant, interval, sleep};

use self::database::Database;
use self::history::Trail;
use self::oracle::Oracle;
use self::roles::Pace;
use self::supervisor::{Fault, Supervisor};
use crate::cluster::{Outcome, secs, within};

#[tokio::test]
#[ignore = "slow"]
async fn the_invariants_hold_on_redb() -> Outcome {
    run(None).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_invariants_hold_on_postgres() -> Outcome {
    run(Some(Database::new().await)).await
}

#[expect(clippy::print_stdout, reason = "the counts are the report of a run")]
async fn run(database: Option<Database>) -> Outcome {
    let seed = std::env::var("NACP_SEED").map_or(Ok(getrandom::u64()?), |seed| seed.parse())?;
    let backend = if database.is_some() {
        "postgres"
    } else {
        "redb"
    };
    let folder = std::env::temp_dir().join(format!("nacp-hub-chaos-{:x}", getrandom::u32()?));
    fs::create_dir(&folder)?;
    println!("{backend}: NACP_SEED={seed}, in {}", folder.display());
    let (reader, writer) = std::io::pipe()?;
    let history = History::default();
    let recorder = std::thread::spawn({
        let (history, file) = (history.clone(), File::create(folder.join("history.log"))?);
        move || history.record(reader, file)
    });

    let pace = Pace::from_environment();
    let mut supervisor = Supervisor::start(folder.clone(), writer, history.clone(), database).await;
    let caller = roles::connect(roles::builder("caller"), &folder).await;
    let mut jobs = Vec::new();
    let mut ticks = interval(pace.submission);
    let load = async {
        loop {
            ticks.tick().await;
            jobs.push(tokio::spawn(call(caller.clone(), jobs.len())));
        }
    };
    let faults = tokio::select! {
        biased;
        never = load => never,
        faults = inject_faults(&mut supervisor, seed, pace) => faults,
    };
    let outcomes = within(300, try_join_all(jobs)).await?;

    // What the store holds must be what the caller was told.
    supervisor.inject(Fault::KillHub, Duration::ZERO).await;
    let auditor = roles::connect(roles::builder("auditor"), &folder).await;
    for (id, outcome) in outcomes.iter().enumerate() {
        let mut job = auditor.join("hub", "work", id.to_string()).await?;
        assert_eq!(&within(60, job.response()).await, outcome, "job {id}");
    }
    let records = list(&auditor).await?;
    let slowest = supervisor.slowest_takeover;
    drop(supervisor);
    recorder.join().unwrap();

    let oracle = Oracle::new(&history.events());
    let counts = oracle.check(&outcomes, &records);
    println!(
        "{backend}: {} jobs, slowest takeover or restart {slowest:.1?}\n{faults:?}\n{counts:?}",
        outcomes.len()
    );
    assert!(slowest < secs(10));
    assert!(
        counts["resumed after a loss"] > 0,
        "the faults interrupted no job"
    );
    assert!(counts["failed on the broken worker"] > 0);
    if !pace.duration.is_zero() {
        assert!(counts["succeeded after a slow transfer"] > 0);
        assert!(outcomes.len() >= 1000);
        // Only the lease of a full run outlasts the reconnect backoff.
        oracle.check_reattachment(&records);
    }
    Ok(fs::remove_dir_all(folder)?)
}

/// Injects each fault once, and then random ones. Returns how often each was injected.
async fn inject_faults(
    supervisor: &mut Supervisor,
    seed: u64,
    pace: Pace,
) -> BTreeMap<Fault, usize> {
    let end = Instant::now() + pace.duration;
    supervisor.add_impaired_workers().await;
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let faults = supervisor.faults();
    let mut counts = BTreeMap::new();
    for round in (0..).take_while(|&round| round < faults.len() || Instant::now() < end) {
        let fault = *faults
            .get(round)
            .unwrap_or_else(|| &faults[random.next_u32() as usize % faults.len()]);
        let [pause, duration] = [(); 2].map(|()| pace.step * (random.next_u32() % 400) / 100);
        supervisor.progress().await;
        sleep(pause).await;
        supervisor.inject(fault, duration).await;
        *counts.entry(fault).or_default() += 1;
    }
    counts
}

/// Submits a job, again only if the hub is unavailable and has not accepted it.
async fn call(caller: NApp, id: usize) -> Result<Trail, RequestError> {
    loop {
        let (is_accepted, outcome) = match caller.run("hub", "work", &id).key(id.to_string()).await
        {
            Ok(mut job) => (job.accepted().await.is_ok(), job.response().await),
            Err(error) => (false, Err(error)),
        };
        let rejection = outcome.as_ref().err().and_then(RequestError::rejection);
        let payload =
            rejection.and_then(|rejection| rejection.payload.decode::<serde_json::Value>().ok());
        let is_unavailable = payload.is_some_and(|payload| payload["isUnavailable"] == true)
            || matches!(outcome, Err(RequestError::UnknownApp(_)));
        if is_accepted || !is_unavailable {
            return outcome;
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// Returns every record, in the order of the jobs' numbers.
async fn list(app: &NApp) -> Result<Vec<JobRecord>, RequestError> {
    let (mut query, mut records) = (JobQuery::default(), Vec::new());
    loop {
        let page = app.job_history("hub", &query).await?;
        records.extend(page.jobs);
        query.cursor = page.next;
        if query.cursor.is_none() {
            records.sort_by_key(|record| record.key.as_ref().unwrap().parse::<usize>().unwrap());
            return Ok(records);
        }
    }
}

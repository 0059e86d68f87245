//! `submit`, `results` and `delete`, beside the rate at which the same hub completes single jobs.

use std::fs::File;
use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::process::Stdio;
use std::time::{Duration, Instant};

use nacp::{HandlerError, JobContext, NApp};
use tokio::time::{sleep, timeout};

use crate::Outcome;
use crate::hub::{CONCURRENT, Hub, JOB, argument, fan_out, peak_mib};

pub(crate) async fn run(jobs: usize) -> Outcome {
    let hub = Hub::start()?;
    let caller = hub.connect(NApp::builder("caller")).await?;
    let worker = start_worker(&hub).await?;
    let single = jobs / 50;
    complete(&caller, 0..single / 4).await?;
    let start = Instant::now();
    complete(&caller, single..2 * single).await?;
    let completed = single as f64 / start.elapsed().as_secs_f64();
    worker.terminate().await;
    print!("{jobs} lines: the hub completes {completed:.0}/s");

    let mut file = BufWriter::new(File::create(hub.folder.path().join("in.jsonl"))?);
    for number in 0..jobs {
        writeln!(file, "\"{}\"", argument(number))?;
    }
    file.flush()?;
    let measure = async |arguments: &[&str], output: Stdio| {
        let (seconds, mib, delay) = time(&hub, &caller, arguments, output).await?;
        let (name, rate) = (arguments[0], jobs as f64 / seconds);
        let ratio = rate / completed;
        print!("; {name} {rate:.0}/s ({ratio:.2}x), {mib:.1} MiB, others wait up to {delay:.0?}");
        Outcome::Ok(())
    };
    measure(&["submit", JOB, "in.jsonl", "--batch", "b"], Stdio::null()).await?;

    let worker = start_worker(&hub).await?;
    while caller.batches("hub", Some("b")).await?[0].succeeded < jobs as u64 {
        sleep(Duration::from_millis(200)).await;
    }
    worker.terminate().await;
    let output = hub.folder.path().join("out.jsonl");
    measure(&["results", "--batch", "b"], File::create(&output)?.into()).await?;
    let lines = BufReader::new(File::open(output)?).lines().count();
    assert_eq!(lines, jobs, "`results` has the wrong number of lines");
    measure(&["delete", "--batch", "b", "--yes"], Stdio::null()).await?;
    assert_eq!(caller.batches("hub", Some("b")).await?, []);
    println!("; hub {:.0} MiB", hub.peak_mib()?);
    Ok(())
}

async fn start_worker(hub: &Hub) -> Outcome<NApp> {
    let echo = async |_: JobContext, argument: String| Ok::<_, HandlerError>(argument);
    hub.connect(NApp::builder("worker").job(JOB, echo).at_most(CONCURRENT))
        .await
}

async fn complete(caller: &NApp, numbers: std::ops::Range<usize>) -> Outcome {
    let each = async |number| {
        let argument = argument(number);
        let mut job = caller
            .run("hub", JOB, &argument)
            .key(format!("job-{number}"))
            .await?;
        assert_eq!(job.response::<String>().await?, argument);
        Ok(())
    };
    fan_out(numbers, CONCURRENT, each).await
}

/// Returns a command's seconds and peak memory, and the longest time that another caller's request took meanwhile.
async fn time(
    hub: &Hub,
    other: &NApp,
    arguments: &[&str],
    output: Stdio,
) -> Outcome<(f64, f64, Duration)> {
    let (start, mut mib, mut delay) = (Instant::now(), 0.0, Duration::ZERO);
    let mut child = hub.command(arguments).stdout(output).spawn()?;
    loop {
        mib = peak_mib(child.id()).unwrap_or(mib);
        if let Ok(status) = timeout(Duration::from_millis(20), child.wait()).await {
            assert!(status?.success(), "{arguments:?} has failed");
            return Ok((start.elapsed().as_secs_f64(), mib, delay));
        }
        let asked = Instant::now();
        other.queues("hub").await?;
        delay = delay.max(asked.elapsed());
    }
}

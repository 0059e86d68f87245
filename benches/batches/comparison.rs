//! Compares what one job costs at two hubs, which run the same load in turns.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Instant;

use nacp::hub::JobOptions;
use nacp::{HandlerError, JobContext, NApp};
use tokio::sync::Semaphore;

use crate::Outcome;
use crate::hub::{CONCURRENT, Hub, JOB, argument, fan_out};

const TURNS: usize = 5;

/// Runs `count` jobs in each turn.
pub(crate) async fn compare(queues: &mut [Queue; 2], count: usize, title: &str) -> Outcome {
    let (mut cpu_us, mut seconds) = ([0.0; 2], [0.0; 2]);
    // In turns, so that a slow spell of the machine affects both. The first is a warm-up.
    for turn in 0..=TURNS {
        for (index, queue) in queues.iter_mut().enumerate() {
            let (before, start) = (queue.hub.cpu_us()?, Instant::now());
            queue.cycle(count).await?;
            if turn > 0 {
                seconds[index] += start.elapsed().as_secs_f64();
                cpu_us[index] += queue.hub.cpu_us()? - before;
            }
        }
    }
    let jobs = (count * TURNS) as f64;
    let ([shallow, deep], [fast, slow]) = (cpu_us.map(|it| it / jobs), seconds.map(|it| jobs / it));
    println!(
        "{title}: {shallow:.0} and {deep:.0} µs of CPU a job ({:.2}x), {fast:.0} and {slow:.0} jobs/s ({:.2}x), {:.0} MiB",
        deep / shallow,
        fast / slow,
        queues[1].hub.peak_mib()?
    );
    Ok(())
}

pub(crate) struct Queue {
    pub(crate) hub: Hub,
    pub(crate) caller: NApp,
    _worker: NApp,
    gate: Arc<Gate>,
    submitted: usize,
}

/// Lets one job run for each that is submitted.
struct Gate {
    submitted: Semaphore,
    finished: Semaphore,
}

impl Queue {
    pub(crate) async fn fill(depth: usize) -> Outcome<Self> {
        let hub = Hub::start()?;
        let caller = hub.connect(NApp::builder("caller")).await?;
        fan_out(0..depth, 2048, async |number| submit(&caller, number).await).await?;
        let gate = Arc::new(Gate {
            submitted: Semaphore::new(0),
            finished: Semaphore::new(2 * CONCURRENT),
        });
        let gated = async |gate: Arc<Gate>, _: JobContext, argument: String| {
            gate.submitted.acquire().await?.forget();
            gate.finished.add_permits(1);
            Ok::<_, HandlerError>(argument)
        };
        let worker = NApp::builder("worker").job(JOB, (Arc::clone(&gate), gated));
        Ok(Self {
            _worker: hub.connect(worker.at_most(CONCURRENT)).await?,
            hub,
            caller,
            gate,
            submitted: depth,
        })
    }

    /// Submits `count` jobs while as many run.
    pub(crate) async fn cycle(&mut self, count: usize) -> Outcome {
        let first = self.submitted;
        self.submitted += count;
        let each = async |number| {
            self.gate.finished.acquire().await?.forget();
            submit(&self.caller, number).await?;
            self.gate.submitted.add_permits(1);
            Ok(())
        };
        fan_out(first..self.submitted, CONCURRENT, each).await?;
        drop(
            self.gate
                .finished
                .acquire_many(2 * CONCURRENT as u32)
                .await?,
        );
        Ok(())
    }
}

/// Submits a job with a random idempotency key, concurrency key and priority.
async fn submit(caller: &NApp, number: usize) -> Outcome {
    let random = BuildHasherDefault::<DefaultHasher>::new().hash_one(number);
    let options = JobOptions::default()
        .priority((random / 10_000 % 10) as i32)
        .concurrency_key(format!("tenant-{}", random % 10_000));
    let mut jobs = caller.submitter("hub", JOB, options);
    jobs.push(None, &argument(number)).await?;
    assert_eq!(jobs.flush().await?.created, 1);
    Ok(())
}

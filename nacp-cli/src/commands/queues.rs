//! Shows the queues, schedules and batches of a hub.

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;
use nacp::hub::{BatchInfo, QueueInfo, WorkerInfo};
use serde::Serialize;

use crate::client::dial::Plan;
use crate::client::jobs::batch::Counts;
use crate::client::jobs::history::History;
use crate::client::jobs::record::age;
use crate::client::options::DialArgs;
use crate::client::target::Target;
use crate::error::failure::Stop;
use crate::escape::escaped;
use crate::ui::interrupt::Interrupt;
use crate::ui::meter::rough;
use crate::ui::output::{Output, table};
use crate::value::label;

const EXAMPLES: &str = "\
Examples:
  nacp-cli queues                  counts by name, workers, schedules, batches
  nacp-cli queues --batch june     the progress of one batch

This needs a hub, and shows the job names that you may control. Finished jobs
count while the hub retains them. SLOTS are those in use and those on offer.
LIMITS has the rates too. A batch's lost jobs have expired, been evicted or left
for later batches.
The table has the newest 20 batches and JSON 1000; CSV has only the queues.
`nacp-cli pause --queue NAME` pauses a queue.";

const SHOWN_BATCHES: usize = 20;

const CSV_HEAD: &str = "name,queued,delayed,paused,running,succeeded,failed,aborted,workers,slots,is_paused,concurrency,concurrency_per_key,rate,rate_per_key,unreachable_workers";

/// Show the queues, schedules and batches of a hub
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct QueuesArgs {
    /// [APP@]HOST:PORT [default: 127.0.0.1:7420]
    #[arg(id = "place", value_name = "TARGET")]
    target: Option<Target>,

    /// Show only this batch and its queues
    #[arg(long, value_name = "NAME", value_parser = label::batch)]
    batch: Option<String>,

    #[command(flatten)]
    dial: DialArgs,
}

#[derive(Serialize)]
struct Overview<'a> {
    app: &'a str,
    queues: Vec<Queue<'a>>,
    schedules: Vec<Schedule<'a>>,
    batches: Vec<Batch<'a>>,
}

#[derive(Serialize)]
struct Queue<'a> {
    name: &'a str,
    #[serde(flatten)]
    counts: Counts,
    oldest_age_ms: u64,
    is_paused: bool,
    concurrency: Option<u32>,
    concurrency_per_key: Option<u32>,
    rate: Option<&'a str>,
    rate_per_key: Option<&'a str>,
    slots: u64,
    workers: Vec<Worker<'a>>,
}

#[derive(Serialize)]
struct Worker<'a> {
    app: &'a str,
    running: u64,
    slots: u64,
    is_unreachable: bool,
}

#[derive(Serialize)]
struct Schedule<'a> {
    id: &'a str,
    job: &'a str,
    recurrence: &'a str,
    next_at_ms: Option<u64>,
    last_at_ms: Option<u64>,
    skipped: u64,
    is_paused: bool,
}

#[derive(Serialize)]
struct Batch<'a> {
    name: &'a str,
    job: &'a str,
    #[serde(flatten)]
    counts: Counts,
    submitted_at_ms: u64,
    lost: u64,
    lost_unsuccessful: u64,
}

pub(crate) async fn run(
    args: QueuesArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let (plan, notes) = (Plan::new(&args.dial, args.target.as_ref())?, output.notes());
    History::with("queues", &plan, notes, interrupt, async |history| {
        let (node, app) = (&history.session.node, &history.app);
        let queues = history.request(|| node.queues(app)).await;
        let mut queues = queues.map_err(|failure| history.explain(failure))?;
        let batches = match &args.batch {
            Some(batch) => history.existing_batch(batch).await?,
            None => match history.request(|| node.batches(app, None)).await {
                Err(failure) if failure.kind() == Some("unsupported") => Vec::new(),
                batches => batches?,
            },
        };
        if args.batch.is_some() {
            queues.retain(|queue| batches.iter().any(|batch| batch.job == queue.name));
        }
        if queues.is_empty() && batches.is_empty() {
            notes.note(format_args!("no queue is visible at {app}"));
        }
        let overview = Overview::new(app.as_str(), &queues, &batches);
        overview.print(output)?;
        Ok(output.document("queues", overview, None)?)
    })
    .await
}

impl<'a> Overview<'a> {
    fn new(app: &'a str, queues: &'a [QueueInfo], batches: &'a [BatchInfo]) -> Self {
        let worker = |worker: &'a WorkerInfo| Worker {
            app: worker.app.as_str(),
            running: worker.running,
            slots: worker.slots,
            is_unreachable: worker.is_unreachable,
        };
        let queue = |queue: &'a QueueInfo| Queue {
            name: &queue.name,
            counts: queue.into(),
            oldest_age_ms: queue.oldest_age_ms,
            is_paused: queue.is_paused,
            concurrency: queue.concurrency,
            concurrency_per_key: queue.concurrency_per_key,
            rate: queue.rate.as_deref(),
            rate_per_key: queue.rate_per_key.as_deref(),
            slots: (queue.workers.iter()).fold(0, |sum, it| it.slots.saturating_add(sum)),
            workers: queue.workers.iter().map(worker).collect(),
        };
        let schedules = |queue: &'a QueueInfo| {
            queue.schedules.iter().map(|schedule| Schedule {
                id: &schedule.id,
                job: &queue.name,
                recurrence: &schedule.recurrence,
                next_at_ms: schedule.next_at,
                last_at_ms: schedule.last_at,
                skipped: schedule.skipped,
                is_paused: schedule.is_paused,
            })
        };
        let batch = |batch: &'a BatchInfo| Batch {
            name: &batch.name,
            job: &batch.job,
            counts: batch.into(),
            submitted_at_ms: batch.submitted_at,
            lost: batch.lost,
            lost_unsuccessful: batch.lost_unsuccessful,
        };
        Self {
            app,
            queues: queues.iter().map(queue).collect(),
            schedules: queues.iter().flat_map(schedules).collect(),
            batches: batches.iter().map(batch).collect(),
        }
    }

    fn print(&self, output: &mut Output) -> io::Result<()> {
        let head: Vec<_> = CSV_HEAD.split(',').collect();
        output.row(&head.iter().map(|it| it as _).collect::<Vec<_>>())?;
        self.queues.iter().try_for_each(|queue| queue.row(output))?;
        let (width, batches) = (output.width(), self.batches.iter().take(SHOWN_BATCHES));
        let mut tables = vec![
            table(Queue::HEAD, self.queue_cells(), width),
            table(
                Schedule::HEAD,
                self.schedules.iter().map(Schedule::cells),
                width,
            ),
            table(Batch::HEAD, batches.map(Batch::cells), width),
        ];
        tables.retain(|lines| !lines.is_empty());
        for line in tables.join(&String::new()) {
            output.human(line.trim_end())?;
        }
        if output.is_human() && self.batches.len() > SHOWN_BATCHES {
            let note = "older batches are not shown; use --batch or --json";
            output.notes().note(note);
        }
        Ok(())
    }

    /// Leaves the columns of rare stages empty while they are zero, so that the table fits a terminal.
    fn queue_cells(&self) -> impl Iterator<Item = [String; 11]> {
        self.queues.iter().map(|queue| {
            let rare = |count: fn(&Counts) -> u64| {
                let is_used = self.queues.iter().any(|it| count(&it.counts) > 0);
                optional(is_used.then(|| count(&queue.counts)))
            };
            let busy = (queue.workers.iter()).fold(0, |sum, it| it.running.saturating_add(sum));
            [
                escaped(queue.name),
                queue.counts.queued.to_string(),
                rare(|it| it.delayed),
                rare(|it| it.paused),
                queue.counts.running.to_string(),
                queue.counts.succeeded.to_string(),
                queue.counts.failed.to_string(),
                rare(|it| it.aborted),
                match queue.unreachable() {
                    0 => queue.workers.len().to_string(),
                    count => format!("{} ({count} unreachable)", queue.workers.len()),
                },
                format!("{busy}/{}", queue.slots),
                queue.limits(),
            ]
        })
    }
}

impl Queue<'_> {
    const HEAD: [&'static str; 11] = [
        "NAME",
        "QUEUED",
        "DELAYED",
        "PAUSED",
        "RUNNING",
        "SUCCEEDED",
        "FAILED",
        "ABORTED",
        "WORKERS",
        "SLOTS",
        "LIMITS",
    ];

    fn unreachable(&self) -> usize {
        self.workers.iter().filter(|it| it.is_unreachable).count()
    }

    fn limits(&self) -> String {
        let limits = [
            self.is_paused.then(|| "paused".to_owned()),
            self.concurrency.map(|limit| format!("{limit} at once")),
            (self.concurrency_per_key).map(|limit| format!("{limit} per key")),
            self.rate.map(escaped),
            (self.rate_per_key).map(|rate| format!("{} per key", escaped(rate))),
        ];
        limits.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    fn row(&self, output: &mut Output) -> io::Result<()> {
        output.row(&[
            &escaped(self.name),
            &self.counts.queued,
            &self.counts.delayed,
            &self.counts.paused,
            &self.counts.running,
            &self.counts.succeeded,
            &self.counts.failed,
            &self.counts.aborted,
            &self.workers.len(),
            &self.slots,
            &self.is_paused,
            &optional(self.concurrency),
            &optional(self.concurrency_per_key),
            &optional(self.rate.map(escaped)),
            &optional(self.rate_per_key.map(escaped)),
            &self.unreachable(),
        ])
    }
}

impl Schedule<'_> {
    const HEAD: [&'static str; 6] = ["SCHEDULE", "JOB", "NEXT", "LAST", "SKIPPED", "WHEN"];

    fn cells(&self) -> [String; 6] {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let until = |at| rough(Duration::from_millis(at).saturating_sub(now));
        [
            escaped(self.id),
            escaped(self.job),
            match self.next_at_ms {
                _ if self.is_paused => "paused".to_owned(),
                next => optional(next.map(|at| format!("in {}", until(at)))),
            },
            optional(self.last_at_ms.map(|at| format!("{} ago", rough(age(at))))),
            self.skipped.to_string(),
            escaped(self.recurrence),
        ]
    }
}

impl Batch<'_> {
    const HEAD: [&'static str; 5] = ["BATCH", "JOB", "AGE", "FINISHED", "STAGES"];

    fn cells(&self) -> [String; 5] {
        // A lost job has finished. Without those, the batch would seem complete and smaller.
        let [finished, total] =
            [self.counts.finished(), self.counts.total()].map(|it| it.saturating_add(self.lost));
        let has_jobs = self.counts.total() > 0;
        let stages = (has_jobs || self.lost == 0).then(|| self.counts.to_string());
        let lost = match (self.lost, self.lost_unsuccessful) {
            (0, _) => None,
            (lost, 0) => Some(format!("{lost} lost")),
            (lost, errors) => Some(format!("{lost} lost ({errors} unsuccessful)")),
        };
        [
            escaped(self.name),
            escaped(self.job),
            optional(has_jobs.then(|| rough(age(self.submitted_at_ms)))),
            format!("{finished}/{total}"),
            Vec::from_iter(stages.into_iter().chain(lost)).join(", "),
        ]
    }
}

fn optional(value: Option<impl ToString>) -> String {
    value.map_or_default(|value| value.to_string())
}

//! Applies a job's options: its priority, its start time and its batches (specification, 16.7 and 16.8.1).

use std::num::NonZeroU64;
use std::time::Duration;

use nacp_jobs::JobOptions;
use nacp_jobs::JobStage;
use nacp_jobs::failure::{self, Failure};
use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_jobs::owner::{access, scope};
use nacp_link::Answer;
use nacp_proto::{AppId, Text};

use crate::hub::Hub;
use crate::job::plan::{Dependency, Plan};
use crate::job::record::Record;
use crate::job::state::State;
use crate::ledger::{Inherited, Ledger};
use crate::rights::{check_priority, may_see};

/// A longer delay, in milliseconds, waits for its date. A timer would shorten it.
const MAX_TIMED_DELAY: u64 = 1 << 40;

impl Hub {
    /// Ends the delay before a job's first attempt or its retry.
    pub(super) fn start_now(&mut self, io: &mut Io, id: JobId) {
        if self.ledger.state(id) == Some(State::Scheduled) {
            let now = self.ledger.clock().certain_date(io.now);
            self.ledger.change_plan(id, &|plan| {
                (plan.start_at, plan.is_early, plan.due) = (Some(now), false, None);
            });
            self.callers.publish(&self.ledger, id);
        }
        self.requeue(io, id, None);
    }

    /// Adds an existing job to the batch of a request that has found it.
    pub(super) fn add_to_batch(&mut self, id: JobId, batch: Option<&str>) {
        if let Some((batch, job)) = batch.zip(self.ledger.job(id))
            && !job.record.is_in(batch)
        {
            self.ledger.join_batch(id, batch);
            self.callers.publish(&self.ledger, id);
        }
    }

    pub(super) fn set_priority(&mut self, id: JobId, priority: i32) {
        let job = self.ledger.job(id);
        let Some(job) = job.filter(|it| it.record.priority() != priority) else {
            return;
        };
        let is_queued = job.state() == State::Queued;
        if is_queued {
            self.placement.dequeue(id, &job.record);
        }
        self.ledger
            .change_plan(id, &|plan| plan.priority = priority);
        self.callers.publish(&self.ledger, id);
        if is_queued && let Some(record) = self.ledger.record(id) {
            self.placement.enqueue(&self.ledger, id, record);
        }
    }
}

pub(super) fn check_options(
    io: &Io,
    ledger: &Ledger,
    app: &AppId,
    name: &str,
    options: &JobOptions,
) -> Result<(), Answer> {
    options
        .check(ledger.clock().date(io.now))
        .map_err(|error| failure::bad_argument(&error))?;
    options
        .priority
        .map_or(Ok(()), |priority| check_priority(io, app, name, priority))
}

/// Refuses to wait for a batch of which the caller cannot see everything.
pub(super) fn check_awaited(
    io: &Io,
    ledger: &Ledger,
    app: &AppId,
    scope: Option<&Text>,
    batch: &str,
) -> Result<(), Answer> {
    let batches = ledger.catalog().batches();
    // An app's private keys do not say who its user is, so the job would start before these.
    if batches.named(batch).any(|(group, members)| {
        let other = group.scope.as_ref();
        let mut stages = JobStage::ALL.into_iter();
        !scope::includes(scope, other)
            && scope::is_reached(io, app, other)
            && stages.any(|it| it != JobStage::Succeeded && !members.stages[it as usize].is_empty())
    }) {
        return Err(failure::invalid(format!(
            "this job cannot wait for all of the batch `{batch}`, which spans the hub's upgrade: submit it without a dependency \
             once the batch has finished"
        )));
    }
    let groups = batches.in_scope(batch, scope);
    let visible: Vec<_> = groups.map(|(group, _)| may_see(io, app, group)).collect();
    if !visible.contains(&true) {
        Err(failure::invalid(format!(
            "the hub has no batch `{batch}` to wait for: submit its jobs first"
        )))
    } else if visible.contains(&false) {
        let error =
            format!("the batch `{batch}` has jobs of a name that this app may not run or watch");
        Err(Failure::new(error).answer("forbidden"))
    } else {
        Ok(())
    }
}

/// Returns what a new job's record holds of its options, and of the batches of the job that it replaces.
pub(super) fn plan_of(
    io: &Io,
    ledger: &Ledger,
    record: &Record,
    options: &JobOptions,
    Inherited { batches, order }: Inherited,
) -> Option<Box<Plan>> {
    let cap = || access::max_priority(io, &record.from, &record.name);
    let delay = options.delay_ms.filter(|delay| *delay > 0);
    let now = ledger.clock().date(io.now);
    let due = delay.filter(|delay| *delay < MAX_TIMED_DELAY);
    let due = due.map(|delay| ledger.clock().after(io, Duration::from_millis(delay)));
    let plan = Plan {
        priority: (options.priority).unwrap_or_else(|| cap().unwrap_or(0).min(0)),
        // A date is rounded down.
        start_at: delay.map(|delay| now + delay + 1).or(options.start_at),
        is_early: delay.is_some() || options.start_at > Some(ledger.clock().certain_date(io.now)),
        due: due.and_then(NonZeroU64::new),
        concurrency_key: options.concurrency_key.as_deref().map(Text::new),
        batches: match batches.is_empty() {
            true => options.batch.iter().map(Text::new).collect(),
            false => batches,
        },
        after: options.dependency().map(|(batch, is_any)| {
            Box::new(Dependency {
                batch: Text::new(batch),
                is_any,
                is_met: false,
            })
        }),
        order,
        is_placeholder: false,
    };
    (plan != Plan::default()).then(|| Box::new(plan))
}

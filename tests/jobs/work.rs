//! The job that most tests run, and a record of its runs.

use std::sync::{Arc, Mutex};

use nacp::{HandlerError, JobContext};
use serde::{Deserialize, Serialize};

use crate::cluster::pass;

/// The argument of the job `work`, which takes one second for each step and returns `id`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Work {
    pub(crate) id: u32,
    pub(crate) steps: u32,
    pub(crate) checkpoint_every: u32,
    /// Whether the number of each step is sent as a part.
    pub(crate) has_parts: bool,
    /// The first run fails after this step.
    pub(crate) fails_after: Option<u32>,
}

pub(crate) const fn work(id: u32, steps: u32) -> Work {
    Work {
        id,
        steps,
        checkpoint_every: 1,
        has_parts: false,
        fails_after: None,
    }
}

impl Work {
    pub(crate) const fn failing_after(mut self, step: u32) -> Self {
        self.fails_after = Some(step);
        self
    }
}

pub(crate) fn key(id: u32) -> String {
    format!("key-{id}")
}

#[derive(Debug)]
struct Run {
    id: u32,
    worker: String,
    checkpoint: u32,
    is_complete: bool,
}

/// All runs in a cluster, in start order.
#[derive(Debug, Clone, Default)]
pub(crate) struct Runs(Arc<Mutex<Vec<Run>>>);

impl Runs {
    fn each<T>(&self, field: impl Fn(&Run) -> T) -> Vec<T> {
        self.0.lock().unwrap().iter().map(field).collect()
    }

    pub(crate) fn started(&self) -> Vec<u32> {
        self.each(|run| run.id)
    }

    pub(crate) fn workers(&self) -> Vec<String> {
        self.each(|run| run.worker.clone())
    }

    /// Returns the checkpoint from which each run started.
    pub(crate) fn checkpoints(&self) -> Vec<u32> {
        self.each(|run| run.checkpoint)
    }

    pub(crate) fn started_on(&self, worker: &str) -> Vec<u32> {
        self.each(|run| (run.worker == worker).then_some(run.id))
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the sorted ids of the runs that reached their end.
    pub(crate) fn completed(&self) -> Vec<u32> {
        let mut ids: Vec<_> = self
            .each(|run| run.is_complete.then_some(run.id))
            .into_iter()
            .flatten()
            .collect();
        ids.sort_unstable();
        ids
    }

    pub(crate) async fn run(self, ctx: JobContext, work: Work) -> Result<u32, HandlerError> {
        let checkpoint = ctx.last_checkpoint()?.unwrap_or(0);
        let earlier = self.started();
        let worker = ctx.napp().app_id().as_str().to_owned();
        self.0.lock().unwrap().push(Run {
            id: work.id,
            worker,
            checkpoint,
            is_complete: false,
        });
        for step in checkpoint + 1..=work.steps {
            tokio::select! {
                biased;
                reason = ctx.interrupted() => return Err(reason.into()),
                () = pass(1.0) => ctx.pause_point().await?,
            }
            if work.has_parts {
                ctx.part(&step).await?;
            }
            if step % work.checkpoint_every == 0 {
                ctx.checkpoint(&step).await?;
            }
            if work.fails_after == Some(step) && !earlier.contains(&work.id) {
                return Err(HandlerError::failed("out of film"));
            }
        }
        self.0.lock().unwrap()[earlier.len()].is_complete = true;
        Ok(work.id)
    }
}

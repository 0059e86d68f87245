//! The stored jobs of six callers. Each submitted a common key and a key of its own in each stage.

use serde::{Deserialize, Serialize};

use super::{Host, Mode};

/// Submitters are numbered from 1, in this order. The ids of the last two were generated.
pub(super) const SUBMITTERS: [&str; 6] = [
    "ann/laptop",
    "ann/phone",
    "bob/laptop",
    "meter",
    "backend/*",
    "cron/*",
];
pub(super) const NEWCOMERS: [&str; 4] = ["ann/tablet", "backend/new", "cron/new", "ann"];

impl Mode {
    /// Returns the submitters whose keys each of the `SUBMITTERS` and then each of the `NEWCOMERS` reaches.
    pub(super) const fn reach(self) -> [&'static [u8]; 10] {
        match self {
            Self::Open | Self::Everybody | Self::Policy => [&[1, 2, 3, 4, 5, 6]; 10],
            Self::Private => [&[1], &[2], &[3], &[4], &[5], &[6], &[], &[5], &[], &[]],
            Self::Isolated => [
                &[1, 2],
                &[1, 2],
                &[3],
                &[4],
                &[5],
                &[6],
                &[1, 2],
                &[],
                &[],
                &[],
            ],
        }
    }

    /// Returns the stored jobs in their order of submission. A common key belongs to the first submitter in its scope.
    pub(super) fn jobs(self) -> Vec<Job> {
        let mut jobs = Vec::new();
        for (tens, stage) in [(10, "running"), (20, "queued"), (30, "finished")] {
            for (submitter, reach) in (1..=6).zip(self.reach()) {
                let job = |key, number| Job {
                    stage,
                    key,
                    argument: Host::argument(number),
                    submitter,
                };
                jobs.extend((reach[0] == submitter).then(|| job(stage.to_owned(), tens)));
                jobs.push(job(format!("{stage}-{submitter}"), tens + submitter));
            }
        }
        jobs
    }
}

pub(super) struct Job {
    pub(super) stage: &'static str,
    pub(super) key: String,
    pub(super) argument: Host,
    pub(super) submitter: u8,
}

impl Job {
    pub(super) fn name(&self) -> &'static str {
        if self.stage == "queued" {
            "sweep"
        } else {
            "scan"
        }
    }

    pub(super) fn report(&self) -> Report {
        Report {
            argument: self.argument,
            checkpoint: (self.stage != "queued").then(|| Host::checkpoint(self.submitter)),
            submitter: self.submitter,
        }
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) argument: Host,
    pub(super) checkpoint: Option<Host>,
    pub(super) submitter: u8,
}

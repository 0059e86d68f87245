//! What a hub knows of a job's current attempt.

use std::collections::VecDeque;
use std::time::Duration;

use nacp_jobs::io::Outstanding;
use nacp_jobs::owner::digest::Digest;
use nacp_jobs::owner::log::Log;
use nacp_jobs::owner::readers::Item;
use nacp_link::RunningId;
use nacp_proto::{AppId, Headers, Payload, Text};

use crate::job::blame::Company;
use crate::scheduler::Claim;

#[derive(Debug)]
pub(crate) struct Inputs {
    pub(crate) argument: Payload,
    pub(crate) headers: Headers,
    pub(crate) checkpoint: Option<Payload>,
}

/// How far the request for an attempt has come.
#[derive(Debug)]
pub(crate) enum Channel {
    /// Waits for its number to be committed and its inputs to be read.
    Preparing {
        is_committed: bool,
        inputs: Option<Box<Inputs>>,
    },
    Attached {
        request: Outstanding,
        is_join: bool,
        is_accepted: bool,
    },
    /// May be running, but the hub has no request for it.
    Detached,
}

/// What readers see after the stored log of a running job.
#[derive(Debug, Clone, Default)]
pub(crate) struct Draft {
    pub(crate) text: String,
    pub(crate) redrawn: Option<String>,
}

/// A part that waits for a caller.
#[derive(Debug)]
pub(crate) struct PendingPart {
    pub(crate) item: Item,
    pub(crate) receipt: RunningId,
    pub(crate) is_consumed: bool,
}

#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) worker: AppId,
    pub(crate) number: u32,
    pub(crate) key: Text,
    pub(crate) channel: Channel,
    pub(crate) claim: Claim,
    /// When it times out, or when the hub stops waiting for it to stop.
    pub(crate) due: Option<u64>,
    /// The milliseconds that it has been given back for outages of its worker.
    pub(crate) excused: u64,
    /// Whether this run of the hub has sent it, or has had a status for it.
    pub(crate) is_witnessed: bool,
    /// Set once its worker has lost an attempt, until the worker confirms this one.
    pub(crate) company: Option<Company>,
    /// Whether its job is a suspect. Unlike the claim, that ends only with a new checkpoint.
    pub(crate) is_suspect: bool,
    /// The checkpoint that it resumes from after a loss. Saving that again is no progress.
    pub(crate) resumed_from: Option<Digest>,
    /// When it was sent, or else assigned or restored.
    pub(crate) since: u64,
    /// How long its job waits if it is handed over.
    pub(crate) delay_after: Option<Duration>,
    /// The number of the next part from the worker, and of the first that has not been received.
    pub(crate) next_part: u64,
    pub(crate) received_parts: u64,
    pub(crate) parts: VecDeque<PendingPart>,
    pub(crate) progress: Option<Payload>,
    pub(crate) is_progress_unsaved: bool,
    /// `None` until a report needs it.
    pub(crate) log: Option<Log>,
    pub(crate) draft: Draft,
}

impl Attempt {
    pub(crate) fn new(
        worker: AppId,
        number: u32,
        key: Text,
        channel: Channel,
        claim: Claim,
    ) -> Self {
        Self {
            worker,
            number,
            key,
            channel,
            claim,
            due: None,
            excused: 0,
            is_witnessed: false,
            company: None,
            is_suspect: claim.is_suspect,
            resumed_from: None,
            since: 0,
            delay_after: None,
            next_part: 0,
            received_parts: 0,
            parts: VecDeque::new(),
            progress: None,
            is_progress_unsaved: false,
            log: None,
            draft: Draft::default(),
        }
    }
}

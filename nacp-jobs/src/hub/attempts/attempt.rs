//! What a hub knows of a job's current attempt.

use std::collections::VecDeque;
use std::time::Duration;

use nacp_link::RunningId;
use nacp_proto::{AppId, Headers, Payload, Text};

use crate::hub::job::blame::Company;
use crate::hub::scheduler::Claim;
use crate::io::Outstanding;
use crate::owner::digest::Digest;
use crate::owner::log::Log;
use crate::owner::readers::Item;

#[derive(Debug)]
pub(in crate::hub) struct Inputs {
    pub(in crate::hub) argument: Payload,
    pub(in crate::hub) headers: Headers,
    pub(in crate::hub) checkpoint: Option<Payload>,
}

/// How far the request for an attempt has come.
#[derive(Debug)]
pub(in crate::hub) enum Channel {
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
pub(in crate::hub) struct Draft {
    pub(in crate::hub) text: String,
    pub(in crate::hub) redrawn: Option<String>,
}

/// A part that waits for a caller.
#[derive(Debug)]
pub(in crate::hub) struct PendingPart {
    pub(in crate::hub) item: Item,
    pub(in crate::hub) receipt: RunningId,
    pub(in crate::hub) is_consumed: bool,
}

#[derive(Debug)]
pub(in crate::hub) struct Attempt {
    pub(in crate::hub) worker: AppId,
    pub(in crate::hub) number: u32,
    pub(in crate::hub) key: Text,
    pub(in crate::hub) channel: Channel,
    pub(in crate::hub) claim: Claim,
    /// When it times out, or when the hub stops waiting for it to stop.
    pub(in crate::hub) due: Option<u64>,
    /// The milliseconds that it has been given back for outages of its worker.
    pub(in crate::hub) excused: u64,
    /// Whether this run of the hub has sent it, or has had a status for it.
    pub(in crate::hub) is_witnessed: bool,
    /// Set once its worker has lost an attempt, until the worker confirms this one.
    pub(in crate::hub) company: Option<Company>,
    /// Whether its job is a suspect. Unlike the claim, that ends only with a new checkpoint.
    pub(in crate::hub) is_suspect: bool,
    /// The checkpoint that it resumes from after a loss. Saving that again is no progress.
    pub(in crate::hub) resumed_from: Option<Digest>,
    /// When it was sent, or else assigned or restored.
    pub(in crate::hub) since: u64,
    /// How long its job waits if it is handed over.
    pub(in crate::hub) delay_after: Option<Duration>,
    /// The number of the next part from the worker, and of the first that has not been received.
    pub(in crate::hub) next_part: u64,
    pub(in crate::hub) received_parts: u64,
    pub(in crate::hub) parts: VecDeque<PendingPart>,
    pub(in crate::hub) progress: Option<Payload>,
    pub(in crate::hub) is_progress_unsaved: bool,
    /// `None` until a report needs it.
    pub(in crate::hub) log: Option<Log>,
    pub(in crate::hub) draft: Draft,
}

impl Attempt {
    pub(in crate::hub) fn new(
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

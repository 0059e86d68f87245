//! The reserved requests of the job protocol (specification, sections 15 and 16).

#[doc(hidden)]
#[expect(clippy::exhaustive_enums, reason = "only `nacp-hub` sees them")]
mod batch;
pub(crate) mod history;
#[doc(hidden)]
mod hub;
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod relay;
#[doc(hidden)]
pub mod status;

use std::num::NonZeroU16;
use std::ops::Not;

use nacp_link::Seen;
use nacp_proto::{AppId, Decl, MessageId, Payload, Signal, Text};
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use batch::{
    Action, Add, Added, AddedKey, Batches, Counted, MAX_ADDED, MAX_COUNTED, Pause, ScheduleAction,
    ScheduleControl, Select, Selected, Submit,
};
pub use batch::{batches, pause, pause_schedule, start_schedule};
use history::{JobQuery, JobStage};
#[doc(hidden)]
pub use hub::{
    Assignment, Enqueue, Held, KEEP_RESULTS, Lease, Leased, RESEND_DELAY, Report, SUPERSEDED,
    Shared, derive_id,
};
pub use hub::{Selection, derived_key, enqueue};
use status::JobState;

/// Joins a keyed job, whose name is the argument, without starting it.
pub const JOIN: &str = "NApp.join";
/// Lists unfinished jobs as [`JobInfo`](crate::JobInfo).
pub const JOBS: &str = "NApp.jobs";
/// Controls a job. The argument is a [`Control`].
pub const STEER: &str = "NApp.steer";
/// Returns the app's [`Health`](crate::Health).
pub const HEALTH: &str = "NApp.health";
/// Submits a job to a hub without waiting for it. The argument is made by [`enqueue`].
pub const ENQUEUE: &str = "NApp.enqueue";
/// Lists a hub's jobs: a [`JobQuery`] returns a [`JobPage`](crate::JobPage).
pub const HISTORY: &str = "NApp.history";
/// Returns a [`JobLog`](crate::JobLog) from a hub. The argument is a [`Selection`].
pub const LOG: &str = "NApp.log";
/// Queues a failed or aborted job of a hub again. The argument is a [`Selection`].
pub const RETRY: &str = "NApp.retry";
/// Lists a hub's queues as [`QueueInfo`](crate::QueueInfo).
pub const QUEUES: &str = "NApp.queues";
/// Submits many jobs to a hub. The argument is made by an [`Upload`](crate::Upload).
pub const ADD: &str = "NApp.add";
/// As [`HISTORY`], for a query by batch or id. See [`history()`].
pub const FIND: &str = "NApp.find";
/// Lists a hub's jobs with their values: a [`JobQuery`] returns a [`ResultPage`](crate::ResultPage).
pub const RESULTS: &str = "NApp.results";
/// Applies one step of a [`JobSelection`](crate::JobSelection) at a hub.
pub const SELECT: &str = "NApp.select";
/// Lists a hub's batches as [`BatchInfo`](crate::BatchInfo). The argument is made by [`batches`].
pub const BATCHES: &str = "NApp.batches";
/// Pauses or resumes one of a hub's queues. The argument is made by [`pause`].
pub const PAUSE: &str = "NApp.pause";
/// Controls one of a hub's schedules. The argument is made by [`start_schedule`] or [`pause_schedule`].
pub const SCHEDULE: &str = "NApp.schedule";
#[doc(hidden)]
pub const SUBMIT: &str = "NApp.submit";
#[doc(hidden)]
pub const ATTEMPT: &str = "NApp.attempt";
#[doc(hidden)]
pub const LEASE: &str = "NApp.lease";
pub(crate) const REPORT: &str = "NApp.report";
pub(crate) const RESUBMIT: &str = "NApp.resubmit";
pub(crate) const LOCATE: &str = "NApp.locate";
pub(crate) const SUPERSEDE: &str = "NApp.supersede";
pub(crate) const DECLARE: &str = "NApp.declare";
pub(crate) const MEMBERS: &str = "NApp.members";
pub(crate) const LINKS: &str = "NApp.links";
pub(crate) const HEARTBEAT: &str = "NApp.heartbeat";

/// With this header and value, a keyed job's parts wait for no caller that has yet to join.
pub(crate) const PARTS: &str = "nacp-parts";
pub(crate) const OPTIONAL: &str = "optional";

/// With this header, an HTTP client's join is opened again by that client, so a drain need not wait for it.
pub(crate) const REOPENS: &str = "nacp-reopens";

/// The abilities that an endpoint serves itself.
pub const RESERVED: [&str; 16] = [
    relay::RELAYED,
    ENQUEUE,
    HISTORY,
    LOG,
    RETRY,
    QUEUES,
    LEASE,
    REPORT,
    JOBS,
    STEER,
    HEALTH,
    LOCATE,
    SUPERSEDE,
    DECLARE,
    MEMBERS,
    LINKS,
];

/// Further abilities that an endpoint serves itself.
pub const BATCH_ABILITIES: &[&str] = &[ADD, FIND, RESULTS, SELECT, BATCHES, PAUSE, SCHEDULE];

/// Returns the ability that lists the jobs of a query.
pub const fn history(query: &JobQuery) -> &'static str {
    match query.batch.is_some() || query.id.is_some() {
        true => FIND,
        false => HISTORY,
    }
}

/// The most keys in one [`Locate`].
#[doc(hidden)]
pub const MAX_LOCATE: usize = 256;

/// Encodes one of this crate's own types, which cannot fail.
#[doc(hidden)]
pub fn encode(value: &(impl Serialize + ?Sized)) -> Payload {
    Payload::new(value).unwrap_or_default()
}

/// Copies a payload, so that holding it neither pins a receive buffer nor stays charged to its sender.
#[doc(hidden)]
pub fn detached(payload: &Payload) -> Payload {
    Payload::from_received(payload.as_cbor().to_vec()).unwrap_or_else(|_| payload.clone())
}

/// Returns whether a payload may be a small slice of a larger receive buffer. Larger payloads have a buffer of their own.
pub(crate) fn may_pin_buffer(payload: &Payload) -> bool {
    payload.len() < 64 << 10
}

/// The payload of `NApp.heartbeat`.
#[derive(Debug, Serialize)]
pub(crate) struct Heartbeat<'a> {
    pub(crate) from: &'a AppId,
}

/// The payload of `NApp.state`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[doc(hidden)]
pub struct Status {
    pub is_accepted: bool,
    #[serde(skip_serializing_if = "Not::not")]
    pub is_stored: bool,
    #[serde(skip_serializing_if = "Not::not")]
    pub is_aborted: bool,
    #[serde(skip_serializing_if = "Not::not")]
    pub is_paused: bool,
    #[serde(skip_serializing_if = "Not::not")]
    pub is_read_only: bool,
    /// Whether the job waits for a slot, and would be given back on request.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_movable: bool,
    /// Whether the caller should abort the job once nobody waits for it.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_cancellable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_part: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_created: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe_ms: Option<NonZeroU16>,
}

impl Status {
    #[doc(hidden)]
    pub const fn state(&self) -> JobState {
        match self.place {
            _ if self.is_paused => JobState::Paused,
            Some(place) => JobState::Waits { place },
            None => JobState::Runs,
        }
    }
}

/// What a resubmission may do besides joining.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
#[expect(clippy::exhaustive_enums, reason = "only `nacp-hub` sees it")]
pub enum Mode {
    Join,
    Reattach,
    Retry,
    Resume,
    Abort,
    /// Only a visit sends this, to its own node, which may relay it.
    Once,
}

/// The first element of the payload of `NApp.resubmit`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Resubmit {
    pub(crate) name: Text,
    pub(crate) mode: Mode,
    pub(crate) id: MessageId,
    #[serde(default)]
    pub(crate) retry: u32,
    /// The time since the caller has submitted the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) age_ms: Option<u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[doc(hidden)]
pub struct Locate {
    pub name: Text,
    pub keys: Vec<Text>,
    /// Asks for the free slots: at once if it is 0, and otherwise when one has been free for so long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot_free_ms: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[doc(hidden)]
pub struct Located {
    pub is_accepting: bool,
    pub jobs: Vec<Holding>,
    /// How many of a hub's successes among them have lost their results.
    #[serde(default, skip_serializing_if = "crate::owner::record::is_default")]
    pub evicted: usize,
    /// How many jobs would start at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free: Option<usize>,
}

/// What a worker has under a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
#[expect(clippy::exhaustive_enums, reason = "only `nacp-hub` sees it")]
pub enum Holding {
    Unknown,
    Active,
    Succeeded,
    /// An outcome that a request may replace, and so may need a slot.
    Ended,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Supersede {
    pub(crate) name: Text,
    pub(crate) key: Text,
}

/// The argument of [`STEER`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Control {
    #[doc(hidden)]
    pub job: MessageId,
    pub(crate) kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    payload: Option<Payload>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub key: Option<Text>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) reports_end: bool,
}

/// The response to a [`Control`] that asks for the outcome.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ended {
    pub(crate) stage: JobStage,
}

impl Control {
    /// Addresses a signal to a job.
    pub fn new(job: &MessageId, signal: Signal) -> Self {
        Self {
            job: job.clone(),
            kind: signal.kind().to_owned(),
            payload: match signal {
                Signal::Normal(payload) => Some(payload),
                Signal::Pause | Signal::Resume | Signal::Abort => None,
            },
            key: None,
            reports_end: false,
        }
    }

    /// As [`new`](Self::new), with the job's key as evidence of permission. Read the response with [`outcome`](Self::outcome).
    pub fn with_outcome(job: &MessageId, key: Option<&str>, signal: Signal) -> Self {
        Self {
            key: key.map(Text::new),
            reports_end: true,
            ..Self::new(job, signal)
        }
    }

    /// Returns how the job has ended, if a successful response says so.
    pub fn outcome(response: &Payload) -> Option<JobStage> {
        Some(response.decode::<Ended>().ok()?.stage)
    }

    pub(crate) fn signal(&self) -> Option<Signal> {
        match self.kind.as_str() {
            "pause" => Some(Signal::Pause),
            "resume" => Some(Signal::Resume),
            "abort" => Some(Signal::Abort),
            "normal" => Some(Signal::Normal(self.payload.clone().unwrap_or_default())),
            _ => None,
        }
    }
}

/// The response to `NApp.members`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Page {
    pub(crate) members: Vec<PageEntry>,
    #[serde(default, rename = "isAnew")]
    pub(crate) is_reset: bool,
    #[serde(default)]
    pub(crate) has_more: bool,
    pub(crate) read: Seen,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PageEntry {
    pub(crate) app: AppId,
    /// `None` if the app has left.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) decl: Option<Decl>,
}

/// The ids and offsets of streams are below this, so that JavaScript can hold them.
pub(crate) const MAX_NUMBER: u64 = 1 << 53;

/// The first element of the payload of `NApp.stream`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Opening {
    pub(crate) name: Text,
    pub(crate) id: u64,
    pub(crate) credit: u64,
    /// Whether the caller wants to know when the handler itself has begun.
    #[serde(default, rename = "awaitsStart", skip_serializing_if = "Not::not")]
    pub(crate) awaits_start: bool,
}

impl Opening {
    pub(crate) const fn is_valid(&self) -> bool {
        self.id < MAX_NUMBER && self.credit < MAX_NUMBER
    }
}

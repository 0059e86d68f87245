//! What a hub waits for: the messages that it has sent, and its timers. The endpoint keeps both among its own.

use nacp_jobs::ids::JobId;
use nacp_jobs::io::{Erased, Purpose, Timer};
use nacp_proto::{AppId, Text};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HubPurpose {
    Attempt(JobId),
    Signal(JobId),
    /// With whether the attempts are to be listed.
    Lease(AppId, bool),
    /// The delivery of a retained failure.
    Reported(JobId),
    /// The end of a superseded attempt at a plain worker: the worker, the job name and the attempt key.
    Stop(Box<(AppId, Text, Text)>),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HubTimer {
    Tick,
    Uptime,
    /// A delay, an attempt timeout or a retention period ends, or a date may have come.
    Deadline,
    Worker(AppId),
    Positions(Text),
    Control(JobId),
    WriteRetry,
    ReadRetry,
}

impl From<HubPurpose> for Purpose {
    fn from(purpose: HubPurpose) -> Self {
        Self::Hub(Erased::new(purpose))
    }
}

impl From<HubTimer> for Timer {
    fn from(timer: HubTimer) -> Self {
        Self::Hub(Erased::new(timer))
    }
}

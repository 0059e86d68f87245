//! The messages between a service's replicas and their hub (specification, 16.9).

use std::ops::Not;

use nacp_link::JobAction;
use nacp_proto::{AppId, MessageId, Text};
use serde::{Deserialize, Serialize};

use super::Mode;

/// Passes a client's request for a keyed job on to the hub.
pub const RELAY: &str = "NApp.relay";
/// Lists the unfinished jobs of one of a service's users.
pub const RELAYED: &str = "NApp.relayed";

/// The response to a part whose client is offline.
pub(crate) const AWAY: &str = "away";

/// The first item of the payload of [`RELAY`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Relayed {
    /// As the hub knows it.
    pub name: Text,
    /// That of the client's keys at the replica.
    pub scope: Text,
    pub origin: Origin,
    /// The submission is the client's, so that it is the same through every replica.
    pub id: MessageId,
    pub retry: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
    /// Whether the request is an `NApp.join`, and so has no argument.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_join: bool,
    /// Whether the client resubmits when it has lost its link.
    pub may_return: bool,
    pub may_start: bool,
    /// For a job that the client's app has started, and for any other.
    pub own: Permits,
    pub others: Permits,
    /// The replica's `max_jobs_per_caller`.
    pub max_jobs: u64,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Permits {
    pub watch: bool,
    pub control: bool,
}

impl Relayed {
    /// Returns what the replica's rights have said, for a job that `starter` has started if there is one.
    pub fn allows(&self, action: JobAction, starter: Option<&AppId>) -> bool {
        let is_own = starter.is_none_or(|it| *it == self.origin.from);
        let permits = if is_own { self.own } else { self.others };
        match action {
            JobAction::Start => self.may_start,
            JobAction::Watch => permits.watch,
            JobAction::Control | _ => permits.control,
        }
    }
}

/// Who has submitted a service's job.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Origin {
    pub from: AppId,
    /// Set if the user is verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<AppId>,
}

/// The argument of [`RELAYED`].
#[derive(Debug, Serialize, Deserialize)]
pub struct UserJobs {
    /// As in [`Relayed`].
    pub scope: Text,
    /// Lists only this job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<MessageId>,
}

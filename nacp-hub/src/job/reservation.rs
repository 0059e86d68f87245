//! A first attempt that is committed before a slot is free (specification, 16.3.14 and 16.3.15).

use nacp_jobs::owner::record::is_default;
use nacp_proto::AppId;
use serde::{Deserialize, Serialize};

/// In milliseconds. A hub that has been frozen for longer may have been replaced, which only a commit reveals.
const LIFETIME: u64 = 1000;

/// Lets one run of the hub send a queued job to one of some workers without a further commit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Reservation {
    pub(crate) run: u64,
    /// In milliseconds since 1970.
    pub(crate) date: u64,
    pub(crate) workers: Vec<Candidate>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Candidate {
    pub(crate) app: AppId,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) via_gateway: bool,
}

impl Reservation {
    pub(crate) fn allows(&self, app: &AppId, date: u64) -> bool {
        self.candidate(app).is_some() && date.abs_diff(self.date) <= LIFETIME
    }

    pub(crate) fn candidate(&self, app: &AppId) -> Option<&Candidate> {
        self.workers.iter().find(|it| it.app == *app)
    }
}

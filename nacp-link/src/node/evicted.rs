//! Tells a returning app that its link was dropped to free memory (specification, section 11).

use std::collections::VecDeque;

use nacp_proto::{LinkId, Payload, Text};
use serde::{Deserialize, Serialize};

use crate::extra_keys::extend;
use crate::ids::hex;

/// Beyond this, an app learns only that its session is lost.
const CAPACITY: usize = 256;

/// The links that were last evicted, newest first: the app's id for each, and ours.
#[derive(Debug, Default)]
pub(super) struct EvictedLinks(VecDeque<(LinkId, LinkId)>);

#[derive(Serialize, Deserialize)]
struct Notice {
    evicted: Text,
}

impl EvictedLinks {
    pub(super) fn insert(&mut self, theirs: LinkId, ours: LinkId) {
        self.0.truncate(CAPACITY - 1);
        self.0.push_front((theirs, ours));
    }

    /// Adds the notice to the response to a register. The entry remains, because that response may be lost.
    pub(super) fn add_to_response(&self, payload: &Payload, theirs: LinkId) -> Option<Payload> {
        let (_, ours) = self.0.iter().find(|(id, _)| *id == theirs)?;
        let evicted = hex(ours.0);
        extend(payload, &Notice { evicted })
    }
}

/// Returns whether the response to a register says that this link was evicted.
pub(super) fn reports_eviction(response: &Payload, link: LinkId) -> bool {
    let notice = response.decode();
    notice.is_ok_and(|Notice { evicted }| evicted == hex(link.0))
}

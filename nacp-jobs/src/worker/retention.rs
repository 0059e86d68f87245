//! The outcomes of finished keyed jobs, within limits that no caller can use against another.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use hashbrown::{HashMap, HashSet};
use nacp_link::Answer;
use nacp_proto::{AppId, Payload};

use crate::config::Config;
use crate::ids::{JobId, JobKey};
use crate::record::{Finished, SubmissionId};

/// Submissions remembered after their outcomes have been discarded.
const TOMBSTONES: usize = 16_384;

#[derive(Debug)]
pub(super) struct Retained {
    /// Issued when the outcome is retained. All are retained equally long, so this is also the order of expiry.
    pub(super) id: JobId,
    pub(super) key: JobKey,
    pub(super) record: Finished,
    /// Until when it answers unmarked requests. Earlier than `expires` only after a restart.
    pub(super) fresh_until: Instant,
    pub(super) expires: Instant,
}

impl Retained {
    pub(super) fn answer(&self) -> Answer {
        let payload = self.record.payload.clone();
        match &self.record.summary.why {
            Some(why) => Answer::not_ok(why.clone(), payload),
            None => Answer::ok(payload),
        }
    }

    fn bytes(&self) -> usize {
        self.record.payload.len() + self.record.checkpoint.as_ref().map_or(0, Payload::len)
    }
}

/// The caller that started a job; `None` in a format 1 record.
type Owner = Option<AppId>;

#[derive(Debug, Default)]
struct Share {
    ids: BTreeSet<JobId>,
    bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct Retention {
    outcomes: BTreeMap<JobId, Box<Retained>>,
    by_key: HashMap<JobKey, JobId>,
    bytes: usize,
    shares: HashMap<Owner, Share>,
    /// Each owner's oldest outcome. The largest share comes first, and the oldest among equals.
    by_count: BTreeSet<(std::cmp::Reverse<usize>, JobId)>,
    by_bytes: BTreeSet<(std::cmp::Reverse<usize>, JobId)>,
    tombstones: HashSet<SubmissionId>,
    tombstone_order: VecDeque<SubmissionId>,
}

impl Retention {
    pub(super) fn find(&self, key: &JobKey) -> Option<&Retained> {
        Some(self.outcomes.get(self.by_key.get(key)?)?)
    }

    pub(super) fn get_mut(&mut self, id: JobId) -> Option<&mut Retained> {
        Some(self.outcomes.get_mut(&id)?)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Retained> {
        self.outcomes.values_mut().map(Box::as_mut)
    }

    pub(super) fn oldest(&self) -> Option<&Retained> {
        Some(self.outcomes.first_key_value()?.1)
    }

    /// Returns whether a submission has run and its outcome has been discarded.
    pub(super) fn has_discarded(&self, submission: &SubmissionId) -> bool {
        self.tombstones.contains(submission)
    }

    pub(super) fn insert(&mut self, outcome: Retained) {
        self.bytes += outcome.bytes();
        self.change_share(&outcome.record.summary.from, |share| {
            share.ids.insert(outcome.id);
            share.bytes += outcome.bytes();
        });
        self.by_key.insert(outcome.key.clone(), outcome.id);
        self.outcomes.insert(outcome.id, Box::new(outcome));
    }

    pub(super) fn remove(&mut self, id: JobId) -> Option<Box<Retained>> {
        let outcome = self.outcomes.remove(&id)?;
        self.by_key.remove(&outcome.key);
        self.bytes -= outcome.bytes();
        self.change_share(&outcome.record.summary.from, |share| {
            share.ids.remove(&id);
            share.bytes -= outcome.bytes();
        });
        if let Some(submission) = &outcome.record.summary.submission
            && self.tombstones.insert(submission.clone())
        {
            self.tombstone_order.push_back(submission.clone());
        }
        if self.tombstone_order.len() > TOMBSTONES
            && let Some(oldest) = self.tombstone_order.pop_front()
        {
            self.tombstones.remove(&oldest);
        }
        Some(outcome)
    }

    /// Returns the outcome to evict next, and the limit that requires it.
    pub(super) fn excess(&self, config: &Config) -> Option<(JobId, &'static str)> {
        if self.outcomes.len() > config.max_results {
            Some((self.by_count.first()?.1, "max_results"))
        } else if self.bytes > config.max_result_bytes && self.outcomes.len() > 1 {
            Some((self.by_bytes.first()?.1, "max_result_bytes"))
        } else {
            None
        }
    }

    fn change_share(&mut self, owner: &Owner, change: impl FnOnce(&mut Share)) {
        use std::cmp::Reverse;
        let share = self.shares.entry(owner.clone()).or_default();
        if let Some(oldest) = share.ids.first() {
            self.by_count.remove(&(Reverse(share.ids.len()), *oldest));
            self.by_bytes.remove(&(Reverse(share.bytes), *oldest));
        }
        change(share);
        if let Some(oldest) = share.ids.first() {
            self.by_count.insert((Reverse(share.ids.len()), *oldest));
            self.by_bytes.insert((Reverse(share.bytes), *oldest));
        } else {
            self.shares.remove(owner);
        }
    }
}

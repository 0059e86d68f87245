//! The outcomes of finished keyed jobs, within limits that no caller can use against another.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use hashbrown::HashSet;
use nacp_link::Answer;
use nacp_proto::Payload;

use crate::failure::{Failure, REJECTED};
use crate::ids::{JobId, JobKey};
use crate::io::Purpose;
use crate::owner::admission::Previous;
use crate::owner::index::KeyIndex;
use crate::owner::keyed::Keyed;
use crate::owner::readers::Conclusion;
use crate::owner::record::{Finished, SubmissionId, Verdict};
use crate::owner::shares::Shares;

/// Submissions remembered after their outcomes have been discarded.
const TOMBSTONES: usize = 16_384;

#[derive(Debug)]
pub(super) struct Retained {
    /// Issued when the outcome is retained, or restored in the order of its boot. This is also the order of expiry.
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

    pub(super) fn ending(&self) -> Conclusion {
        let summary = &self.record.summary;
        Conclusion {
            answer: self.answer(),
            parts: summary.parts,
            reports: (summary.verdict != Verdict::Succeeded).then_some(Purpose::Report(self.id)),
        }
    }

    pub(super) fn as_previous(&self, keyed: &Keyed, now: Instant, has_run: bool) -> Previous {
        let summary = &self.record.summary;
        Previous {
            verdict: summary.verdict,
            digest: summary.digest,
            is_reported: summary.is_reported,
            is_shed: summary.why.as_deref() == Some(REJECTED)
                && Failure::read(&self.record.payload).is_shed,
            is_stale: self.fresh_until <= now,
            has_run: has_run || summary.submission.as_ref() == Some(&keyed.submission),
        }
    }

    fn bytes(&self) -> usize {
        self.record.payload.len() + self.record.checkpoint.as_ref().map_or(0, Payload::len)
    }
}

#[derive(Debug, Default)]
pub(super) struct Retention {
    outcomes: BTreeMap<JobId, Box<Retained>>,
    by_key: KeyIndex,
    shares: Shares<JobId>,
    tombstones: HashSet<SubmissionId>,
    tombstone_order: VecDeque<SubmissionId>,
}

impl Retention {
    pub(super) fn find(&self, key: &JobKey) -> Option<&Retained> {
        self.get(
            self.by_key
                .find(key, |id| Some(self.get(id)?.key.clone()))?,
        )
    }

    /// Returns the outcomes of any name and scope that have this idempotency key.
    pub(super) fn with_key(&self, key: &str) -> impl Iterator<Item = &Retained> {
        let candidates = self.by_key.candidates(key).filter_map(|id| self.get(id));
        candidates.filter(move |outcome| outcome.key.key == key)
    }

    pub(super) fn get(&self, id: JobId) -> Option<&Retained> {
        Some(self.outcomes.get(&id)?)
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
        self.shares.insert(
            outcome.key.scope.as_ref(),
            outcome.id,
            outcome.bytes() as u64,
        );
        self.by_key.insert(&outcome.key, outcome.id);
        self.outcomes.insert(outcome.id, Box::new(outcome));
    }

    pub(super) fn remove(&mut self, id: JobId) -> Option<Box<Retained>> {
        let outcome = self.outcomes.remove(&id)?;
        self.by_key.remove(&outcome.key, id);
        self.shares
            .remove(outcome.key.scope.as_ref(), id, outcome.bytes() as u64);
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
    pub(super) fn excess(
        &self,
        max_count: usize,
        max_bytes: usize,
    ) -> Option<(JobId, &'static str)> {
        self.shares.excess(max_count, max_bytes as u64)
    }
}

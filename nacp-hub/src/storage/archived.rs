//! The segments of a store that is being loaded, and the records that they make unnecessary to read.

use std::collections::BTreeMap;
use std::ops::Range;

use nacp_jobs::ids::JobId;
use nacp_jobs::owner::set::JobSet;
use nacp_proto::Payload;

use super::keys::{Location, MOVED_RECORDS, RECORDS, VALUES};
use crate::catalog::{SEGMENT_NUMBERS, Segment};

/// Reading fewer records costs less than another scan.
const MIN_SKIPPED: u64 = 128;

#[derive(Debug, Default)]
pub(crate) struct Archived {
    pub(crate) segments: BTreeMap<u32, Segment>,
    /// The members of the segments whose stubs have not been added. At the end, these are the damaged ones.
    incomplete: BTreeMap<u32, Option<Payload>>,
    /// The jobs whose record is under their number, and the others.
    in_place: JobSet,
    moved: JobSet,
    /// The positions of the others, inverted as in their keys.
    positions: JobSet,
}

impl Archived {
    pub(super) fn add_members(&mut self, number: u32, members: Option<Payload>) {
        self.incomplete.insert(number, members);
    }

    pub(super) fn add_stubs(&mut self, number: u32, stubs: Option<&Payload>, last_job: u64) {
        let values = stubs.zip(self.incomplete.entry(number).or_default().as_ref());
        let segment = values.and_then(|(stubs, members)| Segment::decode(stubs, members));
        let is_valid = |it: &Segment| number < SEGMENT_NUMBERS && self.has_new_jobs(it, last_job);
        let Some(segment) = segment.filter(is_valid) else {
            return;
        };
        let stubs = || segment.members().map(|it| it.stub());
        let in_place = stubs().filter(|it| it.position.is_none());
        self.in_place.extend(in_place.map(|it| it.job));
        for (job, position) in stubs().filter_map(|it| Some((it.job, it.position?))) {
            self.moved.insert(job);
            self.positions.insert(JobId(!position.get()));
        }
        self.incomplete.remove(&number);
        self.segments.insert(number, segment);
    }

    fn has_new_jobs(&self, segment: &Segment, last_job: u64) -> bool {
        let jobs: JobSet = segment.members().map(|it| it.stub().job).collect();
        jobs.len() == segment.members().count()
            && jobs.after(JobId(last_job)).next().is_none()
            && jobs.is_disjoint(&self.in_place)
            && jobs.is_disjoint(&self.moved)
    }

    pub(crate) fn damaged(&self) -> impl Iterator<Item = u32> {
        self.incomplete.keys().copied()
    }

    pub(super) fn last_position(&self) -> u64 {
        self.positions.first().map_or(0, |first| !first.0)
    }

    pub(super) fn has_moved(&self, job: JobId) -> bool {
        self.moved.contains(job)
    }

    /// Returns whether a stub stands for this record. None stands for the one that a job has left behind.
    pub(super) fn covers(&self, Location { job, position }: Location) -> bool {
        self.in_place.contains(job) || (position.is_some() && self.has_moved(job))
    }

    /// Returns the keys from `start`, without the archived records there, up to the next long run of those.
    pub(super) fn gap(&self, start: &[u8]) -> Range<Vec<u8>> {
        for (prefix, numbers) in [(RECORDS, &self.in_place), (MOVED_RECORDS, &self.positions)] {
            let end = vec![prefix[0], prefix[1] + 1];
            if numbers.is_empty() || *start >= *end {
                continue;
            }
            let key = |number: JobId| [prefix, &number.0.to_be_bytes()].concat();
            let next = match start
                .strip_prefix(prefix)
                .and_then(<[u8]>::split_first_chunk)
            {
                Some((number, [])) => JobId(u64::from_be_bytes(*number)),
                Some((number, _)) => JobId(u64::from_be_bytes(*number).saturating_add(1)),
                None if start > prefix => return start.to_vec()..end,
                None => {
                    let run = numbers.next_run(JobId(0), MIN_SKIPPED);
                    return start.to_vec()..run.map_or(end, key);
                }
            };
            let first = numbers.next_absent(next);
            let start = if first == next {
                start.to_vec()
            } else {
                key(first)
            };
            return start..numbers.next_run(first, MIN_SKIPPED).map_or(end, key);
        }
        start.to_vec()..VALUES.to_vec()
    }
}

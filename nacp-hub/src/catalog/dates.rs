//! The latest submission date up to each job, at which a search for recent jobs can stop.

use std::collections::BTreeMap;

use nacp_jobs::ids::JobId;

#[derive(Debug, Default)]
pub(super) struct Dates {
    latest: u64,
    /// By the first job after the clock was set back: the date that it had reached, and how many jobs lie behind that.
    setbacks: BTreeMap<JobId, (u64, usize)>,
}

impl Dates {
    /// Adds a job that is newer than all others.
    pub(super) fn insert(&mut self, id: JobId, date: u64) {
        if date >= self.latest {
            self.latest = date;
        } else if let Some((latest, jobs)) = self.setbacks.values_mut().next_back()
            && *latest == self.latest
        {
            *jobs += 1;
        } else {
            self.setbacks.insert(id, (self.latest, 1));
        }
    }

    pub(super) fn remove(&mut self, id: JobId, date: u64) {
        if let Some((&first, (latest, jobs))) = self.setbacks.range_mut(..=id).next_back()
            && date < *latest
        {
            *jobs -= 1;
            if *jobs == 0 {
                self.setbacks.remove(&first);
            }
        }
    }

    /// `date` is the job's own.
    pub(super) fn latest_until(&self, id: JobId, date: u64) -> u64 {
        let setback = self.setbacks.range(..=id).next_back();
        setback.map_or(date, |(_, (latest, _))| date.max(*latest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setback_is_remembered_as_long_as_a_job_lies_behind_it() {
        let jobs = || (1..).map(JobId).zip([50, 10, 20, 60, 30, 70]);
        let mut dates = Dates::default();
        jobs().for_each(|(id, date)| dates.insert(id, date));
        for (removed, (id, date)) in jobs().enumerate() {
            let latest = jobs()
                .skip(removed)
                .map(|(id, date)| dates.latest_until(id, date));
            assert_eq!(Vec::from_iter(latest), [50, 50, 50, 60, 60, 70][removed..]);
            dates.remove(id, date);
        }
        assert_eq!(dates.setbacks, BTreeMap::new());
    }
}

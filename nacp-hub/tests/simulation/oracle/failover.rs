//! A run that a failover leaves behind is stopped (invariant 2, and 15.5.6).

use super::{Oracle, Run, require};
use crate::history::{End, Entry, Fact, Reply};

impl Oracle<'_> {
    pub(super) fn check_superseded(&self, run: &Run<'_>) {
        // Another call with the key may keep the run alive.
        let is_only_call = (0..self.scenario.calls.len())
            .all(|call| call == run.call || !self.shares_job(call, run.call));
        let Some(key) = run.key.filter(|_| is_only_call) else {
            return;
        };
        let is_notice = |entry: &&Entry| {
            entry.fact == Fact::SupersedeReceived(key) && entry.host == run.start.host
        };

        // Behind gateways, a link discards what arrives before its introduction is complete.
        if let Some(notice) = self.history[run.start.seq..run.stop.seq]
            .iter()
            .find(is_notice)
            && self.scenario.cluster.gateways.is_empty()
        {
            let is_interrupted = self.before(run.stop).any(|entry| matches!(entry.fact, Fact::Interrupted { run: name, .. } if name == run.start.seq));
            require(
                is_interrupted || run.end != Some(End::Succeeded),
                "15.7.2 a superseded run continues",
                notice,
            );
        }
        let finished_elsewhere = self.history.iter().find(|entry| {
            matches!(entry.fact, Fact::Finished { call, reply: Reply::Ok(other), .. } if call == run.call && self.run(other).start.host != run.start.host)
        });
        if let Some(finished) = finished_elsewhere
            && run.end == Some(End::Succeeded)
            && self
                .arrivals(run.request, run.start)
                .next()
                .is_some_and(|(arrival, ..)| arrival.same_process(run.start))
            && !self.has_exited(finished, self.history.last().unwrap())
        {
            require(
                self.history.iter().any(|entry| is_notice(&entry)),
                "15.7.2 a run is not superseded after a failover",
                run.start,
            );
        }
    }
}

//! Invariants of the backlog, checked around each send.

use nacp_link::{Answer, LinkInfo, LinkState, Reason, RunningId, SubscriptionId};
use nacp_proto::AppId;
use nacp_test_support::link::payload;

use super::plan::{Host, name};
use super::run::Run;

impl Run {
    fn offline_link(&self, host: Host, to: &AppId) -> Option<LinkInfo> {
        let link = self.world.sites[host].node.link(to);
        link.filter(|link| link.state == LinkState::Offline)
    }

    pub(super) fn evictions(&self, host: Host) -> u64 {
        let totals = self.world.sites[host].node.totals();
        totals.count_of(Reason::FifoEvicted) + totals.count_of(Reason::NotifyEvicted)
    }

    /// No plan reaches the byte cap, so one send evicts at most one record.
    pub(super) fn check_evictions(&mut self, host: Host, before: u64) {
        if self.evictions(host) > before + 1 {
            self.checks.fail("more evicted than needed", name(host));
        }
    }

    pub(super) fn progress(&mut self, host: Host, to: &AppId, running: &RunningId, label: &str) {
        let (now, before) = (self.world.now(), self.offline_link(host, to));
        let result = self
            .world
            .node(host)
            .progress(now, running, &payload(label));
        if let Some((before, after)) = before.zip(self.offline_link(host, to))
            && result.is_ok()
            && before.backlog.count < self.plan.cap
            && after.backlog == before.backlog
        {
            self.checks.fail("progress dropped below capacity", label);
        }
    }

    pub(super) fn respond(&mut self, host: Host, to: &AppId, running: &RunningId) {
        let (now, before) = (self.world.now(), self.offline_link(host, to));
        self.world
            .node(host)
            .respond(now, running, Answer::ok(payload("done")), None);
        if let Some((before, after)) = before.zip(self.offline_link(host, to))
            && after.running < before.running
            && after.backlog == before.backlog
        {
            self.checks
                .fail("a waiting response is not counted", name(host));
        }
    }

    pub(super) fn miss(&mut self, host: Host, subscription: &SubscriptionId) {
        let node = self.world.node(host);
        let before = node.events();
        node.miss(subscription);
        if node.events() != before + 1 {
            self.checks.fail("a drop is not reported", name(host));
        }
    }
}

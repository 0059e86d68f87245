//! No route bypasses the policy (specification, 10.2).

use nacp_link::{Authorize, Verdict};
use nacp_test_support::link::app;

use super::plan::{Host, name};
use super::run::Run;

/// What entitles an app that a process has not addressed to come online there through a gateway.
#[derive(Debug, Default)]
pub(super) struct Access {
    /// For each unused admission behind a gateway, how many events the node had told before it.
    admissions: Vec<usize>,
}

impl Run {
    fn access(&mut self, host: Host, of: Host) -> &mut Access {
        self.access.entry((self.lives[host], of)).or_default()
    }

    fn has_link(&self, host: Host, to: Host) -> bool {
        self.world.sites[host].node.link(&app(name(to))).is_some()
    }

    /// Until the faults end, some policies let no link resume through a gateway.
    pub(super) fn is_revoked(&self, host: Host, asked: &Authorize) -> bool {
        let has_link = self.world.sites[host].node.link(&asked.app).is_some();
        let is_due = has_link && self.world.at() < self.plan.healed();
        self.plan.revokes() && asked.gateway.is_some() && is_due
    }

    pub(super) fn record_verdict(&mut self, host: Host, asked: &Authorize, verdict: Verdict) {
        let Some(of) = self.host_of(&asked.app) else {
            return;
        };
        if !self.has_link(host, of) {
            self.world.sites[host].addressed.remove(&asked.app);
        }
        if asked.gateway.is_some() && verdict == Verdict::Admit {
            let told = self.world.sites[host].events.len();
            self.access(host, of).admissions.push(told);
        }
    }

    /// Checks the link that has come online with the last of `told` events. That uses up the earlier admissions.
    pub(super) fn check_admitted(&mut self, host: Host, of: Host, told: usize) {
        let link = self.world.sites[host].node.link(&app(name(of)));
        let is_relayed = link.is_some_and(|link| link.gateway.is_some());
        let is_dialled = self.plan.dials.contains(&(host, of));
        let is_addressed = self.world.sites[host].addressed.contains(&app(name(of)));
        let access = self.access(host, of);
        let is_admitted = access.admissions.iter().any(|at| *at < told);
        access.admissions.retain(|at| *at >= told);
        if is_relayed && !(is_admitted || is_dialled || is_addressed) {
            let text = format!("{} is online at {}", name(of), name(host));
            self.checks.fail("a route bypasses the policy", &text);
        }
    }
}

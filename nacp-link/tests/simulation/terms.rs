//! A policy whose admissions have principals and expire (specification, section 10.1).

use std::time::Duration;

use nacp_link::{Authorize, PeerId, PolicyValue, Requested, Terms};
use nacp_test_support::link::ms;

use super::plan::{Host, name};
use super::run::Run;

impl Run {
    /// Until the faults end, a credential is short-lived. Some have already expired.
    pub(super) fn lifetime(&self) -> Option<Duration> {
        let at = self.world.at();
        let lifetime = ms([0, 300, 2_000, 9_000, 30_000][(at.as_millis() % 5) as usize]);
        (at + lifetime < self.plan.healed()).then_some(lifetime)
    }

    /// The principal changes with each restart, and with time. The value repeats it.
    ///
    /// The gateways agree on each process. One that is two users at once rightly loses its link when its route changes (20.1.5).
    pub(super) fn terms(&self, host: Host, asked: &Authorize) -> Terms {
        let is_gateway = self.world.sites[host].node.is_gateway();
        let era = self.world.at().min(self.plan.healed()).as_secs() / 70 * u64::from(!is_gateway);
        let process = self.host_of(&asked.app).map_or(0, |host| self.boots[host]);
        let user = (process + era) % 3;
        let mut terms = Terms::default();
        terms.principal = (user > 0).then(|| user.to_string().into());
        // `verdict` has checked its secret.
        terms.is_id_verified = true;
        // Without a principal, the user that the gateway names counts (20.1.5).
        let is_gateways = user == 0 && asked.gateway.is_some();
        let user = if is_gateways { process % 3 } else { user };
        terms.value = Some(PolicyValue::new(user));
        terms.expiry = self.lifetime().map(|lifetime| self.world.now() + lifetime);
        terms
    }

    pub(super) fn check_principal(&mut self, host: Host, request: &Requested) {
        let value = self.world.sites[host].node.policy_value(&request.running);
        let Some(&user) = value.and_then(PolicyValue::get::<u64>) else {
            return;
        };
        let link = (self.lives[host], request.from.clone());
        if *self.principals.entry(link).or_insert(user) != user {
            self.checks
                .fail("a link serves two principals", &format!("{request:?}"));
        }
    }

    pub(super) fn check_closed(&mut self, host: Host, peer: PeerId) {
        if self.world.sites[host].node.account(peer).is_some() {
            self.checks
                .fail("a connection outlasts its admission", name(host));
        }
    }
}

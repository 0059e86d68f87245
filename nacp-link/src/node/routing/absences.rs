//! The apps whose return our gateways have promised to report, so that we need not keep asking (specification, 9.3.6).

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use nacp_proto::AppId;

use crate::ids::LinkKey;
use crate::node::Node;
use crate::node::gateway::PROMISE;

/// The longest pause between ordinary introductions by default.
const MIN_WAIT: Duration = Duration::from_secs(10);

/// Kept apart from the links, because an app that no gateway knows has none.
#[derive(Debug, Default)]
pub(crate) struct Absences(HashMap<AppId, Vec<Report>>);

/// One gateway's promise, since it was last asked.
#[derive(Debug)]
struct Report {
    gateway: LinkKey,
    at: Instant,
}

impl Absences {
    pub(super) fn reported_at(&self, app: &AppId, gateway: LinkKey) -> Option<Instant> {
        let mut reports = self.0.get(app)?.iter();
        reports.find_map(|it| (it.gateway == gateway).then_some(it.at))
    }

    /// A gateway is asked again. Its earlier report would otherwise excuse its silence.
    pub(super) fn handle_asked(&mut self, app: &AppId, gateway: LinkKey) {
        if let Some(reports) = self.0.get_mut(app) {
            reports.retain(|it| it.gateway != gateway);
        }
    }

    /// Returns whether the app was known to be absent.
    pub(crate) fn remove(&mut self, app: &AppId) -> bool {
        !self.0.is_empty() && self.0.remove(app).is_some()
    }

    /// A promise ends with the connection that carried it.
    pub(super) fn clear(&mut self) {
        self.0 = HashMap::new();
    }
}

impl Node {
    pub(crate) fn handle_absent(&mut self, app: &AppId, gateway: LinkKey) {
        if self.absences.0.len() >= self.config.max_links {
            self.absences.clear();
        }
        let (reports, at) = (
            self.absences.0.entry(app.clone()).or_default(),
            self.out.now(),
        );
        reports.retain(|it| it.gateway != gateway);
        reports.push(Report { gateway, at });
    }

    /// Returns when an absent app must be looked for again, in case a notice was lost. `None` if that is now.
    pub(crate) fn absent_until(&self, now: Instant, app: &AppId) -> Option<Instant> {
        let online = self.gateways.online(&self.links).into_iter();
        // `None` is the least, so one gateway without a report suffices.
        let oldest = online
            .map(|it| self.absences.reported_at(app, it))
            .min()??;
        let mut wait = self.config.heartbeat_interval_or_default().min(PROMISE);
        if self.links.key(app).is_some() {
            wait = wait.min(self.config.reconnect_grace / 2);
        }
        let until = oldest.checked_add(wait.max(MIN_WAIT));
        until.filter(|until| now < *until)
    }
}

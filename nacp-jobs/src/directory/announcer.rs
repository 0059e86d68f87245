//! Sends this app's changed declaration to its direct peers (specification, 15.5.7).

use std::time::Duration;

use hashbrown::HashMap;
use nacp_link::{Refused, Settlement};
use nacp_proto::{AppId, Decl};

use crate::io::{Io, Purpose, Timer, result_of};
use crate::{service, wire};

/// The delay before another attempt when a link is full.
const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Announcer {
    has_changed: bool,
    /// Peers with an announcement in progress, and whether another must follow it.
    busy: HashMap<AppId, bool>,
}

impl Announcer {
    pub(crate) fn declare(&mut self, io: &mut Io, decl: Decl) {
        io.node.set_decl(decl);
        service::declare(io);
        self.has_changed = true;
        for app in io
            .node
            .apps()
            .online()
            .map(|(app, _)| app.clone())
            .collect::<Vec<_>>()
        {
            self.announce(io, &app);
        }
    }

    /// Also called when a link comes online, since its register may have been sent before the change.
    pub(crate) fn announce(&mut self, io: &mut Io, app: &AppId) {
        if !self.has_changed || io.node.apps().here(app).is_none() || !io.is_native(app) {
            return;
        }
        if let Some(is_outdated) = self.busy.get_mut(app) {
            *is_outdated = true;
            return;
        }
        let payload = io.node.apps().own_brief_decl(app).to_payload();
        match io.call(Purpose::Declare(app.clone()), app, wire::DECLARE, payload) {
            Ok(_) => {}
            Err(Refused::Full) => io.wake_after(RETRY, Timer::Declare(app.clone())),
            Err(Refused::Undelivered(_)) => return,
        }
        self.busy.insert(app.clone(), false);
    }

    pub(crate) fn handle_settled(&mut self, io: &mut Io, app: &AppId, settlement: &Settlement) {
        if settlement
            .undelivered()
            .is_some_and(crate::decision::is_transient)
        {
            return io.wake_after(RETRY, Timer::Declare(app.clone()));
        }
        if matches!(settlement, Settlement::Answered(_)) && result_of(settlement).is_none() {
            tracing::warn!(%app, "a peer refused the changed declaration, and keeps the previous one");
        }
        if self.busy.remove(app) == Some(true) {
            self.announce(io, app);
        }
    }

    pub(crate) fn handle_due(&mut self, io: &mut Io, app: &AppId) {
        self.busy.remove(app);
        self.announce(io, app);
    }
}

//! The peers that are dialled without end, and so the apps that are waited for (specification, 18.1).

use std::any::Any;
use std::fmt::{Debug, Display};
use std::sync::Arc;

use nacp_link::Node;
use nacp_proto::{AppId, Text};

use crate::calling::refusal;
use crate::ids::HoldId;

/// A driver's error from an attempt to connect. [`Endpoint::hold_error`](crate::Endpoint::hold_error) returns it for a downcast.
pub trait HoldError: Any + Display + Debug + Send + Sync {}

impl<T: Any + Display + Debug + Send + Sync> HoldError for T {}

/// Oldest first.
#[derive(Debug, Default)]
pub(crate) struct Holds(Vec<Hold>);

#[derive(Debug)]
struct Hold {
    id: HoldId,
    /// `None` until a target without a name has been reached.
    app: Option<AppId>,
    /// Only a connection shows that it is none.
    may_be_gateway: bool,
    /// Why the last attempt has failed, until one succeeds.
    error: Option<Arc<dyn HoldError>>,
}

impl Holds {
    pub(super) fn insert(&mut self, id: HoldId) {
        self.remove(id);
        self.0.reserve_exact(1);
        self.0.push(Hold {
            id,
            app: None,
            may_be_gateway: true,
            error: None,
        });
    }

    pub(super) fn name(&mut self, id: HoldId, app: &AppId) {
        if let Some(hold) = self.get_mut(id) {
            hold.app = Some(app.clone());
        }
    }

    /// Ignores the error if the peer has since come online on another connection.
    pub(crate) fn set_error(&mut self, node: &Node, id: HoldId, error: Arc<dyn HoldError>) {
        if let Some(hold) = self.get_mut(id)
            && hold
                .app
                .as_ref()
                .is_none_or(|app| node.apps().here(app).is_none())
        {
            hold.error = Some(error);
        }
    }

    pub(super) fn remove(&mut self, id: HoldId) {
        self.0.retain(|hold| hold.id != id);
    }

    /// Learns what a connected peer is. Returns whether that concerns other apps: it is a gateway, or was the last that might be.
    pub(super) fn update(&mut self, node: &Node, app: &AppId) -> bool {
        let Some(info) = node.apps().here(app) else {
            return false;
        };
        let (mut is_found, had_gateway) = (false, self.may_have_gateway());
        for hold in self.0.iter_mut().filter(|it| it.app.as_ref() == Some(app)) {
            (hold.may_be_gateway, hold.error, is_found) = (info.is_gateway, None, true);
        }
        (is_found && info.is_gateway) || had_gateway != self.may_have_gateway()
    }

    fn may_have_gateway(&self) -> bool {
        self.0.iter().any(|hold| hold.may_be_gateway)
    }

    pub(super) fn covers(&self, app: &AppId) -> bool {
        self.of(app).is_some() || self.may_have_gateway()
    }

    /// Returns whether a new request is followed. An app that has connected by other means is not expected behind a gateway.
    pub(crate) fn follows(&self, node: &Node, app: &AppId) -> bool {
        let is_behind = || self.covers(app) && node.apps().here(app).is_none() && !app.is_any();
        (self.of(app).is_some() || is_behind()) && app != node.app_id()
    }

    /// Returns the error of an app's own hold, or else that of the latest one which may lead to the app.
    pub(crate) fn error(&self, app: &AppId) -> Option<&Arc<dyn HoldError>> {
        if let Some(own) = self.of(app) {
            return own.error.as_ref();
        }
        self.latest_error(|hold| hold.may_be_gateway)
    }

    fn latest_error(&self, is_relevant: fn(&&Hold) -> bool) -> Option<&Arc<dyn HoldError>> {
        self.0
            .iter()
            .rev()
            .filter(is_relevant)
            .find_map(|hold| hold.error.as_ref())
    }

    /// Says why an app is not online.
    pub(crate) fn explain(&self, node: &Node, app: &AppId) -> Text {
        match (self.error(app), node.apps().refusal_by(app)) {
            (Some(error), _) => Text::format(format_args!("cannot reach `{app}`: {error}")),
            (None, Some(why)) => {
                Text::format(format_args!("{why}: {}", refusal::describe(app, why)))
            }
            (None, None) => Text::format(format_args!("`{app}` has not come online")),
        }
    }

    /// Says why no app is online, if none is and a connection has failed.
    pub(crate) fn outage(&self, node: &Node) -> Option<Text> {
        let error = self
            .latest_error(|_| true)
            .filter(|_| node.apps().online().next().is_none())?;
        Some(Text::format(format_args!(
            "cannot reach any worker: {error}"
        )))
    }

    fn of(&self, app: &AppId) -> Option<&Hold> {
        self.0.iter().find(|hold| hold.app.as_ref() == Some(app))
    }

    fn get_mut(&mut self, id: HoldId) -> Option<&mut Hold> {
        self.0.iter_mut().find(|hold| hold.id == id)
    }
}

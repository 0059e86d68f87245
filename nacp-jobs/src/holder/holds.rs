//! The peers that are dialled without end, and so the apps that are waited for (specification, 18.1).

use nacp_link::Node;
use nacp_proto::{AppId, Text};

use crate::ids::HoldId;

#[derive(Debug, Default)]
pub(super) struct Holds(Vec<Hold>);

#[derive(Debug)]
struct Hold {
    id: HoldId,
    /// `None` until a target without a name has been reached.
    app: Option<AppId>,
    /// Only a connection shows that it is none.
    may_be_gateway: bool,
    /// Why the last attempt has failed, until one succeeds.
    error: Option<Text>,
}

impl Hold {
    fn covers(&self, app: &AppId) -> bool {
        self.may_be_gateway || self.app.as_ref() == Some(app)
    }
}

impl Holds {
    pub(super) fn insert(&mut self, id: HoldId, app: Option<AppId>) {
        self.remove(id);
        self.0.reserve_exact(1);
        self.0.push(Hold {
            id,
            app,
            may_be_gateway: true,
            error: None,
        });
    }

    pub(super) fn set_error(&mut self, id: HoldId, error: Text) {
        if let Some(hold) = self.0.iter_mut().find(|hold| hold.id == id) {
            hold.error = Some(error);
        }
    }

    pub(super) fn remove(&mut self, id: HoldId) {
        self.0.retain(|hold| hold.id != id);
    }

    /// Learns what a connected peer is. Returns whether it has a hold.
    pub(super) fn update(&mut self, node: &Node, app: &AppId) -> bool {
        let Some(info) = node.here(app) else {
            return false;
        };
        let mut is_found = false;
        for hold in self.0.iter_mut().filter(|it| it.app.as_ref() == Some(app)) {
            (hold.may_be_gateway, hold.error, is_found) = (info.is_gateway, None, true);
        }
        is_found
    }

    pub(super) fn covers(&self, app: &AppId) -> bool {
        self.0.iter().any(|hold| hold.covers(app))
    }

    pub(super) fn dials(&self, app: &AppId) -> bool {
        self.0.iter().any(|hold| hold.app.as_ref() == Some(app))
    }

    pub(super) fn first_error(&self) -> Option<&Text> {
        self.0.iter().find_map(|hold| hold.error.as_ref())
    }

    /// Says why an app is not online: by its own connection if that is dialled, and otherwise by a gateway's.
    pub(super) fn explain(&self, app: &AppId) -> Text {
        let own = self.0.iter().find(|hold| hold.app.as_ref() == Some(app));
        let mut routes = own.into_iter().chain(&self.0).filter(|it| it.covers(app));
        match routes.find_map(|hold| hold.error.as_ref()) {
            Some(error) => Text::format(format_args!("cannot reach `{app}`: {error}")),
            None => Text::format(format_args!("`{app}` has not come online")),
        }
    }
}

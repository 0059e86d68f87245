//! The states of a link, and their transitions (specification, section 4).
//!
//! ```text
//!              Bind            Leave
//! Connecting ───────▶ Online ────────▶ Leaving
//!                      │  ▲               │
//!                 Lose ▼  │ Bind          │ Lose
//!                     Offline ◀───────────┘          any state ── Drop ──▶ Dropped
//! ```

use std::time::Instant;

use crate::ids::LinkKey;
use crate::relay_window::RelayWindow;
use crate::{LinkState, PeerId};

/// A deadline of `None` never passes.
#[derive(Debug, Clone, Copy)]
// The tag is read for every message, and is cheaper to test than a niche in a deadline.
#[repr(u8)]
pub(crate) enum State {
    /// Messages are submitted at once.
    Online { route: Route },
    /// Online, but we have unregistered: sends fail, and the link is dropped by the deadline.
    Leaving {
        route: Route,
        deadline: Option<Instant>,
    },
    /// Messages wait in the backlog until the grace period ends.
    Offline {
        since: Instant,
        grace: Option<Instant>,
        /// A foreign app's own connection, which has timed out but is still read.
        silent: Option<PeerId>,
    },
    /// Offline, and never yet online: our gateways are being asked for the app.
    Connecting { grace: Option<Instant> },
    /// The app is forgotten, and every waiter is settled.
    Dropped,
}

/// How an app is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Route {
    /// The connection that carries its messages.
    pub(crate) peer: PeerId,
    /// The gateway that owns the connection; `None` if the app does.
    pub(crate) gateway: Option<LinkKey>,
    /// `None` without a gateway.
    pub(crate) limits: Option<RelayLimits>,
}

/// What a gateway can carry. It is small, since every link has room for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RelayLimits {
    pub(crate) max_message_bytes: u32,
    pub(crate) window: RelayWindow,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Trigger {
    /// A register or an introduction has succeeded, or a silent connection has carried something.
    Bind { route: Route },
    /// The connection has ended, or an ACK or a heartbeat has timed out.
    Lose {
        since: Instant,
        grace: Option<Instant>,
        silent: Option<PeerId>,
    },
    /// We unregister.
    Leave { deadline: Option<Instant> },
    /// The grace period has ended, either side has unregistered, or the node gives the app up.
    Drop,
}

impl State {
    /// Returns the next state, or `None` if the trigger does not apply.
    const fn next(self, trigger: Trigger) -> Option<Self> {
        use State::{Connecting, Dropped, Leaving, Offline, Online};
        use Trigger::{Bind, Drop, Leave, Lose};
        match (self, trigger) {
            (Connecting { .. } | Offline { .. } | Online { .. }, Bind { route }) => {
                Some(Online { route })
            }
            (Leaving { deadline, .. }, Bind { route }) | (Online { route }, Leave { deadline }) => {
                Some(Leaving { route, deadline })
            }
            (
                Online { .. } | Leaving { .. },
                Lose {
                    since,
                    grace,
                    silent,
                },
            ) => Some(Offline {
                since,
                grace,
                silent,
            }),
            (Connecting { .. } | Offline { .. }, Lose { .. } | Leave { .. })
            | (Leaving { .. }, Leave { .. })
            | (Dropped, _) => None,
            (_, Drop) => Some(Dropped),
        }
    }

    /// Makes a transition. Returns the change to report, if the application can see one.
    pub(super) fn apply(&mut self, trigger: Trigger) -> Option<LinkState> {
        // The application has not heard of a link that was never online.
        let reported = if self.was_online() {
            self.public()
        } else {
            LinkState::Dropped
        };
        *self = self.next(trigger)?;
        Some(self.public()).filter(|state| *state != reported)
    }

    pub(super) const fn public(&self) -> LinkState {
        match self {
            Self::Online { .. } | Self::Leaving { .. } => LinkState::Online,
            Self::Offline { .. } | Self::Connecting { .. } => LinkState::Offline,
            Self::Dropped => LinkState::Dropped,
        }
    }

    #[inline]
    pub(super) const fn route(&self) -> Option<&Route> {
        match self {
            Self::Online { route } | Self::Leaving { route, .. } => Some(route),
            Self::Offline { .. } | Self::Connecting { .. } | Self::Dropped => None,
        }
    }

    /// Returns the app's own connection.
    pub(super) fn own_peer(&self) -> Option<PeerId> {
        let direct = self.route().filter(|route| route.gateway.is_none());
        direct.map(|route| route.peer)
    }

    pub(super) const fn silent_peer(&self) -> Option<PeerId> {
        let Self::Offline { silent, .. } = self else {
            return None;
        };
        *silent
    }

    pub(super) const fn take_silent_peer(&mut self) -> Option<PeerId> {
        let Self::Offline { silent, .. } = self else {
            return None;
        };
        silent.take()
    }

    pub(super) fn gateway(&self) -> Option<LinkKey> {
        self.route()?.gateway
    }

    pub(super) const fn is_online(&self) -> bool {
        self.route().is_some()
    }

    pub(super) const fn is_leaving(&self) -> bool {
        matches!(self, Self::Leaving { .. })
    }

    pub(super) const fn was_online(&self) -> bool {
        !matches!(self, Self::Connecting { .. })
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use super::*;

    /// The next state, and in brackets the change that is reported.
    const TABLE: &str = "
            Bind              Lose              Leave             Drop
Connecting  Online (online)   -                 -                 Dropped
Online      Online            Offline (offline) Leaving           Dropped (dropped)
Leaving     Leaving           Offline (offline) -                 Dropped (dropped)
Offline     Online (online)   -                 -                 Dropped (dropped)
Dropped     -                 -                 -                 -";

    fn name(value: impl Debug) -> String {
        format!("{value:?}").split(' ').take(1).collect()
    }

    fn cell(mut state: State, trigger: Trigger) -> String {
        match (state.next(trigger), state.apply(trigger)) {
            (None, _) => "-".to_owned(),
            (Some(_), None) => name(state),
            (Some(_), Some(reported)) => format!("{} ({})", name(state), reported.as_str()),
        }
    }

    #[test]
    fn every_state_and_trigger_is_in_the_table() {
        #[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
        let (since, grace, deadline, silent) = (Instant::now(), None, None, None);
        let route = Route {
            peer: PeerId::default(),
            gateway: None,
            limits: None,
        };
        let triggers = [
            Trigger::Bind { route },
            Trigger::Lose {
                since,
                grace,
                silent,
            },
            Trigger::Leave { deadline },
            Trigger::Drop,
        ];
        let states = [
            State::Connecting { grace },
            State::Online { route },
            State::Leaving { route, deadline },
            State::Offline {
                since,
                grace,
                silent,
            },
            State::Dropped,
        ];
        let row =
            |head: &str, [a, b, c, d]: [String; 4]| format!("\n{head:12}{a:18}{b:18}{c:18}{d}");
        let rows = states.map(|state| row(&name(state), triggers.map(|by| cell(state, by))));
        let printed = row("", triggers.map(name)) + &rows.concat();
        assert_eq!(printed, TABLE, "{printed}");
    }
}

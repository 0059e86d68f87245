//! What every part of a link reads: who the app is, how it is reached, and its limits.

use std::sync::Arc;

use nacp_proto::{AppId, MessageId};

use super::drain::Drain;
use super::memory::Memory;
use super::session::Session;
use super::state::{RelayLimits, State};
use crate::ids::{LinkKey, RunningId, StreamId, SubscriptionId};
use crate::out::Out;
use crate::wire_level::WireLevel;
use crate::{Config, Undelivered, User, Wish};

#[derive(Debug)]
pub(crate) struct Context {
    pub(super) key: LinkKey,
    pub(super) app: AppId,
    /// Set once the app has been admitted.
    pub(super) user: Option<User>,
    /// Whether we dial the app, and its user is known to be that app.
    pub(super) is_dialled: bool,
    pub(super) config: Arc<Config>,
    pub(super) state: State,
    pub(super) session: Session,
    pub(super) memory: Memory,
    /// If it carries HTTP requests, how many are open. It is then neither reported nor waited for.
    pub(super) visits: Option<u32>,
    /// Only for a link that may leave a draining app.
    pub(super) drain: Option<Box<Drain>>,
}

impl Context {
    /// Fails once we have unregistered.
    #[inline]
    pub(super) const fn accepts_sends(&self) -> Result<(), Undelivered> {
        if self.state.is_leaving() {
            return Err(Undelivered::PeerGone);
        }
        Ok(())
    }

    /// Returns whether we have left the app because it drains, and have not yet returned.
    #[inline]
    pub(super) fn has_departed(&self) -> bool {
        self.drain.as_ref().is_some_and(|it| it.has_left())
    }

    /// Returns whether an ACK makes a heartbeat unnecessary. With a foreign app, heartbeats also check its session.
    pub(super) fn accepts_proofs(&self) -> bool {
        !self.config.is_strict() && !self.session.is_foreign()
    }

    /// Returns whether the app has the permission for an action.
    #[inline]
    pub(super) fn may(&self, action: Wish<'_>) -> bool {
        let user = self.user.as_ref();
        user.is_some_and(|user| self.config.allows(user, self.is_dialled, action))
    }

    /// Returns the largest message that both the app and its route accept.
    #[inline]
    pub(super) fn max_message_bytes(&self) -> u64 {
        let (native, limits) = (self.session.native(), self.relay_limits());
        let own = native.map_or(u64::MAX, |native| native.max_message_bytes);
        limits.map_or(own, |limits| own.min(limits.max_message_bytes.into()))
    }

    /// Returns the bytes that the present route lets the link leave unacknowledged, unless they are one message.
    #[inline]
    pub(super) fn route_window(&self) -> u64 {
        self.relay_limits()
            .map_or(u64::MAX, |limits| limits.window.bytes())
    }

    #[inline]
    fn relay_limits(&self) -> Option<RelayLimits> {
        self.state.route()?.limits
    }

    /// Returns whether the present route carries compact messages.
    #[inline]
    pub(super) fn is_compact(&self, out: &Out) -> bool {
        out.has_fast_path()
            && self.state.own_peer().is_some()
            && self.session.supports(WireLevel::COMPACT)
    }

    /// Returns whether the ACKs of compact responses wait for the next message, in both directions.
    pub(super) fn is_patient(&self, out: &Out) -> bool {
        out.wire >= WireLevel::PATIENT_ACKS && self.session.supports(WireLevel::PATIENT_ACKS)
    }

    pub(super) const fn stream_id(&self, number: u64) -> StreamId {
        let link = self.key;
        StreamId { link, number }
    }

    #[inline]
    pub(super) const fn running_id(&self, request: MessageId) -> RunningId {
        RunningId {
            link: self.key,
            generation: self.session.generation(),
            request,
        }
    }

    pub(super) const fn subscription_id(&self, subscribe: MessageId) -> SubscriptionId {
        let link = self.key;
        SubscriptionId { link, subscribe }
    }
}

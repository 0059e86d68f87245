//! What each change of state does to the parts of a link (specification, sections 4 and 11).

use std::time::Instant;

use nacp_proto::{MessageId, PeerInfo};

use super::outbound::Evidence;
use super::session::Continuity;
use super::state::{Route, Trigger};
use super::{Flush, Link};
use crate::out::Out;
use crate::report::Reason;
use crate::{Cause, Event, LinkChange, PeerId, Token, Undelivered};

impl Link {
    /// Binds the app to a route. The grace period ends, heartbeats start afresh, and the backlog is replayed in order.
    ///
    /// `is_leading`: our heartbeats are to serve both sides.
    pub(crate) fn come_online(
        &mut self,
        route: Route,
        resumed: Option<bool>,
        first_heartbeat: Option<Instant>,
        is_leading: bool,
        out: &mut Out,
    ) {
        self.rewind(None, out);
        self.liveness.start(first_heartbeat, is_leading);
        self.cx.session.come_online(&self.cx.app, out);
        self.repeat_progress();
        if let Some(drain) = &mut self.cx.drain {
            drain.handle_online();
        }
        self.transition(Trigger::Bind { route }, Cause::Registered, resumed, out);
        out.touch(self.cx.key);
    }

    /// Returns unacknowledged messages to the head of the backlog, stops heartbeats, and starts the grace period. Waiters and
    /// subscriptions stay. Returns `false` if the link was not online.
    ///
    /// A foreign app acknowledges nothing while a handler blocks, and discards its answers if it is reset then. So after a timeout its
    /// connection stays as [silent](Self::connection), and what that holds is still on its way (specification, 4.3.5).
    pub(crate) fn go_offline(&mut self, cause: Cause, out: &mut Out) -> bool {
        if !self.cx.state.is_online() {
            return false;
        }
        let may_be_busy = matches!(cause, Cause::AckTimeout | Cause::HeartbeatTimeout)
            && self.cx.session.is_foreign()
            && !self.is_leaving()
            && self.liveness.may_be_busy();
        let silent = self.own_peer().filter(|_| may_be_busy);
        if silent.is_none() || self.cx.config.is_strict() {
            self.lose_route(cause, self.own_peer(), out.now(), out);
        }
        self.liveness.stop();
        self.cx.session.introduction_mut().restart(out.now());
        let (since, grace) = (out.now(), out.after(self.cx.config.reconnect_grace));
        self.transition(
            Trigger::Lose {
                since,
                grace,
                silent,
            },
            cause,
            None,
            out,
        );
        self.enforce_caps(out);
        out.touch(self.cx.key);
        true
    }

    /// Rewinds the outbox after its route has failed at `since`. `own` is that route if it was the app's own connection.
    fn lose_route(&mut self, cause: Cause, own: Option<PeerId>, since: Instant, out: &mut Out) {
        if !matches!(
            cause,
            Cause::Expired | Cause::Reauthenticating | Cause::PeerDraining
        ) {
            self.outbound.handle_outage(&self.cx, since);
        }
        let is_closed = cause == Cause::Disconnected && own.is_some();
        self.rewind(is_closed.then_some(Evidence::Disconnect), out);
    }

    /// Brings the link online on its silent connection. The session has lasted, and nothing was lost.
    pub(crate) fn end_silence(&mut self, out: &mut Out) {
        let Some(peer) = self.cx.state.silent_peer() else {
            return;
        };
        self.liveness.resume(&self.cx.config, out);
        self.cx.session.introduction_mut().finish();
        let route = Route {
            peer,
            gateway: None,
            limits: None,
        };
        self.transition(Trigger::Bind { route }, Cause::Registered, Some(true), out);
        out.touch(self.cx.key);
    }

    /// Gives up the silent connection, and returns it for the node to close.
    pub(crate) fn give_up_silent(&mut self, cause: Cause, out: &mut Out) -> Option<PeerId> {
        let (peer, since) = (self.cx.state.take_silent_peer()?, self.offline_since()?);
        self.lose_route(cause, Some(peer), since, out);
        out.touch(self.cx.key);
        Some(peer)
    }

    /// Forgets the app: fails its messages and our calls, and ends the subscriptions and handlers of both sides. The ids for
    /// deduplication go with the link.
    pub(crate) fn drop_all(mut self, cause: Cause, out: &mut Out) {
        let reason = if cause == Cause::NoRoute {
            Undelivered::NoRoute
        } else if cause == Cause::UserChanged {
            Undelivered::UserChanged
        } else {
            Undelivered::PeerGone
        };
        let has_missed_events = self.report_missed_events(cause, out);
        out.timers.clear(&mut self.alarm);
        if cause == Cause::Unregistered && self.gateway().is_some() {
            // Late copies of these requests must be older than any of the next link.
            out.tick();
        }
        self.give_back(reason, out);
        self.fail_requests(reason, out);
        self.inbound.cancel(&self.cx, None, reason, out);
        // Wakes the senders that wait for capacity, or for the app's return.
        out.tell(Event::Room(self.cx.app.clone()));
        self.transition(Trigger::Drop, cause, None, out);
        self.calls.complete_disconnects(has_missed_events, out);
    }

    /// Empties the outbox, and ends our calls and subscriptions.
    pub(crate) fn fail_requests(&mut self, reason: Undelivered, out: &mut Out) {
        self.calls
            .fail_all(&self.cx, self.outbound.drain(), reason, out);
        self.calls.reject_all(&self.cx, reason, out);
    }

    /// Unregisters after the queued messages, if the link is online. The token settles when the link is dropped.
    pub(crate) fn leave(&mut self, token: Option<Token>, flush: Flush, out: &mut Out) {
        out.touch(self.cx.key);
        self.calls.await_disconnect(token, flush);
        let was_leaving = self.is_leaving();
        let deadline = flush.timeout;
        self.transition(Trigger::Leave { deadline }, Cause::Disconnecting, None, out);
        if self.is_leaving() && !was_leaving {
            self.send_unregister(out);
        }
    }

    fn transition(&mut self, trigger: Trigger, cause: Cause, resumed: Option<bool>, out: &mut Out) {
        if let Some(state) = self.cx.state.apply(trigger)
            && !self.is_visit()
        {
            out.link_changed(LinkChange {
                app: self.cx.app.clone(),
                state,
                cause,
                resumed,
                is_gateway: self.cx.session.is_gateway(),
            });
        }
    }

    /// Makes it a link for HTTP requests (specification, 21.1), before it comes online.
    pub(crate) const fn set_visit(&mut self) {
        self.cx.visits = Some(0);
    }

    pub(crate) const fn is_visit(&self) -> bool {
        self.cx.visits.is_some()
    }

    /// Adds to the number of open HTTP requests.
    pub(crate) fn count_visits(&mut self, change: i32) {
        self.cx.visits = (self.cx.visits).map(|open| open.saturating_add_signed(change));
    }

    pub(crate) fn is_visited(&self) -> bool {
        self.cx.visits.is_some_and(|open| open > 0)
    }

    /// Cancels a request of the app, or gives up one of our messages.
    pub(crate) fn withdraw_from_visit(&mut self, id: &MessageId, out: &mut Out) {
        let reason = Undelivered::PeerGone;
        if self.inbound.finish(id).is_some() {
            out.cancelled(self.cx.running_id(id.clone()), reason);
        } else if let Some(record) = self.outbound.remove(id) {
            self.calls.fail(&self.cx, record, reason, out);
        }
        out.touch(self.cx.key);
    }

    /// Sends everything that is unacknowledged again, on the same route.
    pub(crate) fn replay(&mut self, out: &mut Out) {
        self.rewind(None, out);
    }

    /// Returns everything that the last connection left unacknowledged to the backlog.
    fn rewind(&mut self, evidence: Option<Evidence>, out: &mut Out) {
        self.flush_events(out);
        if self.outbound.end_connection()
            && let Some(evidence) = evidence
        {
            self.blame(evidence, out);
        }
        self.outbound.rewind();
        self.cx.session.reset_sentinel();
    }

    // ---- the app has lost its state

    /// Records the app's register information before its new route is used.
    ///
    /// Returns whether it kept its session; `None` if a foreign app must still be checked.
    pub(crate) fn identify(&mut self, info: PeerInfo, out: &mut Out) -> Option<bool> {
        self.rewind(None, out);
        let has_sentinel_gap = self.cx.session.take_sentinel_gap();
        if info.native.is_none() && !self.cx.session.is_foreign() {
            self.refuse_feedback(out);
        }
        let continuity = self.cx.session.identify(info);
        match continuity {
            Continuity::Unknown if has_sentinel_gap => {
                // No check can show that this is the process which has received them.
                let (spent, reason) = (self.outbound.drain_spent(), Undelivered::SessionLost);
                self.calls.fail_all(&self.cx, spent, reason, out);
                return None;
            }
            Continuity::Unknown => return None,
            Continuity::New | Continuity::Kept => {}
            Continuity::Lost => {
                out.register_warning(&self.cx.app, Reason::SessionLost);
                self.end_session(out);
            }
            Continuity::Restarted => {
                out.register_warning(&self.cx.app, Reason::SessionLost);
                self.outbound.forget_accepted();
                self.inbound.forget_ids();
                self.blame(Evidence::Restart, out);
                self.end_session(out);
                // Last, because handlers are cancelled under the ids that they were given.
                self.cx.session.begin_generation();
            }
        }
        Some(continuity == Continuity::Kept)
    }

    /// Starts a check with each heartbeat. Behind a gateway, no disconnect reveals that a foreign app has restarted.
    pub(crate) fn renew_sentinel(&mut self, out: &mut Out) {
        if self.gateway().is_some() && !self.is_leaving() {
            self.cx.session.renew_sentinel(out.now());
            out.touch(self.cx.key);
        }
    }

    /// Handles the result of asking a foreign app for its session. A timeout counts as a loss.
    pub(crate) fn sentinel_checked(&mut self, is_kept: bool, out: &mut Out) {
        self.cx.session.finish_check(is_kept);
        if !is_kept {
            // It may or may not have restarted, so nothing that it may have received is replayed.
            self.blame(Evidence::Restart, out);
            out.register_warning(&self.cx.app, Reason::SessionLost);
            self.end_session(out);
        }
        self.cx.session.begin_epoch();
        out.touch(self.cx.key);
    }

    /// Ends what depended on the app's lost state, and renews our subscriptions.
    fn end_session(&mut self, out: &mut Out) {
        let Self {
            cx,
            outbound,
            inbound,
            calls,
            ..
        } = self;
        let (reason, epoch) = (Undelivered::SessionLost, cx.session.epoch());
        let subscriptions = calls.streams().confirmed();
        for id in &subscriptions {
            // A renewal may still be pending from an earlier loss.
            drop((calls.remove(id), outbound.remove(id)));
        }
        calls.fail_all(cx, outbound.drain_unrepeatable(), reason, out);
        // What arrived in this epoch may belong to the app's new session.
        inbound.cancel(cx, Some(epoch), reason, out);
        // Nothing will answer the calls that were acknowledged.
        let lost = calls.ids(|id| !outbound.holds(id));
        calls.fail_all(cx, outbound.drain_obsolete(epoch, &lost), reason, out);
        for id in &lost {
            calls.reject(cx, id, reason, out);
        }
        for id in outbound.transmitted() {
            calls.pin(id);
        }
        calls.begin_session();
        outbound.forget_outage();
        for id in &subscriptions {
            self.resubscribe(id, out);
        }
        out.touch(self.cx.key);
    }
}

//! Disconnecting and termination (specification, sections 4.5 and 12).

use std::time::{Duration, Instant};

use nacp_proto::{AppId, Body, Close};

use super::Node;
use crate::farewell::Farewell;
use crate::ids::LinkKey;
use crate::link::Flush;
use crate::timers::{Alarm, Timer};
use crate::{Cause, DialError, Event, Leftovers, LinkState, Token};

/// The progress of a shutdown.
#[derive(Debug)]
pub(super) enum Phase {
    Running {
        /// Replaces the default limit of a termination's flush.
        flush_limit: Option<Duration>,
    },
    /// Waits for the answers to its unregisters.
    Terminating {
        tokens: Vec<Token>,
        flush: Flush,
        alarm: Alarm,
    },
    Ended,
}

/// # Disconnecting and terminating
impl Node {
    /// Unregisters from an app after the messages already queued, and cancels any connection attempt. New sends fail
    /// with `peer-gone`. The token settles when the link is dropped: on the response, at the timeouts of
    /// [`terminate`](Self::terminate), or at once if the link is offline or unknown. It settles as `peer-gone` if the app may
    /// have missed events, and otherwise as delivered.
    pub fn disconnect(&mut self, now: Instant, app: &AppId, token: Option<Token>) {
        self.out.set_now(now);
        self.gateways.forget_choice(app);
        self.logins.forget_register(app);
        self.refusals.remove(app);
        if let Some(dial) = self.dials.of(app) {
            self.fail_dial(dial, DialError::Terminated);
        }
        self.links.release_id(app);
        match self.links.key(app) {
            Some(key) => self.leave(key, token, Flush::new(&self.config, None, &self.out)),
            None => self.out.delivered(token),
        }
        self.update_touched();
    }

    fn leave(&mut self, key: LinkKey, token: Option<Token>, flush: Flush) {
        let Some(link) = self.links.get_mut(key) else {
            return self.out.delivered(token);
        };
        link.leave(token, flush, &mut self.out);
        if link.state() != LinkState::Online {
            self.leave_half_open(key);
            self.drop_link(key, Cause::Disconnecting);
        }
    }

    /// An app whose introduction we have answered is online before we are, and may have sent requests.
    fn leave_half_open(&mut self, key: LinkKey) {
        if let Some(link) = self.links.get(key)
            && !link.session().is_identified()
            && let Some(gateway) = link.session().introduction().half_open_by()
            && let Some(peer) = self.links.own_peer(gateway)
            && let Some(peer) = self.peers.get_mut(peer)
        {
            let id = self.out.id();
            let message = self.out.message(id, link.app(), Body::Unregister);
            let farewell = Farewell::payload(link.session().id(), Some(Vec::new()));
            let encoded = message.encode_with_payload(&farewell);
            peer.send_encoded(link.app(), encoded, &mut self.out);
        }
    }

    /// A link that we are leaving makes room for the next at once. `false` if there is none.
    pub(super) fn finish_leaving(&mut self, app: &AppId) -> bool {
        let leaving = self.links.find(app).filter(|(_, link)| link.is_leaving());
        let leaving = leaving.map(|(key, _)| key);
        if let Some(key) = leaving {
            self.drop_link(key, Cause::Disconnecting);
        }
        leaving.is_some()
    }

    /// Shuts down gracefully: drops offline links, unregisters from online ones after their queued messages, then acts
    /// like [`terminate_now`](Self::terminate_now). The token settles as delivered at the end, when [`leftovers`](Self::leftovers) is complete.
    ///
    /// It waits for one response timeout or, while a link's messages move, for up to six. The strict policy allows only one.
    pub fn terminate(&mut self, now: Instant, token: Option<Token>) {
        self.out.set_now(now);
        let flush = match &mut self.phase {
            Phase::Ended => return self.out.delivered(token),
            Phase::Terminating { tokens, .. } => return tokens.extend(token),
            Phase::Running { flush_limit } => Flush::new(&self.config, *flush_limit, &self.out),
        };
        self.out.begin_termination();
        let mut alarm = Alarm::of(Timer::Node);
        self.out.timers.set(&mut alarm, flush.limit);
        let tokens = token.into_iter().collect();
        self.phase = Phase::Terminating {
            tokens,
            flush,
            alarm,
        };
        self.close_unregistered();
        // What an app behind a gateway is told goes through that.
        let keys = self.links.keys();
        let others = keys.filter(|key| !self.gateways.contains(*key));
        for key in others.collect::<Vec<_>>() {
            self.leave(key, None, flush);
        }
        self.link_dropped();
        self.update_touched();
    }

    /// Returns the events that the termination has left. The node knows nothing of jobs and handlers.
    pub const fn leftovers(&self) -> &Leftovers {
        &self.out.leftovers
    }

    /// Stops immediately: settles every token as `terminated` and closes every connection.
    pub fn terminate_now(&mut self, now: Instant) {
        self.out.set_now(now);
        self.out.begin_termination();
        self.end(Close::Flush);
    }

    /// One link less: while the node terminates, that may have been the last thing to wait for.
    pub(super) fn link_dropped(&mut self) {
        let Phase::Terminating { flush, .. } = self.phase else {
            return;
        };
        if self.links.len() == 0 {
            return self.end(Close::Flush);
        }
        if self.links.len() <= self.gateways.all().len() {
            for gateway in self.gateways.all().to_vec() {
                self.leave(gateway, None, flush.for_late_start(&self.out));
            }
        }
    }

    /// Nothing is waited for any more, nor that peers take what they have not taken yet.
    pub(super) fn termination_due(&mut self) {
        if let Phase::Terminating { flush, alarm, .. } = &mut self.phase {
            self.out.timers.clear(alarm);
            if flush.limit.is_some_and(|limit| limit <= self.out.now()) {
                self.end(Close::Abort);
            }
        }
    }

    fn end(&mut self, how: Close) {
        let is_graceful = !self.is_running();
        let tokens = match std::mem::replace(&mut self.phase, Phase::Ended) {
            Phase::Ended => return,
            Phase::Running { .. } => Vec::new(),
            Phase::Terminating {
                tokens, mut alarm, ..
            } => {
                self.out.timers.clear(&mut alarm);
                tokens
            }
        };
        self.close_unregistered();
        for key in self.links.keys().collect::<Vec<_>>() {
            self.drop_link_and_close(key, Cause::Terminated, how);
        }
        // Without an unregister, no app can confirm its last events.
        if is_graceful || self.out.leftovers.events > 0 {
            self.out.leftovers.log_events();
        }
        for token in tokens {
            self.out.delivered(Some(token));
        }
        self.check_delivery();
        self.broadcast_changes();
        if let Some(mut fabric) = self.fabric.take() {
            fabric.clear_alarm(&mut self.out);
        }
        self.out.acks_due();
        self.out.tell(Event::Terminated);
    }

    /// Ends our attempts, and closes the peers that have no app.
    fn close_unregistered(&mut self) {
        for dial in self.dials.ids() {
            self.fail_dial(dial, DialError::Terminated);
        }
        let strangers = self.peers.iter().filter(|(_, peer)| peer.is_unregistered());
        for peer in strangers.map(|(id, _)| id).collect::<Vec<_>>() {
            self.close_peer(peer, Close::Flush);
        }
    }
}

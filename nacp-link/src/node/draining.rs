//! Both sides of a drain: the wait for responses to be delivered (specification, 12.4), and a dialler that leaves early (4.10).

use std::time::{Duration, Instant};

use nacp_proto::{AppId, MessageId};

use super::Node;
use super::ending::Phase;
use crate::ids::LinkKey;
use crate::timers::{Alarm, Timer};
use crate::{Cause, LinkState, RunningId, Token};

/// An app that is offline for longer is not waited for. Among many apps one is always gone, and would prolong every deploy.
pub(super) const SHORT_OUTAGE: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(super) struct Delivery {
    tokens: Vec<Token>,
    /// Later responses are refusals, of which a busy app would always have one under way.
    responses: Vec<(LinkKey, MessageId)>,
    began: Instant,
    alarm: Alarm,
}

/// The commands of an app that drains, and of one that leaves it.
#[derive(Debug)]
pub struct Draining<'a> {
    pub(super) node: &'a mut Node,
}

impl Draining<'_> {
    /// Refuses new ability calls from now on, as unavailable, so that the running ones can finish before a shutdown. Jobs and
    /// the protocol's own `NApp.` abilities are not affected.
    pub const fn refuse_calls(self) {
        self.node.out.refuses_calls = true;
    }

    /// Promises that an unanswered request has not started and never will. An unregister then gives it back to its caller.
    pub fn set_unstarted(self, running: &RunningId) {
        let link = self.node.links.get_mut(running.link);
        if let Some(link) = link.filter(|link| link.session().is_current(running)) {
            link.set_unstarted(&running.request);
        }
    }

    /// Settles the token when the responses that are queued now have been acknowledged, or their links have been dropped or
    /// offline for 15 s. That is noticed in [`poll_transmit`](Node::poll_transmit).
    pub fn wait_delivered(self, now: Instant, token: Token) {
        self.wait_delivered_except(now, token, &|_| false);
    }

    /// As [`wait_delivered`](Self::wait_delivered), without the responses whose own token `is_optional` accepts.
    pub fn wait_delivered_except(
        self,
        now: Instant,
        token: Token,
        is_optional: &dyn Fn(Token) -> bool,
    ) {
        self.node.out.set_now(now);
        let mut responses = Vec::new();
        for (key, link) in self.node.links.iter_mut() {
            let before = responses.len();
            let all = link.outbound().responses();
            let awaited = all.filter(|it| !it.token.is_some_and(is_optional));
            responses.extend(awaited.map(|it| (key, it.id.clone())));
            if responses.len() > before
                && let Some(peer) = link.peer().and_then(|peer| self.node.peers.get_mut(peer))
            {
                // The app would otherwise defer its ACKs for up to 500 ms.
                link.probe(peer, &mut self.node.out);
            }
        }
        let delivery = self.node.delivery.get_or_insert_with(|| {
            Box::new(Delivery {
                tokens: Vec::new(),
                responses: Vec::new(),
                began: self.node.out.now(),
                alarm: Alarm::of(Timer::Delivery),
            })
        });
        delivery.tokens.push(token);
        delivery.responses = responses;
        self.node.check_delivery();
    }

    /// Lets a later [`terminate`](Node::terminate) flush for this long instead, but at least for one response timeout.
    pub const fn set_flush_limit(self, limit: Duration) {
        if let Phase::Running { flush_limit } = &mut self.node.phase {
            *flush_limit = Some(limit);
        }
    }

    /// Lets the node close its present connection to an app if that drains and the link is idle. The link then goes offline with
    /// [`Cause::PeerDraining`], and the driver must dial again. Call it after each successful attempt.
    ///
    /// It has no effect unless this node has dialled the connection, and neither side is a gateway.
    pub fn leave_on_drain(self, app: &AppId) {
        let is_gateway = self.node.is_gateway();
        if let Some((_, link)) = self.node.links.find_mut(app)
            && let Some(peer) = link.own_peer().and_then(|peer| self.node.peers.get(peer))
            && peer.is_dialled()
            && !(is_gateway || link.session().is_gateway())
        {
            link.leave_on_drain();
        }
    }

    /// Declares that the caller of an unanswered request sends it again if it is interrupted. It then does not keep this node from
    /// [leaving](Self::leave_on_drain).
    pub fn set_reopenable(self, running: &RunningId) {
        let link = self.node.links.get_mut(running.link);
        if let Some(link) = link.filter(|link| link.session().is_current(running)) {
            link.set_reopenable(&running.request, &mut self.node.out);
            self.node.update_touched();
        }
    }
}

impl Node {
    pub(super) fn depart(&mut self, key: LinkKey) {
        let Some(link) = self.links.get_mut(key) else {
            return;
        };
        if let Some(peer) = link.own_peer() {
            link.depart(self.out.now());
            // This also sends the ACKs that the drain waits for.
            self.close_keeping_session(peer, key, Cause::PeerDraining);
        }
    }

    pub(super) fn check_delivery(&mut self) {
        let Some(delivery) = &mut self.delivery else {
            return;
        };
        self.out.timers.clear(&mut delivery.alarm);
        while let Some((key, id)) = delivery.responses.last() {
            let link = self.links.get(*key);
            if let Some(link) = link.filter(|link| link.outbound().is_unacknowledged(id)) {
                if link.state() == LinkState::Online {
                    return;
                }
                let limit = link.offline_since().unwrap_or(delivery.began) + SHORT_OUTAGE;
                if limit > self.out.now() {
                    return self.out.timers.set(&mut delivery.alarm, Some(limit));
                }
            }
            delivery.responses.pop();
        }
        for token in &delivery.tokens {
            self.out.delivered(Some(*token));
        }
        self.delivery = None;
    }
}

//! Detection and handling of session loss (specification, section 11).

use std::time::Duration;

use nacp_proto::{Body, MessageId, MessageType, Native, Payload, PeerInfo, Text};

use crate::Undelivered;
use crate::legacy_wire::LegacySession;
use crate::link::Link;
use crate::link::sentinel::{Check, Renewal, Sentinel};
use crate::link::weight::cost_of;
use crate::out::{self, Out};
use crate::peer::Peer;
use crate::record::Record;
use crate::report::Reason;

/// What a restart says against a message that was out alone.
const RESTARTED: u8 = 3;

/// Keeps the deadline of a check representable, because a check without one counts as unsent.
const LONGEST_CHECK: Duration = Duration::from_secs(365 * 24 * 3600);

impl Link {
    /// Records the app's register information before its new route is used.
    ///
    /// Returns whether it kept its session; `None` if a foreign app must still be checked.
    pub(crate) fn learn(&mut self, info: PeerInfo, out: &mut Out) -> Option<bool> {
        self.set_back(None, out);
        let (is_first, before) = (self.info.is_none(), self.native().copied());
        let native = info.native;
        self.declared = cost_of(&info.decl);
        self.info = Some(info);
        if is_first {
            return Some(false);
        }
        let (has_forgotten, same_instance) = match (before, native) {
            (Some(before), Some(now)) => (
                !is_same_link(&before, &now),
                before.instance == now.instance,
            ),
            (None, None) => return None,
            // Another program has taken the name.
            (Some(_), None) | (None, Some(_)) => (true, false),
        };
        if !same_instance {
            self.outbox.forget_accepted();
            self.received.clear();
            self.displaced = before.map(Box::new);
        }
        if has_forgotten {
            self.begin_epoch();
            self.forgotten(same_instance, out);
        }
        // After `forgotten`, which cancels handlers under the ids that they were given.
        self.generation = self.generation.wrapping_add(u32::from(!same_instance));
        Some(!has_forgotten)
    }

    /// Whether this is the id that the app had for us: then it has forgotten nothing.
    pub(crate) fn knows(&self, theirs: &Native) -> bool {
        self.native()
            .is_some_and(|native| is_same_link(native, theirs))
    }

    /// Whether this session has ended here because another instance came, while the app still has it.
    pub(crate) fn has_displaced(&self, theirs: &Native) -> bool {
        let displaced = self.displaced.as_deref();
        displaced.is_some_and(|displaced| is_same_link(displaced, theirs))
    }

    /// Marks everything received so far as obsolete, should the app turn out to have forgotten us.
    pub(crate) const fn begin_epoch(&mut self) {
        self.epoch = self.epoch.wrapping_add(1);
    }

    /// The app has forgotten everything.
    fn forgotten(&mut self, same_instance: bool, out: &mut Out) {
        out.register_warning(&self.app, Reason::SessionLost);
        if !same_instance {
            self.strike(Some(RESTARTED), out);
        }
        let reason = Undelivered::SessionLost;
        let again = self.take_subscribes();
        if same_instance {
            // It had them, and its memory of their ids went with the link.
            for record in self.outbox.drain_accepted() {
                self.fail(record, reason, out);
            }
        }
        let may_have_run = |record: &Record| record.went_out.is_some() && record.is_at_most_once;
        for record in self.outbox.extract(|_, record| may_have_run(record)) {
            self.fail(record, reason, out);
        }
        // What arrived in this epoch may belong to the app's new session.
        let current = self.epoch;
        self.end_served(Some(current), reason, out);
        // Nobody will answer calls that were acknowledged. Signals for them mean nothing to the app any
        // more, and neither does what answers its own.
        let lost = self.calls.ids(|id| !self.holds(id));
        let is_for_lost = |record: &Record| {
            let message = out::read(&record.encoded).map(|message| message.body);
            matches!(message, Some(Body::Signal { parent_id, .. }) if lost.contains(&parent_id))
        };
        let is_lost = |record: &Record| {
            let kind = record.message_type;
            let answers = matches!(kind, MessageType::Response | MessageType::Notify);
            let is_for_old = answers && record.epoch != current;
            is_for_old || (kind == MessageType::Signal && is_for_lost(record))
        };
        for record in self.outbox.extract(|_, record| is_lost(record)) {
            self.fail(record, reason, out);
        }
        for id in lost {
            self.reject(&id, reason, out);
        }
        self.calls.restart_items();
        self.streams.forget_ended();
        for stream in again {
            self.subscribe_again(&stream, out);
        }
        out.touch(self.key);
    }

    /// The user's subscriptions that must be made again. Those whose subscribe goes out anyway are none.
    fn take_subscribes(&mut self) -> Vec<MessageId> {
        let open = self.streams.open_ones().into_iter();
        let live: Vec<MessageId> = open
            .filter(|id| {
                let stream = self.streams.get_mut(id);
                stream.is_some_and(|stream| stream.is_live)
            })
            .collect();
        for id in &live {
            // One that was being made again when the app forgot us once more.
            drop((self.calls.remove(id), self.remove(id)));
        }
        live
    }

    // ---- foreign apps

    /// Returns the token that lets a 0.1 app resume this link.
    pub(crate) fn legacy_session(&self) -> Option<&LegacySession> {
        self.legacy_session
            .as_deref()
            .filter(|_| self.is_foreign() && !self.is_leaving())
    }

    pub(crate) fn read_legacy_session(&mut self, response: &Payload) {
        self.legacy_session = LegacySession::read(response).map(Box::new);
    }

    pub(crate) const fn is_foreign(&self) -> bool {
        matches!(&self.info, Some(PeerInfo { native: None, .. }))
    }

    /// The app is back: if it is foreign, it is asked for the subscription that it must still know.
    pub(super) fn check_sentinel(&mut self, out: &mut Out) {
        if !self.is_foreign() {
            self.sentinel = Sentinel::None;
            return;
        }
        if let Sentinel::Held(subscription) = &self.sentinel {
            self.sentinel = Sentinel::Checking(self.new_check(subscription.clone(), None, out));
        }
    }

    fn new_check(
        &self,
        target_sub_id: MessageId,
        successor: Option<MessageId>,
        out: &mut Out,
    ) -> Box<Check> {
        let id = out.id();
        let body = Body::Unsubscribe { target_sub_id };
        let encoded = out.message(id.clone(), &self.app, body).encode();
        Box::new(Check {
            id,
            encoded,
            limit: None,
            successor,
        })
    }

    /// Starts a check with each heartbeat. Behind a gateway, no disconnect reveals that a foreign app has restarted.
    pub(crate) fn renew_sentinel(&mut self, out: &mut Out) {
        if self.gateway().is_some() && !self.is_leaving() {
            self.sentinel.renew(out.now());
            out.touch(self.key);
        }
    }

    pub(super) const fn wants_sentinel(&self) -> bool {
        match &self.sentinel {
            Sentinel::None => self.is_foreign(),
            Sentinel::Due(_) => true,
            Sentinel::Checking(check) | Sentinel::Verifying(check) => check.limit.is_none(),
            Sentinel::Asked(_) | Sentinel::Held(_) => false,
        }
    }

    /// Sends the sentinel's next message, ahead of the outbox.
    pub(super) fn say_sentinel(&mut self, peer: &mut Peer, out: &mut Out) {
        if !self.wants_sentinel() {
            return;
        }
        let limit = out.after(self.config.response_timeout.min(LONGEST_CHECK));
        let previous = match &mut self.sentinel {
            Sentinel::Checking(check) | Sentinel::Verifying(check) => {
                check.limit = limit;
                return peer.resend_bulk(check.encoded.clone(), out);
            }
            Sentinel::Due(previous) => Some(previous.clone()),
            Sentinel::None | Sentinel::Asked(_) | Sentinel::Held(_) => None,
        };
        let target_sub_name = Text::format(format_args!("nacp:sentinel:{}", out.id()));
        let id = peer.send_bulk(&self.app, Body::Subscribe { target_sub_name }, out);
        self.sentinel = Sentinel::Asked(Box::new(Renewal {
            id,
            previous,
            limit,
        }));
    }

    /// Handles a response. Returns `false` if it does not concern the sentinel.
    pub(super) fn sentinel_answered(
        &mut self,
        parent: &MessageId,
        is_ok: bool,
        out: &mut Out,
    ) -> bool {
        if self
            .sentinel
            .check()
            .is_some_and(|check| check.id == *parent)
        {
            self.sentinel_checked(is_ok, out);
            return true;
        }
        let Sentinel::Asked(asked) = &mut self.sentinel else {
            return false;
        };
        if asked.id != *parent {
            return false;
        }
        self.sentinel = match (asked.previous.take(), is_ok) {
            (previous, false) => previous.map_or(Sentinel::None, Sentinel::Held),
            (None, true) => {
                self.begin_epoch();
                Sentinel::Held(parent.clone())
            }
            (Some(previous), true) => {
                out.touch(self.key);
                Sentinel::Verifying(self.new_check(previous, Some(parent.clone()), out))
            }
        };
        true
    }

    /// A foreign app has said whether it still knows us, or has not said it in time.
    pub(crate) fn sentinel_checked(&mut self, knew_us: bool, out: &mut Out) {
        let successor = self
            .sentinel
            .check()
            .and_then(|check| check.successor.clone());
        // After a failed check the successor may belong to the lost session too.
        self.sentinel = successor
            .filter(|_| knew_us)
            .map_or(Sentinel::None, Sentinel::Held);
        if !knew_us {
            // Whether it has restarted cannot be told, so nothing goes out that it may have had.
            self.strike(Some(RESTARTED), out);
            self.forgotten(true, out);
        }
        self.begin_epoch();
        out.touch(self.key);
    }
}

fn is_same_link(a: &Native, b: &Native) -> bool {
    a.link == b.link && a.instance == b.instance
}

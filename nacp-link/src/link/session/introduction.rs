//! Finds an app through our gateways, where an introduction replaces the register (specification, section 9).

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use nacp_proto::{Instance, LinkId, MessageId};

use crate::ids::LinkKey;

/// The seconds between introductions. The last pause repeats, or doubles if the backoff may be longer.
const PAUSES: [u64; 4] = [1, 2, 4, 10];

/// The introductions that are remembered. On a slow connection, retries follow before the first response arrives.
const MAX_SENT: usize = 16;

/// A repeat that arrives later than this after our response probably means that it was lost, unless the route is long.
const CROSSING: Duration = Duration::from_secs(5);

/// The instance that sent an introduction, and the time on its clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stamp {
    pub(crate) by: Instance,
    pub(crate) at: Option<f64>,
}

impl Stamp {
    /// Returns whether the same instance sent it before `other`.
    pub(crate) fn is_before(&self, other: &Self) -> bool {
        let times = self.at.zip(other.at);
        self.by == other.by && times.is_some_and(|(at, other)| at < other)
    }
}

#[derive(Debug)]
struct Sent {
    id: MessageId,
    by: LinkKey,
    at: Instant,
    /// The link with which the app has introduced itself since. A response with another may be a predecessor's.
    claimed: Option<LinkId>,
}

/// Our introductions to an app that has no connection here.
#[derive(Debug, Default)]
pub(crate) struct Introduction {
    /// The last ones.
    sent: VecDeque<Sent>,
    is_unanswered: bool,
    /// Whether the response to the latest is still to come, also after one to an earlier one.
    is_latest_open: bool,
    /// Whether an introduction of the app has crossed the latest.
    was_crossed: bool,
    /// Whether the app has introduced itself with an unknown link since it was last online.
    is_in_doubt: bool,
    /// Whether a notice of the app's return has caused the latest, and no notice of its absence has followed.
    follows_notice: bool,
    /// When the next is due while the app is offline.
    next: Option<Instant>,
    /// How many were sent since the backoff was reset.
    tries: u8,
    /// The round-robin position among the online gateways.
    turn: usize,
    /// Gateways that do not know the app.
    no_route: Vec<LinkKey>,
    /// The app's newest introduction.
    received: Option<Stamp>,
    /// Counts the app's messages that have arrived off the link's route.
    discarded: u32,
    /// The app's last introduction that a response of ours covers, and when we sent that.
    response: Option<Box<(MessageId, Instant)>>,
}

impl Introduction {
    /// Schedules an introduction now, and resets the backoff.
    pub(crate) fn begin(&mut self, now: Instant) {
        (self.next, self.tries) = (Some(now), 0);
    }

    /// As [`begin`](Self::begin), and ignores the responses to earlier ones.
    pub(crate) fn restart(&mut self, now: Instant) {
        *self = Self {
            received: self.received,
            discarded: self.discarded,
            is_in_doubt: self.is_in_doubt,
            ..Self::default()
        };
        self.begin(now);
    }

    /// As [`begin`](Self::begin), starting with a gateway that has come online.
    pub(crate) fn begin_by(&mut self, now: Instant, gateway: LinkKey, turn: usize) {
        self.begin(now);
        self.turn = turn;
        self.no_route.retain(|known| *known != gateway);
    }

    /// Chooses the gateway of the next retry.
    pub(crate) const fn set_turn(&mut self, turn: usize) {
        self.turn = turn;
    }

    /// Stops retrying, because no gateway is online, or the app is.
    pub(crate) const fn stop(&mut self) {
        self.next = None;
    }

    /// Stops retrying and doubting, because the app is online.
    pub(crate) fn finish(&mut self) {
        self.stop();
        self.is_in_doubt = false;
        for sent in &mut self.sent {
            sent.claimed = None;
        }
    }

    /// Records an introduction that cannot bring the link online. Forgets those of ours that two links could now answer.
    pub(crate) fn doubt(&mut self, link: LinkId) {
        self.is_in_doubt = true;
        self.sent
            .retain_mut(|sent| *sent.claimed.get_or_insert(link) == link);
    }

    /// Returns whether only a response can show which link is current.
    pub(crate) const fn is_in_doubt(&self) -> bool {
        self.is_in_doubt
    }

    /// Returns whether the app has introduced itself with another link since we sent this one, and then forgets all of ours.
    pub(crate) fn forget_if_contradicted(&mut self, id: &MessageId, link: Option<LinkId>) -> bool {
        let sent = self.sent.iter().find(|sent| sent.id == *id);
        let is_contradicted = sent.is_some_and(|it| it.claimed.is_some() && it.claimed != link);
        if is_contradicted {
            self.sent.clear();
        }
        is_contradicted
    }

    /// Returns the pause after the next introduction, given the longest backoff.
    pub(crate) fn pause(&self, longest: Duration) -> Duration {
        let step = usize::from(self.tries).min(PAUSES.len() - 1);
        let pause = Duration::from_secs(PAUSES[step]);
        let doublings = u32::from(self.tries) - step as u32;
        let doubled = pause.saturating_mul(2u32.saturating_pow(doublings));
        doubled.min(longest).max(pause)
    }

    pub(crate) const fn set_follows_notice(&mut self, follows_notice: bool) {
        self.follows_notice = follows_notice;
    }

    /// Returns whether an introduction to the app that has just returned is on its way.
    pub(crate) const fn is_following_notice(&self) -> bool {
        self.follows_notice && self.is_unanswered
    }

    pub(crate) const fn retry_at(&mut self, at: Option<Instant>) {
        self.next = at;
    }

    /// Records an introduction. Returns the gateway of the last one if that is unanswered.
    pub(crate) fn sent(&mut self, at: Instant, id: MessageId, by: LinkKey) -> Option<LinkKey> {
        (self.tries, self.follows_notice) = (self.tries.saturating_add(1), false);
        self.turn = self.turn.wrapping_add(1);
        let unanswered = self.unanswered_by();
        if self.sent.len() == MAX_SENT {
            self.sent.pop_front();
        }
        let claimed = None;
        self.sent.push_back(Sent {
            id,
            by,
            at,
            claimed,
        });
        (self.is_unanswered, self.is_latest_open, self.was_crossed) = (true, true, false);
        unanswered
    }

    /// Returns whether its response counts: it is the latest, or no other gateway was tried since. The app also chooses the
    /// later of two routes.
    #[inline]
    pub(crate) fn is_ours(&self, introduction: &MessageId) -> bool {
        let Some(latest) = self.sent.back() else {
            return false;
        };
        let mut same_route = self.sent.iter().rev().take_while(|it| it.by == latest.by);
        same_route.any(|sent| sent.id == *introduction)
    }

    pub(crate) fn sent_at(&self, introduction: &MessageId) -> Option<Instant> {
        let sent = self.sent.iter().find(|sent| sent.id == *introduction);
        sent.map(|sent| sent.at)
    }

    /// Returns whether its response counts, and would be the first.
    pub(crate) fn awaits(&self, introduction: &MessageId) -> bool {
        self.is_unanswered && self.is_ours(introduction)
    }

    /// Stops waiting for any response.
    pub(crate) const fn answered(&mut self) {
        (self.is_unanswered, self.is_latest_open) = (false, false);
    }

    pub(crate) fn handle_response(&mut self, introduction: &MessageId) {
        self.is_unanswered = false;
        self.is_latest_open &= self.sent.back().is_some_and(|it| it.id != *introduction);
    }

    /// Leaves the retry to the backoff, although a response has arrived.
    pub(crate) const fn disregard_response(&mut self) {
        self.is_unanswered = true;
    }

    /// Ignores the responses to earlier ones, which may come from the predecessor of the instance that has answered this one.
    pub(crate) fn forget_before(&mut self, answered: &MessageId) {
        let position = self.sent.iter().position(|sent| sent.id == *answered);
        self.sent.drain(..position.unwrap_or(0));
    }

    /// Returns the gateway of the latest one, until one is answered.
    pub(crate) fn unanswered_by(&self) -> Option<LinkKey> {
        let latest = self.sent.back().filter(|_| self.is_unanswered);
        latest.map(|sent| sent.by)
    }

    /// Returns the latest introduction if a retry through this gateway only repeats it.
    pub(crate) fn repeated_by(&self, gateway: LinkKey) -> Option<&MessageId> {
        let is_repeat =
            self.tries > 0 && self.is_latest_open && self.unanswered_by() == Some(gateway);
        self.sent.back().filter(|_| is_repeat).map(|sent| &sent.id)
    }

    pub(crate) const fn count_discarded(&mut self) {
        self.discarded = self.discarded.wrapping_add(1);
    }

    pub(crate) const fn discarded(&self) -> u32 {
        self.discarded
    }

    pub(crate) fn responded_to(&mut self, introduction: &MessageId, now: Instant) {
        self.response = Some(Box::new((introduction.clone(), now)));
    }

    /// Returns whether the app's introduction `repeats` one whose response may be on its way. That response then covers it too.
    pub(crate) fn take_repeat(
        &mut self,
        id: &MessageId,
        repeats: &MessageId,
        response_time: Duration,
        now: Instant,
    ) -> bool {
        let Some((covered, sent)) = self.response.as_deref_mut() else {
            return false;
        };
        let has_crossed = covered == repeats
            && now.saturating_duration_since(*sent) < CROSSING.max(response_time);
        if has_crossed {
            *covered = id.clone();
        }
        has_crossed
    }

    /// Records and returns whether the app's introduction through this gateway crosses one of ours, whose response would choose another.
    pub(crate) fn cross(&mut self, gateway: LinkKey) -> bool {
        let is_open = self.is_unanswered || self.is_latest_open;
        let crosses = is_open && self.sent.back().is_some_and(|latest| latest.by != gateway);
        self.was_crossed |= crosses;
        crosses
    }

    pub(crate) const fn was_crossed(&self) -> bool {
        self.was_crossed
    }

    /// Returns the gateway through which the app has yet to answer, although it has introduced itself.
    pub(crate) fn half_open_by(&self) -> Option<LinkKey> {
        self.received.and_then(|_| self.unanswered_by())
    }

    /// Returns which of the online gateways to try next.
    pub(crate) fn next_of(&self, open: &[LinkKey]) -> Option<LinkKey> {
        let turn = self.turn.checked_rem(open.len())?;
        open.get(turn).copied()
    }

    /// Records an introduction of the app's. Returns whether a newer one has overtaken it through a faster gateway.
    /// The newest counts on both sides.
    pub(crate) fn is_outdated(&mut self, stamp: Stamp) -> bool {
        let is_outdated = self.received.is_some_and(|newest| stamp.is_before(&newest));
        if !is_outdated {
            self.received = Some(stamp);
        }
        is_outdated
    }

    pub(crate) fn has_no_route(&mut self, gateway: LinkKey) {
        self.sent.retain(|sent| sent.by != gateway);
        if !self.no_route.contains(&gateway) {
            self.no_route.push(gateway);
        }
    }

    pub(crate) fn may_lead(&self, gateway: LinkKey) -> bool {
        !self.no_route.contains(&gateway)
    }

    pub(crate) const fn next(&self) -> Option<Instant> {
        self.next
    }
}

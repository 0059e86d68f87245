//! The receiving end of a stream: order, credit and the end (specification, 17.3).

use super::api::Violation;
use super::budget::{Budget, FIRST_WINDOW};
use super::items::{Assembler, Items};
use super::reorder::Reorder;
use super::segment::{End, Header};

/// How far credit may leap for each byte that has arrived. After a first window of 64 KiB, that covers 1 MiB.
const CREDIT_PER_BYTE: u64 = 16;
/// What is free but not granted is lost to that round trip, so a grant waits for no more than this part of a large window.
const GRANTS_PER_WINDOW: u64 = 32;
/// A smaller grant is not worth its message.
const MIN_GRANT: u64 = 32 << 10;

/// The offsets are in this order: `taken`, `received`, `credit`.
#[derive(Debug, Default)]
pub(super) struct Receiver {
    items: Assembler,
    ahead: Option<Box<Reorder>>,
    taken: u64,
    received: u64,
    credit: u64,
    /// The end of the last item that the reader has asked for beyond the credit.
    requested: u64,
    window: u64,
    /// What the reader had taken when the window could last double, and whether it has found no item since.
    reviewed: u64,
    has_waited: bool,
    /// Whether the sender has used up its credit with the last new data.
    is_sender_blocked: bool,
    end: Option<(u64, End)>,
}

/// An item that its reader waits for, and that did not fit the credit. The numbers are bytes from its start.
#[derive(Debug, Clone, Copy)]
pub(super) struct LargeItem {
    pub(super) size: u64,
    pub(super) received: u64,
    pub(super) granted: u64,
    /// The largest step, which grows with what the stream has carried. So a length alone gets no credit.
    pub(super) max_step: u64,
}

impl LargeItem {
    /// Returns the grant that takes the credit so far ahead, once half of that is free or it covers the rest.
    pub(super) fn step(self, ahead: u64) -> u64 {
        let ahead = ahead.min(self.max_step);
        let target = self.size.min(self.received + ahead);
        let is_due = target == self.size || self.granted - self.received <= ahead / 2;
        if is_due { target - self.granted } else { 0 }
    }
}

impl Receiver {
    pub(super) fn new(window: u64) -> Self {
        Self {
            credit: window,
            window,
            ..Self::default()
        }
    }

    pub(super) fn handle(
        &mut self,
        header: &Header,
        data: &[u8],
        max_item: u64,
    ) -> Result<(), Violation> {
        let Header { offset, end, .. } = *header;
        let after = offset + data.len() as u64;
        if after > self.credit {
            return Err("the data exceeds its credit");
        }
        if end.is_some_and(|end| *self.end.get_or_insert((after, end)) != (after, end)) {
            return Err("the stream has two different ends");
        }
        if self
            .end
            .is_some_and(|(total, _)| after.max(self.highest()) > total)
        {
            return Err("data follows the end");
        }
        if !data.is_empty() && after > self.highest() {
            self.is_sender_blocked = header.is_blocked;
        }
        let repeated = self.received.clamp(offset, after) - offset;
        self.insert(offset + repeated, &data[repeated as usize..], max_item)?;
        if self.end() == Some(End::Complete) {
            self.check_whole()?;
        }
        Ok(())
    }

    fn insert(&mut self, offset: u64, data: &[u8], max_item: u64) -> Result<(), Violation> {
        if data.is_empty() || (offset == self.received && self.ahead.is_none()) {
            return self.append(data, max_item);
        }
        let mut ahead = self.ahead.take().unwrap_or_default();
        ahead.insert(offset, data);
        while let Some(piece) = ahead.pop(self.received) {
            self.append(&piece, max_item)?;
        }
        ahead.check_gaps()?;
        self.ahead = (!ahead.is_empty()).then_some(ahead);
        Ok(())
    }

    fn append(&mut self, data: &[u8], max_item: u64) -> Result<(), Violation> {
        self.received += data.len() as u64;
        // A length alone allocates nothing, and a stream that is under way allocates once for each item.
        let expected = self.received.min(self.credit - self.received);
        self.items.push(data, expected, max_item)
    }

    fn highest(&self) -> u64 {
        self.ahead
            .as_ref()
            .map_or(self.received, |ahead| ahead.end())
    }

    /// Returns how the stream ends, once everything before that has arrived.
    pub(super) fn end(&self) -> Option<End> {
        let (total, end) = self.end?;
        (total == self.received).then_some(end)
    }

    pub(super) const fn check_whole(&self) -> Result<(), Violation> {
        if self.ahead.is_some() || self.items.is_within_item() {
            return Err("the stream ends before all its data");
        }
        Ok(())
    }

    pub(super) fn has_items(&self) -> bool {
        self.items.has_items()
    }

    pub(super) fn take(&mut self) -> Option<Items> {
        let items = self.items.pop();
        self.has_waited |= items.is_none();
        items.inspect(|items| self.taken += items.len() as u64)
    }

    /// Returns whether the next item ends beyond the credit, and has not been requested.
    pub(super) fn needs_credit(&self) -> bool {
        !self.has_items()
            && self.requested <= self.received
            && self.received + self.items.missing() > self.credit
    }

    /// Grants another window if enough of the last is free. Returns whether the credit has risen.
    pub(super) fn grant_window(&mut self, budget: impl FnOnce() -> Budget) -> bool {
        let free = (self.taken + self.window).saturating_sub(self.credit);
        let least = MIN_GRANT.min(self.window.div_ceil(2));
        if free < least.max(self.window / GRANTS_PER_WINDOW) {
            return false;
        }
        if self.taken - self.reviewed >= self.window / 2 {
            self.reviewed = self.taken;
            self.window <<= u8::from(std::mem::take(&mut self.has_waited));
        }
        self.set_window(self.window.max(FIRST_WINDOW).min(budget().window()))
    }

    /// Returns whether both ends would only wait for a round trip, if the reader found no item now.
    pub(super) const fn is_sender_blocked(&self) -> bool {
        self.is_sender_blocked
    }

    /// Widens a window that holds up both ends. Returns the new one, if the credit has risen.
    pub(super) fn widen(&mut self, budget: impl FnOnce() -> Budget) -> Option<u64> {
        if !std::mem::take(&mut self.is_sender_blocked) {
            return None;
        }
        let earned = self.window.min(self.received) * CREDIT_PER_BYTE;
        let window = earned.min(budget().widened_window());
        // A large item has its own accounting, which must cover all of it or nothing.
        if window <= self.window || self.taken + window < self.requested {
            return None;
        }
        self.requested = 0;
        self.set_window(window).then_some(window)
    }

    fn set_window(&mut self, window: u64) -> bool {
        let before = self.credit;
        (self.window, self.credit) = (window, before.max(self.taken + window));
        self.credit > before
    }

    /// Makes the next item the [`large_item`](Self::large_item), and returns its size.
    pub(super) fn request_item(&mut self) -> u64 {
        self.requested = self.received + self.items.missing();
        self.requested - self.taken
    }

    pub(super) fn large_item(&self) -> Option<LargeItem> {
        (self.received < self.requested).then(|| LargeItem {
            size: self.requested - self.taken,
            received: self.received - self.taken,
            granted: self.credit - self.taken,
            max_step: self.received.saturating_mul(CREDIT_PER_BYTE),
        })
    }

    pub(super) const fn grant(&mut self, bytes: u64) {
        self.credit += bytes;
    }

    pub(super) const fn credit(&self) -> u64 {
        self.credit
    }

    /// Returns the size of a large item that the reader has asked for and not taken. It is the application's once it is complete,
    /// or readers that have stopped waiting could keep all others from theirs.
    pub(super) const fn handed_over(&self) -> u64 {
        if self.received < self.requested {
            0
        } else {
            self.requested.saturating_sub(self.taken)
        }
    }

    /// Returns the other bytes that it has allocated.
    pub(super) fn buffered(&self) -> u64 {
        self.received - self.taken - self.handed_over() + self.allocated_ahead()
    }

    /// Returns the credit for which nothing is allocated.
    pub(super) fn unused_credit(&self) -> u64 {
        (self.credit - self.received).saturating_sub(self.allocated_ahead())
    }

    fn allocated_ahead(&self) -> u64 {
        self.items.spare() + self.ahead.as_ref().map_or(0, |ahead| ahead.allocated())
    }

    /// Keeps only the complete items, because nothing more will be handled.
    pub(super) fn close(&mut self) {
        self.received -= self.items.discard_partial();
        self.requested = self.requested.min(self.received);
        (self.credit, self.ahead) = (self.received, None);
    }
}

//! The receiving end of a stream: order, credit and the end (specification, 17.3).

use super::api::Violation;
use super::budget::{Budget, FIRST_WINDOW};
use super::items::{Assembler, Items};
use super::reorder::Reorder;
use super::segment::End;

/// The offsets are in this order: `taken`, `received`, `credit`.
#[derive(Debug, Default)]
pub(super) struct Receiver {
    items: Assembler,
    ahead: Option<Box<Reorder>>,
    taken: u64,
    received: u64,
    credit: u64,
    /// The end of the last item that had a grant of its own.
    requested: u64,
    window: u64,
    /// Whether the reader has found no item since the last grant.
    has_waited: bool,
    end: Option<(u64, End)>,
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
        offset: u64,
        data: &[u8],
        end: Option<End>,
        max_item: u64,
    ) -> Result<(), Violation> {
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
        let ahead = self
            .ahead
            .get_or_insert_with(|| Box::new(Reorder::new(self.received)));
        let ordered = ahead.insert(offset, data)?;
        self.ahead.take_if(|ahead| ahead.is_empty());
        // In steps, because the credit for a buffer returns as soon as the reader takes it.
        ordered
            .chunks(FIRST_WINDOW as usize)
            .try_for_each(|data| self.append(data, max_item))
    }

    fn append(&mut self, data: &[u8], max_item: u64) -> Result<(), Violation> {
        self.received += data.len() as u64;
        self.items.push(data, self.credit - self.received, max_item)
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

    /// Returns whether the next item ends beyond the credit.
    pub(super) fn needs_credit(&self) -> bool {
        !self.has_items() && self.received + self.items.missing() > self.credit
    }

    /// Grants another window if half of the last is free. Returns whether the credit has risen.
    pub(super) fn grant_window(&mut self, budget: impl FnOnce() -> Budget) -> bool {
        if self.credit - self.taken > self.window / 2 {
            return false;
        }
        let factor = if std::mem::take(&mut self.has_waited) {
            2
        } else {
            1
        };
        self.window = (self.window * factor)
            .max(FIRST_WINDOW)
            .min(budget().window());
        let before = self.credit;
        self.credit = before.max(self.taken + self.window);
        self.credit > before
    }

    /// Grants the rest of the next item. Returns `false` if there is no memory for it now.
    pub(super) fn grant_item(&mut self, allows: impl FnOnce(u64) -> bool) -> bool {
        let credit = self.received + self.items.missing();
        let fits = allows(credit - self.taken);
        if fits {
            (self.credit, self.requested) = (credit, credit);
        }
        fits
    }

    pub(super) const fn credit(&self) -> u64 {
        self.credit
    }

    pub(super) const fn awaits_granted_item(&self) -> bool {
        self.received < self.requested && self.received < self.credit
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

    /// Returns the other bytes that it holds or has promised to.
    pub(super) const fn reserved(&self) -> u64 {
        self.credit - self.taken - self.handed_over()
    }

    /// Gives up the unused credit, because nothing more will be handled.
    pub(super) fn close(&mut self) {
        (self.credit, self.ahead) = (self.received, None);
    }
}

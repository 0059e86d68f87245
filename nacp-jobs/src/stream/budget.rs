//! The memory that one pair of streams may take now (specification, 17.7).
//!
//! The limits are in units of a 32nd of `memory_max`. [`SHARED`], [`RESERVABLE`], [`CREDIT`], half a unit for steps and the apps' own
//! shares of credit can all be in use at once, and together stay below the 16 units at which eviction begins.

use nacp_link::SegmentLimits;

pub(super) const MIN_WINDOW: u64 = 1 << 10;
pub(super) const FIRST_WINDOW: u64 = 64 << 10;
/// A sender's buffer only has to last until its task runs again.
const MAX_UNSENT: u64 = 256 << 10;
/// The approximate bytes of a segment in flight, without its data.
const EMPTY_SEGMENT: u64 = 512;
const MIN_FLIGHT: u64 = 4 * EMPTY_SEGMENT;

/// The usage up to which buffers grow, and large items need no reservation.
const SHARED: u64 = 8;
/// The sum of all reservations. It fits the largest item.
const RESERVABLE: u64 = 4;
/// The unused credit that all apps compete for.
const CREDIT: u64 = 2;
/// The usage up to which several items have reservations. It leaves room for a burst of other messages.
const CONCURRENT: u64 = 12;
/// The usage that no grant may exceed.
const CEILING: u64 = 15;
/// The large items that one app may be sending. The largest leaves room for small ones.
const ITEMS_PER_APP: u64 = 6;
/// The uncharged items that the handlers of one app may hold.
const HOARD_PER_APP: u64 = 16;

/// `memory_max`, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemoryMax(pub(super) u64);

impl MemoryMax {
    fn units(self, units: u64) -> u64 {
        self.0.min(usize::MAX as u64) / 32 * units
    }

    pub(super) fn allows_usage(self, bytes: u64) -> bool {
        bytes <= self.units(CEILING)
    }

    pub(super) fn allows_concurrent_usage(self, bytes: u64) -> bool {
        bytes <= self.units(CONCURRENT)
    }

    /// Lowers a link's limits as the usage rises, since many links may leave their segments unacknowledged.
    pub(super) fn restrict(self, mut limits: SegmentLimits, used: u64) -> SegmentLimits {
        let least = MIN_FLIGHT.max(self.units(1) / 32);
        let share = least.max(self.units(CEILING).saturating_sub(used) / 12);
        limits.bytes = limits.bytes.min(share);
        limits.count = limits.count.min((share / EMPTY_SEGMENT) as usize);
        limits
    }

    /// Returns whether so much is at most half of what lies between the ceiling and eviction.
    pub(super) fn is_modest(self, bytes: u64) -> bool {
        bytes <= self.units(1) / 2
    }

    pub(super) fn allows_reservations(self, bytes: u64) -> bool {
        bytes <= self.units(RESERVABLE)
    }

    pub(super) fn allows_items_of_app(self, bytes: u64) -> bool {
        bytes <= self.units(ITEMS_PER_APP)
    }

    pub(super) fn allows_hoard(self, bytes: u64) -> bool {
        bytes <= self.units(HOARD_PER_APP)
    }

    /// Returns whether so many senders can all fill their buffers before any of them is charged.
    pub(super) fn allows_late_charges(self, pairs: usize) -> bool {
        pairs as u64 * MAX_UNSENT <= self.units(1)
    }
}

/// Bytes beside those of the pair's own receiver.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    pub(super) charged: u64,
    pub(super) unused_credit: u64,
}

impl Usage {
    pub(super) const fn total(self) -> u64 {
        self.charged + self.unused_credit
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    pub(super) max: MemoryMax,
    pub(super) max_window: u64,
    pub(super) node: Usage,
    /// The app's part of that. It counts again, so that one app leaves memory to the others.
    pub(super) app: Usage,
    /// What the app's other receivers hold.
    pub(super) buffered: u64,
    /// The part of the node's unused credit that is for large items.
    pub(super) unused_steps: u64,
    /// The number of apps that have streams.
    pub(super) apps: u64,
}

impl Budget {
    /// Credit cannot be taken back, so streams that may never be read get only half of each limit. `widest` is the largest window
    /// that an earlier stream of the link has needed.
    pub(super) fn first_window(&self, widest: u64) -> u64 {
        let common = (self.room(SHARED / 2) / 32).min(self.free_credit(CREDIT / 2) / 16);
        // Idle streams get this too, so they leave half of the spare credit for widening.
        let wanted = widest
            .min(self.spare_credit().saturating_sub(self.max.units(1) / 4) / 4)
            .max(FIRST_WINDOW);
        let own = (self.own_window() / 4).min(FIRST_WINDOW);
        self.bounded(common.min(wanted).max(own))
    }

    pub(super) fn widened_window(&self) -> u64 {
        self.window().min(self.spare_credit() / 2)
    }

    pub(super) fn window(&self) -> u64 {
        // An app whose quiet streams hold its part of the credit still gets small windows.
        let left = self
            .max
            .units(CREDIT)
            .saturating_sub(self.node.unused_credit);
        let credit = (self.free_credit(CREDIT) / 4).max(FIRST_WINDOW.min(left / 16));
        let common = credit.min(self.room(SHARED) / 4);
        self.bounded(common.max(self.own_window()))
    }

    /// Returns how far the credit for a large item may be ahead of its bytes.
    pub(super) fn step(&self) -> u64 {
        // Quiet streams keep their windows for ever, so steps have some credit that no window takes.
        let for_steps = (self.max.units(1) / 2).saturating_sub(self.unused_steps);
        (self.free_credit(CREDIT).max(for_steps) / 4)
            .max(self.own_credit() / 2)
            .max(MIN_WINDOW)
    }

    /// Returns whether an item can do without a reservation. No unused credit counts here.
    pub(super) fn is_ample_for(&self, item: u64) -> bool {
        self.node.charged + item <= self.max.units(SHARED)
    }

    pub(super) fn unsent(&self) -> u64 {
        (self.room(SHARED) / 16).clamp(MIN_WINDOW, MAX_UNSENT)
    }

    fn bounded(&self, window: u64) -> u64 {
        window.min(self.max_window).max(MIN_WINDOW)
    }

    fn room(&self, units: u64) -> u64 {
        let used = self.node.total() + self.app.total();
        self.max.units(units).saturating_sub(used)
    }

    fn free_credit(&self, units: u64) -> u64 {
        let granted = self.node.unused_credit + self.app.unused_credit;
        self.max.units(units).saturating_sub(granted)
    }

    /// Returns the credit that streams may get ahead of their need. It is small, since they keep it if they then fall quiet.
    fn spare_credit(&self) -> u64 {
        self.free_credit(1).saturating_sub(self.max.units(1) / 2)
    }

    /// Returns what is left of the share that no other app can take. Earlier apps may still hold their larger shares, but even
    /// 20,000 of those add up to only 1.3 units.
    fn own_credit(&self) -> u64 {
        (self.max.units(1) / 8 / self.apps.max(1)).saturating_sub(self.app.unused_credit)
    }

    fn own_window(&self) -> u64 {
        let room = self.max.units(CEILING - 1);
        let share = self.own_credit().saturating_sub(self.buffered);
        share.min(room.saturating_sub(self.node.charged)) / 2
    }
}

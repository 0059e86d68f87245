//! The memory that one pair of streams may take now (specification, 17.3.4).

use nacp_link::Node;
use nacp_proto::AppId;

pub(super) const MIN_WINDOW: u64 = 1 << 10;
pub(super) const FIRST_WINDOW: u64 = 64 << 10;
/// A sender's buffer only has to last until its task runs again.
const MAX_UNSENT: u64 = 256 << 10;

#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    max_window: u64,
    eighth: u64,
    /// What the node uses beside this pair.
    used: u64,
    /// The app's part of that. It counts again, so that one app leaves memory to the others.
    own: u64,
}

impl Budget {
    /// `held` is what the pair is charged for.
    pub(super) fn new(node: &Node, app: &AppId, held: u64, max_window: u64) -> Self {
        let own = node
            .account_of(app)
            .map_or(0, |it| it.payer().unwrap_or(it).used());
        Self {
            max_window: max_window.max(MIN_WINDOW),
            eighth: node.memory_max().min(usize::MAX as u64) / 8,
            used: node.memory_used().saturating_sub(held),
            own: own.saturating_sub(held),
        }
    }

    const fn room(&self, eighths: u64) -> u64 {
        (eighths * self.eighth).saturating_sub(self.used + self.own)
    }

    /// Credit cannot be taken back, so streams that may never be read get only the first eighth.
    pub(super) fn first_window(&self) -> u64 {
        (self.room(1) / 32)
            .min(FIRST_WINDOW)
            .clamp(MIN_WINDOW, self.max_window)
    }

    pub(super) fn window(&self) -> u64 {
        (self.room(2) / 4).clamp(MIN_WINDOW, self.max_window)
    }

    /// The last eighth is left for items, none of which is larger.
    pub(super) const fn allows_item(&self, bytes: u64) -> bool {
        self.used + self.own / 2 + bytes <= 3 * self.eighth
    }

    /// Without this, jobs that wait in memory for a running one could keep it from its next item.
    pub(super) const fn allows_lone_item(&self, bytes: u64) -> bool {
        self.used + bytes <= 4 * self.eighth - self.eighth / 4
    }

    /// Returns whether an app's handlers hold so much in uncharged items that they get no further one.
    pub(super) const fn is_hoarding(&self, uncharged: u64) -> bool {
        uncharged > 4 * self.eighth
    }

    pub(super) fn unsent(&self) -> u64 {
        (self.room(2) / 16).clamp(MIN_WINDOW, MAX_UNSENT)
    }
}

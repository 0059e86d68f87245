//! A large payload that waits in many outboxes is in memory once, and is charged so (specification, section 6.2).

use std::sync::{Arc, OnceLock, Weak};

use hashbrown::HashMap;
use nacp_proto::{Account, Charge, Encoded};

use crate::ids::LinkKey;

/// Shorter messages are not examined.
pub(crate) const MIN_SHARED: usize = 16 << 10;

/// The least size of the table at which payloads that no record holds are swept.
const MIN_SWEEP: usize = 64;

/// A payload that at least one record holds.
#[derive(Debug)]
struct Common {
    /// The link that queued it first, and is charged as if it were alone.
    first: LinkKey,
    /// Made when another link queues it.
    charge: OnceLock<Charge>,
}

/// The large payloads in all outboxes.
#[derive(Debug, Default)]
pub(crate) struct Sharing {
    account: Account,
    /// By address and length, which identify a payload while a record holds it.
    payloads: HashMap<(usize, usize), Weak<Common>>,
    sweep_at: usize,
}

/// A record's hold on a large payload.
#[derive(Debug)]
pub(crate) struct Share {
    _common: Arc<Common>,
    /// The bytes that the record's link is not charged for.
    _discount: Option<Charge>,
}

impl Sharing {
    pub(crate) fn new(account: Account) -> Self {
        Self {
            account,
            ..Self::default()
        }
    }

    /// Returns the bytes of all shared payloads.
    pub(crate) fn used(&self) -> u64 {
        self.account.used()
    }

    /// Registers a new record of a link. If another link holds its payload, that length is added to `discounts`.
    pub(crate) fn share(
        &mut self,
        link: LinkKey,
        encoded: &Encoded,
        discounts: &mut Option<Account>,
    ) -> Option<Box<Share>> {
        let payload = encoded.pieces().iter().max_by_key(|piece| piece.len())?;
        if self.payloads.len() >= self.sweep_at {
            self.payloads.retain(|_, common| common.strong_count() > 0);
            self.sweep_at = MIN_SWEEP.max(2 * self.payloads.len());
        }
        let (identity, bytes) = (
            (payload.as_ptr().addr(), payload.len()),
            payload.len() as u64,
        );
        let entry = self.payloads.entry(identity).or_default();
        let common = entry.upgrade().unwrap_or_else(|| {
            Arc::new(Common {
                first: link,
                charge: OnceLock::new(),
            })
        });
        *entry = Arc::downgrade(&common);
        let discount = (common.first != link).then(|| {
            common.charge.get_or_init(|| self.account.charge(bytes));
            discounts.get_or_insert_default().charge(bytes)
        });
        Some(Box::new(Share {
            _common: common,
            _discount: discount,
        }))
    }
}

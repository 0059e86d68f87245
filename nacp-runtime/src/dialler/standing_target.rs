//! What the task of a `forever()` shares with the dialler (specification, 4.1.8).

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use nacp_jobs::HoldId;
use nacp_net::Target;
use nacp_proto::{AppId, Payload};

use super::supplier::Supplier;
use crate::sync::mutex::Mutex;

pub(crate) struct Forever {
    /// Higher for a later one.
    pub(crate) order: u64,
    /// Set under the driver's lock.
    pub(crate) app: OnceLock<AppId>,
    addresses: Box<[String]>,
    /// A later `connect` that has registered at these addresses, for its credentials.
    pub(crate) renewal: Mutex<Option<Box<Renewal>>>,
}

pub(crate) struct Renewal {
    pub(crate) target: Target,
    pub(crate) auth: Option<Payload>,
    pub(crate) auth_with: Option<Supplier<Payload>>,
    pub(crate) http_headers_with: Option<Supplier<Target>>,
}

impl Forever {
    pub(crate) fn new(target: &Target) -> Self {
        static ORDER: AtomicU64 = AtomicU64::new(0);
        Self {
            order: ORDER.fetch_add(1, Ordering::Relaxed),
            app: target
                .app()
                .cloned()
                .map(OnceLock::from)
                .unwrap_or_default(),
            addresses: target.addresses().into(),
            renewal: Mutex::default(),
        }
    }

    pub(crate) const fn hold(&self) -> HoldId {
        HoldId(self.order)
    }

    /// Returns whether a target has the same addresses, in any order.
    pub(crate) fn is_at(&self, target: &Target) -> bool {
        let includes = |all: &[String], some: &[String]| some.iter().all(|it| all.contains(it));
        includes(&self.addresses, target.addresses())
            && includes(target.addresses(), &self.addresses)
    }
}

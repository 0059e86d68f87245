//! What the streams hold and what they have granted, by app (specification, 17.7).
//!
//! Only memory that exists is charged to the node. The other sums have accounts of their own, so they cause no eviction or refusal.

use hashbrown::HashMap;
use nacp_link::Node;
use nacp_proto::{Account, AppId, Charge};

use super::budget::{Budget, MIN_WINDOW, MemoryMax, Usage};

/// The approximate bytes of an entry with its place in the tables, and of its job beyond the link's charge for a request.
const PAIR_COST: u64 = 1536;
/// What a pair can take however short memory is: a smallest buffer in each direction.
const MIN_PAIR: u64 = PAIR_COST + 2 * MIN_WINDOW;

#[derive(Debug, Default)]
pub(super) struct Holdings {
    max_window: u64,
    unused_credit: Account,
    unused_steps: Account,
    /// The bytes by which the pairs are below [`MIN_PAIR`].
    headroom: Account,
    /// The parent of the sums that matter only for each app, since a root account is larger. Its own sum is not used.
    per_app: Account,
    apps: HashMap<AppId, Share>,
}

#[derive(Debug)]
pub(super) struct Share {
    unused_credit: Account,
    buffered: Account,
    /// The large items that this app's handlers hold for the other.
    pub(super) hoard: Account,
    /// The full sizes of the large items that the app is sending. `None` before the first, to keep an idle stream small.
    pub(super) items: Option<Account>,
}

/// The bytes of one pair.
#[derive(Debug, Clone, Copy)]
pub(super) struct Footprint {
    pub(super) buffered: u64,
    pub(super) unused_credit: u64,
    pub(super) is_within_large_item: bool,
    pub(super) unsent: u64,
    /// The large items that count as its handler's.
    pub(super) hoard: u64,
}

/// One pair's part of each sum.
#[derive(Debug)]
pub(super) struct Charges {
    headroom: Charge,
    /// `None` until it has a link.
    app: Option<AppCharges>,
}

#[derive(Debug)]
struct AppCharges {
    link: Charge,
    unused_credit: Charge,
    unused_step: Charge,
    buffered: Charge,
    hoard: Charge,
}

impl Holdings {
    pub(super) fn new(max_window: u64) -> Self {
        Self {
            max_window,
            ..Self::default()
        }
    }

    /// Returns whether one more call leaves all pairs their smallest buffers. A few fit whatever the peers hold.
    pub(super) fn has_room_for_call(&self, node: &Node, calls: u64) -> bool {
        let max = MemoryMax(node.memory().max());
        max.allows_usage(node.memory().used() + self.headroom.used() + MIN_PAIR)
            || max.is_modest((calls + 1) * MIN_PAIR)
    }

    pub(super) fn add_pair(&self) -> Charges {
        Charges {
            headroom: self.headroom.charge(MIN_PAIR),
            app: None,
        }
    }

    /// Charges a pair to an app and the account of its link, unless it has one already.
    pub(super) fn assign(&mut self, charges: &mut Charges, app: &AppId, link: &Account) {
        charges.app.get_or_insert_with(|| {
            let unused_step = self.unused_steps.charge(0);
            let share = self.share(app);
            AppCharges {
                link: link.charge(0),
                unused_credit: share.unused_credit.charge(0),
                unused_step,
                buffered: share.buffered.charge(0),
                hoard: share.hoard.charge(0),
            }
        });
    }

    /// The app must have a link, whose end removes the share.
    pub(super) fn share(&mut self, app: &AppId) -> &mut Share {
        self.apps.entry(app.clone()).or_insert_with(|| Share {
            unused_credit: self.unused_credit.part(),
            buffered: self.per_app.part(),
            hoard: self.per_app.part(),
            items: None,
        })
    }

    /// Returns how many pairs an app has.
    pub(super) fn pairs_of(&self, app: &AppId) -> usize {
        self.apps.get(app).map_or(0, |share| share.buffered.parts())
    }

    /// Gives an app's share to the others if it has no pair left.
    pub(super) fn release_share(&mut self, app: &AppId) {
        if self
            .apps
            .get(app)
            .is_some_and(|share| share.buffered.parts() == 0)
        {
            self.apps.remove(app);
        }
    }

    pub(super) fn handle_link_dropped(&mut self, app: &AppId) {
        self.apps.remove(app);
    }

    pub(super) fn first_window(&mut self, node: &Node, app: &AppId, widest: u64) -> u64 {
        let mut charges = self.add_pair();
        if let Some(link) = node.memory().account_of(app) {
            self.assign(&mut charges, app, link);
        }
        self.budget(node, &charges).first_window(widest)
    }

    pub(super) fn budget(&self, node: &Node, charges: &Charges) -> Budget {
        let of = |bytes: fn(&AppCharges) -> u64| charges.app.as_ref().map_or(0, bytes);
        let (buffered, unused) = (
            of(|it| it.buffered.bytes()),
            of(|it| it.unused_credit.bytes()),
        );
        let of_source = of(|it| {
            let link = it.link.account();
            link.payer().unwrap_or(link).used()
        });
        Budget {
            max: MemoryMax(node.memory().max()),
            max_window: self.max_window,
            node: Usage {
                charged: node.memory().used().saturating_sub(buffered),
                unused_credit: self.unused_credit.used() - unused,
            },
            app: Usage {
                charged: of_source.saturating_sub(buffered),
                unused_credit: of(|it| it.unused_credit.account().used()) - unused,
            },
            buffered: of(|it| it.buffered.account().used()) - buffered,
            unused_steps: self.unused_steps.used() - of(|it| it.unused_step.bytes()),
            apps: self.apps.len() as u64,
        }
    }
}

impl Charges {
    pub(super) fn update(&mut self, footprint: Footprint) {
        let Some(app) = &mut self.app else {
            return;
        };
        // No limit on credit withholds the smallest window, so that is part of the cost of a pair.
        let prepaid = footprint.unused_credit.min(MIN_WINDOW);
        let buffered = footprint.buffered + prepaid;
        let total = PAIR_COST + buffered + footprint.unsent;
        app.link.resize(total);
        app.buffered.resize(buffered);
        let unused = footprint.unused_credit - prepaid;
        app.unused_credit.resize(unused);
        app.unused_step
            .resize(unused * u64::from(footprint.is_within_large_item));
        app.hoard.resize(footprint.hoard);
        self.headroom.resize(MIN_PAIR.saturating_sub(total));
    }

    /// Lets [`Holdings::assign`] charge another link.
    pub(super) fn unassign(&mut self) {
        self.app = None;
        self.headroom.resize(MIN_PAIR);
    }
}

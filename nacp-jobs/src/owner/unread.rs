//! Charges the signals that jobs have not read to their senders.
//!
//! The input of a service's users arrives on the link between a replica and its hub. Charged to that, one user's input could end it
//! for all, so each user has a share instead (specification, 16.9.4).

use hashbrown::HashMap;
use nacp_proto::{Account, AppId, Charge, Signal};

use crate::effect::mailbox::Mailbox;
use crate::io::Io;
use crate::wire::detached;

/// The parts of `memory_max` that all users may have, and one.
const ALL: u64 = 4;
const ONE: u64 = 16;

#[derive(Debug, Default)]
pub struct UnreadInput {
    all: Account,
    users: HashMap<AppId, Account>,
}

impl UnreadInput {
    /// Returns a signal with its charge, or an abort in place of input for which there is no room. `user` is given for a service's job.
    pub fn admit(
        &mut self,
        io: &Io,
        from: &AppId,
        user: Option<AppId>,
        signal: Signal,
    ) -> (Signal, Option<Charge>) {
        let Some(user) = user else {
            let account = io.node.memory().account_of(from);
            return (signal, account.map(|account| account.charge(Mailbox::COST)));
        };
        let Signal::Normal(input) = signal else {
            return (signal, None);
        };
        if self.users.len() == self.users.capacity() {
            self.users.retain(|_, account| account.used() > 0);
        }
        let (max, bytes) = (io.node.memory().max(), Mailbox::COST + input.len() as u64);
        let own = self.users.entry(user).or_insert_with(|| self.all.part());
        if own.used() + bytes > max / ONE || self.all.used() + bytes > max / ALL {
            tracing::warn!(
                "aborting a service's job, since its unread input would exceed its share of `memory_max`"
            );
            return (Signal::Abort, None);
        }
        (Signal::Normal(detached(&input)), Some(own.charge(bytes)))
    }
}

//! The turns of one name's users (specification, 16.7.4). Only the first job of each competes with the others'.

use std::collections::BTreeSet;

use hashbrown::HashMap;
use nacp_proto::Text;

use super::queue::Rank;

#[derive(Debug, Default)]
pub(super) struct Users {
    users: HashMap<Option<Text>, User>,
    turns: u64,
}

/// A user that has queued or running jobs.
#[derive(Debug, Default)]
pub(super) struct User {
    turn: u64,
    pub(super) keys: usize,
    /// The first job of each of its keys that has room.
    pub(super) ranks: BTreeSet<Rank>,
}

impl User {
    fn rank(&self) -> Option<Rank> {
        let (priority, _, id) = self.ranks.first()?;
        Some((*priority, self.turn, *id))
    }
}

impl Users {
    pub(super) fn ranks_of(&self, user: &Option<Text>) -> impl Iterator<Item = &Rank> + use<'_> {
        self.users.get(user).into_iter().flat_map(|it| &it.ranks)
    }

    /// Returns the turn of the user that next goes to the back.
    pub(super) const fn next_turn(&self) -> u64 {
        self.turns + 1
    }

    /// Changes a user, which goes to the back if it is new or `has_started`. Returns the rank with which it competes, before and after.
    pub(super) fn change(
        &mut self,
        name: &Option<Text>,
        has_started: bool,
        change: impl FnOnce(&mut User),
    ) -> [Option<Rank>; 2] {
        let user = self.users.entry(name.clone()).or_default();
        let before = user.rank();
        if user.keys == 0 || has_started {
            self.turns += 1;
            user.turn = self.turns;
        }
        change(user);
        let after = user.rank();
        if user.keys == 0 {
            self.users.remove(name);
        }
        [before, after]
    }
}

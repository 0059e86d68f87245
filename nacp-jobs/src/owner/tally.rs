//! Counts what each user has open.

use hashbrown::HashMap;
use nacp_proto::AppId;

#[derive(Debug, Default)]
pub(crate) struct Tally(HashMap<AppId, usize>);

impl Tally {
    pub(crate) fn of(&self, user: &AppId) -> usize {
        self.0.get(user).copied().unwrap_or(0)
    }

    pub(crate) fn add(&mut self, user: AppId) {
        *self.0.entry(user).or_default() += 1;
    }

    pub(crate) fn remove(&mut self, user: AppId) {
        let count = self.0.entry(user);
        count.and_replace_entry_with(|_, count| (count > 1).then(|| count - 1));
    }
}

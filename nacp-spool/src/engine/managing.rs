//! What the user asks of stored records: listing, retrying, moving and deleting them (specification, 19.3.6 and 19.4.5).

use std::time::Instant;

use nacp::AppId;

use super::Engine;
use crate::dead_letter::{DeadLetter, Listing, Page};
use crate::effect::{Effect, Ticket};
use crate::error::StorageError;
use crate::lane::Lane;
use crate::log::Load;
use crate::record::Destination;

impl<T: Ticket> Engine<T> {
    pub(crate) fn list_dead(&self) -> Listing {
        Listing::new(self.lanes.iter().map(Lane::store))
    }

    /// Returns the next page of a listing, which is empty only at its end.
    pub(crate) fn read_dead(&mut self, rest: &mut Listing) -> Result<Page, StorageError> {
        while let Some(number) = rest.store() {
            let store = self.lanes.activate(number).map(Lane::store_mut);
            let page = rest.read(&mut self.cx.volume, store)?;
            if !page.is_empty() {
                return Ok(page);
            }
        }
        Ok(Vec::new())
    }

    /// Retries or deletes those of the letters that are still here, and returns their number.
    pub(crate) fn settle_dead(
        &mut self,
        now: Instant,
        mut letters: Vec<DeadLetter>,
        revives: bool,
    ) -> Result<usize, StorageError> {
        self.schedule_save(now);
        self.schedule_tally();
        letters.sort_by_key(|letter| (letter.store, letter.place));
        letters.dedup_by_key(|letter| (letter.store, letter.place, letter.id));
        let mut count = 0;
        for letters in letters.chunk_by(|a, b| a.store == b.store) {
            if let Some(lane) = self.lanes.touch(letters[0].store) {
                count += lane.settle_dead(&mut self.cx, letters, revives)?;
            }
        }
        Ok(count)
    }

    /// Deletes a destination's records and dead letters, or only the records that wait for another user. Returns their number.
    pub(crate) fn purge(
        &mut self,
        now: Instant,
        destination: &Destination,
        only_waiting: bool,
    ) -> Result<u64, StorageError> {
        self.schedule_save(now);
        let Some(lane) = self
            .lanes
            .number_of(destination)
            .and_then(|it| self.lanes.touch(it))
        else {
            return Ok(0);
        };
        // The user may have returned since the last turn. The save below stores the owners.
        lane.follow_user(&mut self.cx);
        let store = lane.store_mut();
        let mut count = store.calls.clear(only_waiting);
        if !only_waiting {
            count += store.dead.clear(false);
            self.cx.effects.push_back(Effect::Recall(store.number()));
        }
        store.save(&mut self.cx.volume, false).map(|()| count)
    }

    /// Moves some of a destination's records and dead letters to an app. Returns their number, and how many remain. A step is small, so
    /// that it holds up no send, and a crash repeats no more than it may.
    pub(crate) fn redirect(
        &mut self,
        now: Instant,
        from: &Destination,
        to: &AppId,
    ) -> Result<(u64, u64), StorageError> {
        self.schedule_save(now);
        self.schedule_tally();
        let Some(number) = self
            .lanes
            .number_of(from)
            .filter(|_| from.app() != Some(to))
        else {
            return Ok((0, 0));
        };
        // The source is about to vanish, so its successor may exceed the limit on destinations.
        let target = self.open_lane(Destination::App(to.clone()))?;
        let Some(mut source) = self.lanes.remove(number) else {
            return Ok((0, 0));
        };
        let limit = Load {
            records: self.cx.config.unsaved_removals().max(1) as u64,
            bytes: 4 << 20,
        };
        let count = self.lanes.touch(target).map_or(Ok(0), |target| {
            target.expect_pending();
            let target = (target.store_mut(), to);
            source
                .store_mut()
                .redirect(&mut self.cx.volume, target, limit)
        });
        let left = source.store().load().records;
        self.lanes.insert(source);
        self.cx.effects.push_back(Effect::Recall(number));
        Ok((count?, left))
    }
}

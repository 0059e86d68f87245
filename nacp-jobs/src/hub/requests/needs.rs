//! Which archived jobs each request may look at. The catalog finds an archived job only while its record is fetched.

use std::ops::Range;

use nacp_link::{JobAction, Requested};
use nacp_proto::{AppId, MessageId, Payload, Text};

use super::admission::{BY_ID, key_of};
use super::batches::results_window;
use crate::argument::{self, decode};
use crate::history::JobQuery;
use crate::hub::Hub;
use crate::hub::catalog::{MAX_SCANNED, Order, history_window};
use crate::ids::JobId;
use crate::io::Io;
use crate::owner::access;
use crate::owner::keyed::Keyed;
use crate::wire::{self, Add, AddedKey, Enqueue, Locate, ScheduleControl, Selection};

impl Hub {
    pub(super) fn needs_of_job(&self, io: &Io, request: &Requested) -> Option<Vec<JobId>> {
        let (name, key) = (Keyed::name_of(request)?, key_of(request));
        let id = key
            .strip_prefix(BY_ID)
            .and_then(|id| MessageId::new(id).ok());
        let mut jobs = self.needs_of_keys(io, &request.from, &name, [key]);
        jobs.extend(id.iter().flat_map(|id| self.catalog.archived_with_id(id)));
        Some(jobs)
    }

    pub(super) fn needs_of_locate(&self, io: &Io, app: &AppId, locate: &Locate) -> Vec<JobId> {
        let keys = locate.keys.iter().take(wire::MAX_LOCATE).cloned();
        self.needs_of_keys(io, app, &locate.name, keys)
    }

    /// Returns whether a key's permission may depend on its owner, whom a stub does not name.
    pub(super) fn needs_owners(&self, io: &Io, app: &AppId, locate: &Locate) -> bool {
        locate.keys.iter().take(wire::MAX_LOCATE).any(|key| {
            let key = access::scoped(io, app, locate.name.clone(), key.clone());
            !access::allows_by_key(io, app, JobAction::Watch, &key, None)
        })
    }

    pub(super) fn needs_of_ability(
        &self,
        io: &Io,
        app: &AppId,
        ability: &str,
        argument: &Payload,
    ) -> Option<Vec<JobId>> {
        Some(match ability {
            wire::HISTORY | wire::FIND => {
                let query = decode::<Option<_>>(argument).ok()?.unwrap_or_default();
                self.needs_of_page(io, app, &query, history_window(&query), Order::NewestFirst)
            }
            wire::RESULTS => {
                let query = decode(argument).ok()?;
                self.needs_of_page(io, app, &query, results_window(&query), Order::OldestFirst)
            }
            wire::SELECT => self.needs_of_selection(io, &decode(argument).ok()?)?,
            wire::ENQUEUE => {
                let (Enqueue { name, key }, ..) = argument::split(argument).ok()?;
                self.needs_of_keys(io, app, &name, [key])
            }
            wire::ADD => {
                let mut items = argument.items();
                let Add { name, .. } = decode(&items.next()?).ok()?;
                let keys = items.step_by(2).take(wire::MAX_ADDED);
                let keys = keys.map_while(|key| Some(decode::<AddedKey>(&key).ok()?.key().clone()));
                self.needs_of_keys(io, app, &name, keys)
            }
            wire::RETRY | wire::LOG => {
                let Selection { job, .. } = decode(argument).ok()?;
                self.catalog.archived_with_id(&job).collect()
            }
            wire::SCHEDULE => {
                let ScheduleControl { id, .. } = decode(argument).ok()?;
                let key = self.extra_key(io, &self.schedules.get(&id)?.schedule);
                self.catalog.archived_with_key(&key).collect()
            }
            _ => return None,
        })
    }

    fn needs_of_keys(
        &self,
        io: &Io,
        app: &AppId,
        name: &Text,
        keys: impl IntoIterator<Item = Text>,
    ) -> Vec<JobId> {
        let mut jobs = Vec::new();
        for key in keys {
            let key = access::scoped(io, app, name.clone(), key);
            jobs.extend(self.catalog.archived_with_key(&key));
        }
        jobs
    }

    /// Only its record shows whether an app may see a job, so a page may take several rounds of reads.
    fn needs_of_page(
        &self,
        io: &Io,
        app: &AppId,
        query: &JobQuery,
        (range, limit): (Range<JobId>, usize),
        order: Order,
    ) -> Vec<JobId> {
        let candidates = self
            .catalog
            .candidates(query, self.clock.date(io.now), range, order);
        let (mut jobs, mut shown, mut hidden, mut unknown) = (Vec::new(), 0, 0, 0);
        for (id, _) in candidates.take(MAX_SCANNED).filter(|(_, it)| it.is_some()) {
            // Doubling keeps the rounds few.
            if shown == limit || (shown + unknown >= limit && unknown >= hidden) {
                break;
            }
            jobs.extend(self.catalog.stub(id).map(|_| id));
            if self.catalog.get(id).is_none() {
                unknown += 1;
            } else if self.catalog.matching(id, query).is_some()
                && self.allows_with_key(io, app, JobAction::Watch, id, query.key.as_deref())
            {
                shown += 1;
            } else {
                hidden += 1;
            }
        }
        jobs
    }
}

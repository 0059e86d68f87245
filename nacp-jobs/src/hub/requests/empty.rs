//! Batches that are submitted without jobs (specification, 16.8.11).
//!
//! One that waits for another batch gets a placeholder. Being a job, that is retried, aborted and counted as any other.

use nacp_link::Answer;
use nacp_proto::{AppId, Payload, Text};

use crate::failure;
use crate::hub::Hub;
use crate::hub::catalog::{Departure, Empty, Group, groups_of};
use crate::hub::deferred::Unserved;
use crate::hub::transitions::lifecycle::ending;
use crate::ids::JobId;
use crate::io::Io;
use crate::options::JobOptions;
use crate::owner::access;
use crate::wire::{derive_id, encode};

impl Hub {
    pub(super) fn add_empty(
        &mut self,
        io: &mut Io,
        app: &AppId,
        name: &Text,
        options: &JobOptions,
    ) -> Result<(), Unserved> {
        let Some(batch) = options.batch.as_deref() else {
            return Err(failure::bad_argument(&"an empty batch needs a name").into());
        };
        if !access::may_start_unkeyed(io, app, name) {
            return Err(failure::forbidden().into());
        }
        let Some(after) = options.dependency() else {
            let (batch, scope, name) =
                (batch.into(), access::key_scope(io, app, name), name.clone());
            self.keep_empty(io, Group { batch, name, scope });
            return Ok(());
        };
        let options = match after {
            (after, true) => JobOptions::default().batch(batch).after_any(after),
            (after, false) => JobOptions::default().batch(batch).after(after),
        };
        let key = format!("NApp.empty:{}", derive_id(encode(&after).as_cbor(), batch));
        let key = access::scoped(io, app, name.clone(), key.into());
        if let Some(id) = self.submit_new(io, (app, None), key, &Payload::null(), &options)? {
            // An earlier release would send it to a worker.
            self.store.require_format(6);
            self.change_plan(io, id, |plan| plan.is_placeholder = true);
        }
        Ok(())
    }

    /// Removes a placeholder whose dependency is met, so that no list of results has it.
    pub(in crate::hub) fn end_placeholder(&mut self, io: &mut Io, id: JobId) {
        let job = self.catalog.outline(id).into_iter();
        let groups: Vec<_> = job.flat_map(|(job, _)| groups_of(job)).collect();
        if let Some(mut job) = self.catalog.remove(io, id, Departure::Withdrawn) {
            self.store.delete(id, &mut job.record);
        }
        for group in groups {
            self.keep_empty(io, group);
        }
        for reader in self.readers.ids(id) {
            self.readers
                .end(reader, ending(id, Answer::ok(Payload::null()), 0));
        }
        self.mailboxes.remove(&id);
        self.complete_controls(io, id);
    }

    fn keep_empty(&mut self, io: &Io, group: Group) {
        let since = self.clock.date(io.now);
        let expiry = self.clock.after(io, self.config.keep_results);
        self.catalog
            .batches_mut()
            .keep_empty(group, Empty { since }, expiry);
    }
}

//! Batches that are submitted without jobs (specification, 16.8.11).
//!
//! One that waits for another batch gets a placeholder. Being a job, that is retried, aborted and counted as any other.

use nacp_jobs::JobOptions;
use nacp_jobs::failure;
use nacp_jobs::io::Io;
use nacp_jobs::owner::{access, scope};
use nacp_jobs::wire::{derive_id, encode};
use nacp_proto::{AppId, Payload, Text};

use crate::catalog::Group;
use crate::deferred::Unserved;
use crate::hub::Hub;

impl Hub {
    pub(super) fn add_empty_batch(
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
            let (batch, scope, name) = (batch.into(), Some(scope::of(io, app)), name.clone());
            self.ledger.keep_empty(io, Group { batch, name, scope });
            return Ok(());
        };
        let options = match after {
            (after, true) => JobOptions::default().batch(batch).after_any(after),
            (after, false) => JobOptions::default().batch(batch).after(after),
        };
        let key = format!("NApp.empty:{}", derive_id(encode(&after).as_cbor(), batch));
        let key = access::scoped(io, app, name.clone(), key.into());
        if let Some(id) = self.submit_new(io, app, None, key, &Payload::null(), &options)? {
            self.ledger
                .change_plan(id, &|plan| plan.is_placeholder = true);
            self.callers.publish(&self.ledger, id);
        }
        Ok(())
    }
}

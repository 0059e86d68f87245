//! Batches that are submitted without jobs (specification, 16.8.11).
//!
//! One that waits for another batch gets a placeholder. Being a job, that is retried, aborted and counted as any other.

use nacp_proto::{AppId, Payload, Text};

use super::admission;
use crate::failure;
use crate::hub::callers::Callers;
use crate::hub::catalog::Group;
use crate::hub::deferred::Unserved;
use crate::hub::ledger::Ledger;
use crate::hub::placement::Placement;
use crate::io::Io;
use crate::options::JobOptions;
use crate::owner::access;
use crate::wire::{derive_id, encode};

pub(super) fn add_empty(
    io: &mut Io,
    ledger: &mut Ledger,
    placement: &mut Placement,
    callers: &mut Callers,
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
        let (batch, scope, name) = (batch.into(), access::key_scope(io, app, name), name.clone());
        ledger.keep_empty(io, Group { batch, name, scope });
        return Ok(());
    };
    let options = match after {
        (after, true) => JobOptions::default().batch(batch).after_any(after),
        (after, false) => JobOptions::default().batch(batch).after(after),
    };
    let key = format!("NApp.empty:{}", derive_id(encode(&after).as_cbor(), batch));
    let key = access::scoped(io, app, name.clone(), key.into());
    let job = (key, &Payload::null());
    let id = admission::submit_new(io, ledger, placement, callers, (app, None), job, &options)?;
    if let Some(id) = id {
        // An earlier release would send it to a worker.
        ledger.require_format(6);
        ledger.change_plan(io, id, &|plan| plan.is_placeholder = true);
        callers.publish(ledger, id);
    }
    Ok(())
}

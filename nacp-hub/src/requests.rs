//! What callers, operators and workers ask of a hub.

mod abilities;
mod admission;
mod batches;
mod control;
mod deferring;
mod empty;
mod options;
mod queries;
mod reports;
mod selections;
mod ticks;

use nacp_jobs::ids::JobId;
use nacp_jobs::io::Io;
use nacp_link::JobAction;
use nacp_proto::AppId;

use crate::hub::Hub;
pub(crate) use abilities::AbilityCall;
pub(crate) use control::Command;

impl Hub {
    fn allows(&self, io: &Io, app: &AppId, action: JobAction, id: JobId) -> bool {
        self.callers.allows(io, &self.ledger, app, action, id)
    }

    fn allows_with_key(
        &self,
        io: &Io,
        app: &AppId,
        action: JobAction,
        id: JobId,
        key: Option<&str>,
    ) -> bool {
        self.callers
            .allows_with_key(io, &self.ledger, app, action, id, key)
    }
}

//! What an endpoint needs of its hub.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::{Duration, Instant};

use nacp_link::{Answer, Event, Requested, Settlement};
use nacp_proto::{AppId, Headers, Payload, Signal};

use crate::directory::Directory;
use crate::io::{Erased, Io};
use crate::owner::controls::Operator;
use crate::wire::status::JobInfo;
use crate::wire::{Control, Locate};

/// `nacp-hub` implements this, and reaches its hub again through [`Endpoint::hub_at`](crate::Endpoint::hub_at).
pub trait HubInputs: Any + Debug + Send + Sync {
    fn owns(&self, name: &str) -> bool;

    fn store_error(&self) -> Option<&str>;

    fn forgotten_keys(&self) -> u64;

    /// Returns whether a shutdown must wait for the store.
    fn is_finishing(&self) -> bool;

    /// Returns whether a drain must wait for a result that is still behind parts.
    fn delays_drain(&self, io: &Io) -> bool;

    /// Adds its jobs to a response to `NApp.jobs`, oldest first.
    fn list(&self, io: &Io, app: &AppId, jobs: &mut Vec<JobInfo>);

    fn set_wall_clock(&mut self, now: Instant, unix: Duration);

    /// Ends the requests that the permissions no longer allow.
    fn revise_rights(&mut self, io: &mut Io);

    /// Changes no more jobs. Their attempts continue, for the next hub to re-attach.
    fn close(&mut self, io: &mut Io);

    fn serve(
        &mut self,
        io: &mut Io,
        app: &AppId,
        ability: &str,
        argument: (&Payload, Option<&Headers>),
        operator: Operator,
    );

    /// Responds to `NApp.locate`.
    fn locate(&mut self, io: &mut Io, request: &Requested, locate: Locate);

    /// Returns `false`, without responding, if the job is left to this app's worker. `is_local` says whether that has it.
    fn control(
        &mut self,
        io: &mut Io,
        app: &AppId,
        control: (&Control, &Signal),
        operator: &Operator,
        is_local: &dyn Fn(&Io) -> bool,
    ) -> bool;

    fn handle_report(&mut self, io: &mut Io, request: &Requested) -> Result<(), Answer>;

    /// Handles an event of the node. Returns whether it concerns only the hub.
    fn takes(&mut self, io: &mut Io, event: &Event) -> bool;

    fn handle_settled(
        &mut self,
        io: &mut Io,
        purpose: &Erased,
        settlement: Settlement,
        was_sent: bool,
    );

    fn handle_room(&mut self, io: &mut Io, app: &AppId);

    fn fire(&mut self, io: &mut Io, directory: &Directory, timer: &Erased);

    /// Stops waiting for the callers that have had their time to return.
    fn end_absences(&mut self, io: &mut Io);

    /// Does the work that the inputs since the last call have made possible.
    fn advance(&mut self, io: &mut Io, directory: &Directory, members: Option<&BTreeSet<AppId>>);
}

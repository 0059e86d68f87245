//! What an endpoint needs of its hub.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::{Duration, Instant};

use nacp_link::{Answer, Event, Requested, Settlement};
use nacp_proto::{AppId, Headers, Payload, Signal};

use super::config::{HubConfig, HubConfigError};
use crate::directory::Directory;
use crate::history::QueueInfo;
use crate::io::{HubPurpose, HubTimer, Io};
use crate::owner::controls::Operator;
use crate::schedule::{HubSchedule, ScheduleError};
use crate::status::JobInfo;
use crate::wire::{Control, Locate};

/// The endpoint holds its hub as this trait object, so a program that never starts one links none of its code.
pub(crate) trait HubInputs: Debug + Send + Sync {
    fn owns(&self, name: &str) -> bool;

    fn store_error(&self) -> Option<&str>;

    /// Returns whether a shutdown must wait for the store.
    fn is_finishing(&self) -> bool;

    /// Returns whether a drain must wait for a result that is still behind parts.
    fn delays_drain(&self, io: &Io) -> bool;

    /// Adds its jobs to a response to `NApp.jobs`, oldest first.
    fn list(&self, io: &Io, app: &AppId, jobs: &mut Vec<JobInfo>);

    fn queues(&self, now: Instant) -> Vec<QueueInfo>;

    fn set_wall_clock(&mut self, now: Instant, unix: Duration);

    /// Replaces the options, or changes nothing (specification, 16.7.11). The workers must then be looked at again.
    fn reconfigure(&mut self, io: &mut Io, config: HubConfig) -> Result<(), HubConfigError>;

    fn set_schedules(&mut self, io: &Io, schedules: Vec<HubSchedule>) -> Result<(), ScheduleError>;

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
    fn intercept(&mut self, io: &mut Io, event: &Event) -> bool;

    fn handle_settled(
        &mut self,
        io: &mut Io,
        purpose: HubPurpose,
        settlement: Settlement,
        was_sent: bool,
    );

    fn handle_room(&mut self, io: &mut Io, app: &AppId);

    fn fire(&mut self, io: &mut Io, directory: &Directory, timer: HubTimer);

    fn handle_checked(&mut self, result: Result<(), &str>);

    fn handle_written(&mut self, io: &mut Io, result: Result<(), &str>);

    fn handle_read(&mut self, io: &mut Io, result: Result<Vec<Option<Vec<u8>>>, String>);

    /// Does the work that the inputs since the last call have made possible.
    fn advance(&mut self, io: &mut Io, directory: &Directory, members: Option<&BTreeSet<AppId>>);
}

#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod attempt;
mod backoff;
mod budget;
mod clock;
mod compat;
mod connect_error;
mod driver;
mod events;
mod executor;
mod inbox;
mod lingering;
mod links;
mod notices;
mod peer;
mod per_caller;
mod policy;
mod queue;
mod reconnect;
mod refusals;
mod remotes;
mod report;
mod run;
mod wait_queue;
mod waiters;
mod watched;

pub use attempt::Dial;
#[doc(hidden)]
pub use budget::{cooperate, cooperate_on_error};
pub use clock::{now, wall_clock};
#[doc(hidden)]
#[expect(deprecated, reason = "the API of 0.1")]
pub use compat::Jitter;
pub use connect_error::ConnectError;
pub use driver::{
    Arrivals, Call, Driver, EventStream, Fabric, Handler, Hub, Invocation, Options, QueuedRequest,
    Registration,
};
pub use events::{Events, NodeEvent, Value};
pub use inbox::{CallStatus, Item};
pub use links::LinkWatch;
pub use policy::{Applicant, RegisterPolicy};
pub use reconnect::Reconnect;

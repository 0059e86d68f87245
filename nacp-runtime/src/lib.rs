#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod accepting;
mod calling;
mod client;
mod clock;
mod connections;
mod dialler;
mod dialling;
mod driver;
mod encodings;
mod error;
mod events;
mod executor;
mod handler;
#[cfg(feature = "http")]
mod http;
#[cfg(feature = "hub")]
mod hub;
mod machine;
mod monitor;
mod name;
mod pending;
mod policy;
mod serving;
mod start;
mod stream;
mod sync;
#[cfg(feature = "http")]
mod visitors;

pub use calling::job_handle::Call;
pub use calling::subscribe::EventStream;
pub use client::address::IntoAppId;
pub use client::{DetachedCall, Download, MethodCall, Resume, Source, Upload, Watch, resume};
#[doc(hidden)]
pub use client::{Outgoing, OutgoingCall, OutgoingJob, Route};
pub use clock::{now, wall_clock};
pub use dialler::attempt::Dial;
pub use dialler::reconnect::Reconnect;
#[doc(hidden)]
pub use dialler::supplier::Supplier;
pub use driver::Driver;
pub use driver::fabric::{Arrivals, Fabric};
#[doc(hidden)]
pub use driver::options::Middleware;
pub use driver::options::Options;
#[doc(hidden)]
pub use driver::waits::Waits;
pub use error::checkpoint::CheckpointError;
pub use error::connect::{ConnectError, CredentialError};
pub use error::event::{EmitError, ListenError, NotifyError, SubscribeError};
pub use error::handler::HandlerError;
pub use error::method::MethodError;
pub use error::request::{Rejection, RequestError};
#[doc(hidden)]
pub use error::request::{response_result, settled_result};
pub use error::send::SendError;
pub use error::stream::StreamError;
pub use error::typed::{CallError, ServiceError, Untyped};
pub use events::observers::links::LinkWatch;
pub use events::{Events, NodeEvent, Value};
#[doc(hidden)]
pub use executor::budget::{cooperate, cooperate_on_error};
pub use handler::Handler;
pub use handler::invocation::Invocation;
pub use handler::middleware::{HandlerKind, Incoming};
pub use handler::registration::Registration;
#[cfg(feature = "http")]
#[doc(hidden)]
pub use http::Visit;
#[cfg(feature = "hub")]
pub use hub::Hub;
#[doc(hidden)]
pub use machine::system_memory;
#[doc(hidden)]
pub use name::ReservedId;
pub use pending::inbox::{CallStatus, Item};
pub use policy::admission::Admission;
pub use policy::builtin::{Allowlist, Certificates, Users};
#[doc(hidden)]
pub use policy::exposure::Exposure;
#[doc(hidden)]
pub use policy::rights::deny_on_panic;
pub use policy::{Applicant, RegisterPolicy};
pub use stream::byte_writer::ByteWriter;
pub use stream::receiver::Receiver;
pub use stream::sender::Sender;
#[doc(hidden)]
pub use stream::{StreamReader, StreamWriter};

//! RPC, events and long-running jobs that survive reconnects and, with a job store, restarts.
//!
//! An [`NApp`] is a named endpoint that can both listen and dial; its page has a complete example.
//! It keeps a *link* to each peer, which outlives any one connection: while the peer is offline,
//! messages wait in a bounded queue, and they are replayed in order after the reconnect.
//!
//! | Task | Serving side | Calling side |
//! | --- | --- | --- |
//! | Call a function (an *ability*) | [`Builder::ability`] | [`NApp::request`] |
//! | Run a job with progress and signals | [`Builder::job`] | [`NApp::run`] |
//! | [Stream](stream) items to or from a job | [`Builder::job`] | [`JobRequest::open`] |
//! | Have the compiler check names and types | [`Builder::serve`], [`Builder::serve_job`] | [`Ability`], [`JobType`], [`EventType`] |
//! | Make a job durable | [`Builder::jobs`], [`JobContext::checkpoint`] | [`JobRequest::key`] |
//! | Queue jobs for stateless workers | [`Builder::hub`] | [`NApp::run`], [`NApp::enqueue`] |
//! | Schedule jobs, and run batches | [`HubJob`], [`HubSchedule`] | [`JobOptions`], [`NApp::submitter`] |
//! | Balance load across workers | [`Builder::at_most`] | [`NApp::run_any`] |
//! | Publish events | [`NApp::emit`] | [`NApp::subscribe`] |
//! | Relay between apps | [`Builder::gateway`] | [`NApp::connect`] |
//! | Authenticate and authorize | [`Builder::policy`], [`Builder::rights`] | [`Builder::auth`] |
//!
//! A *native* peer supports this implementation's protocol extensions, such as idempotency keys and
//! headers. A *foreign* peer, such as the TypeScript NASDK, speaks only the base protocol.
//!
//! The crate runs on tokio; [`Builder`] lists its Cargo features. The repository has the guide
//! (`docs/guide`) and the specification (`docs/protocol*.md`).

#![warn(missing_docs)]
// Lets docs.rs show which feature an item needs.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod address;
mod batch;
mod builder;
mod call;
mod closures;
mod compat;
mod connect;
mod context;
mod contract;
mod emit;
mod group;
mod handler;
mod handlers;
mod hub;
mod job;
mod members;
#[cfg(feature = "metrics")]
mod metrics;
mod napp;
mod operator;
mod policy;
#[cfg(feature = "schema")]
mod schema;
mod send;
mod store;
pub mod stream;
mod subscription;
mod typed;

pub use nacp_bus as bus;
pub use nacp_link as link;
pub use nacp_net as net;
pub use nacp_proto as proto;
pub use nacp_transport_tcp as transport;
#[cfg(feature = "ws")]
pub use nacp_transport_ws as websocket;

pub use nacp_bus::ListenerId;
pub use nacp_jobs::{
    AttemptEnd, AttemptInfo, BatchInfo, BulkAction, Health, HubConfig, HubConfigError, HubJob,
    HubSchedule, Interrupted, JobInfo, JobLog, JobOptions, JobPage, JobQuery, JobRecord, JobResult,
    JobSelection, JobStage, JobState, Member, MemberChange, QueueInfo, Rate, RateError, Recurrence,
    ResultPage, ScheduleError, ScheduleInfo, SubmitReport, WorkerInfo,
};
pub use nacp_link::{
    Allowed, Cause, Config, ConfigError, DialError, Grants, JobAccess, JobAction, LinkChange,
    LinkInfo, LinkState, NodeInfo, OverflowPolicy, Report, Rights, StreamEnd, Totals, Undelivered,
    Verdict as Decision, Wish,
};
pub use nacp_net::{
    Channel, ConnectStage, Listener, MemoryTransport, OnRefused, Proof, Sockets, Stages, Target,
    TargetError, Transport, TransportError,
};
#[cfg(feature = "ws")]
pub use nacp_net::{HeaderError, Proxy, ProxyError, RequestHeaders};
#[cfg(feature = "tls")]
pub use nacp_net::{Tls, TlsError};
pub use nacp_proto::{
    AppId, AppIdError, Decl, Entry, Form, Headers, MessageId, Payload, PeerInfo, RequestKind,
    Signal,
};
pub use nacp_runtime::{
    Applicant, Arrivals, ConnectError, Events, Fabric, LinkWatch, NodeEvent, Reconnect,
    RegisterPolicy, Value,
};
pub use nacp_store::{Change, Entries, HubStorage, JobStorage, StorageError, WriteError};
#[cfg(feature = "postgres")]
pub use nacp_store::{ConnectStoreError, ConnectStoreErrorKind, PostgresStore};
#[cfg(feature = "store")]
pub use nacp_store::{JobStore, OpenError, OpenErrorKind};

pub use address::IntoAppId;
pub use batch::Submitter;
pub use builder::{Builder, StartError};
pub use call::{RawRequest, Rejection, Request, RequestError};
pub use closures::{IntoAbility, IntoJob, IntoTypedJob, With};
#[doc(hidden)]
#[expect(deprecated, reason = "the API of 0.1")]
pub use compat::{
    EventContext, EventHandler, IntoEvent, Jitter, NodeSnapshot, Sending, SharedSecret,
    TcpTransport,
};
pub use connect::Connect;
pub use context::{AbilityContext, JobContext};
pub use contract::{Ability, EventType, JobType};
pub use emit::{EmitError, ListenError, NotifyError};
pub use group::AnyRequest;
pub use handler::{AbilityHandler, HandlerError, JobHandler};
pub use handlers::{DuplicateHandler, Handlers};
pub use job::{Job, JobItem, JobItems, JobRequest, JobResponse, JobWatch};
pub use members::MemberWatch;
pub use napp::NApp;
pub use policy::{Allowlist, Certificates, Secrets, Users};
#[cfg(feature = "schema")]
pub use schema::{WithSchema, with_schema};
#[cfg(feature = "schema")]
pub use schemars;
pub use send::SendError;
pub use store::CheckpointError;
pub use subscription::{Notification, SubscribeError, Subscription};
pub use typed::{TypedContext, TypedItem, TypedJob, TypedNotification, TypedSubscription};

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/assistants.md")]
struct Guide;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/handlers.md")]
struct HandlerGuide;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../tests/contracts/misuse.md")]
struct BrokenContracts;

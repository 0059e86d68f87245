//! RPC, events and long-running jobs that survive reconnects and, with a job store, restarts.
//!
//! An [`NApp`] is a named endpoint that can both listen and dial.
//! It keeps a *link* to each peer, which outlives any one connection: while the peer is offline,
//! messages wait in a bounded queue, and they are replayed in order after the reconnect.
//!
//! ```
//! # #[cfg(not(feature = "macros"))] fn main() {}
//! # #[cfg(feature = "macros")] #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use nacp::{HandlerError, NApp};
//!
//! #[nacp::service(cancel)] // needs the feature `macros`
//! trait Greeter {
//!     async fn greet(&self, name: String) -> Result<String, HandlerError>;
//! }
//!
//! struct English;
//!
//! impl Greeter for English {
//!     async fn greet(&self, name: String) -> Result<String, HandlerError> {
//!         Ok(format!("Hello, {name}"))
//!     }
//! }
//!
//! let server = NApp::builder("server").handlers(English.into_handlers());
//! let server = server.listen("127.0.0.1:0").start().await?;
//!
//! let app = NApp::builder("client").start().await?;
//! app.connect(server.listen_addrs()[0]).await?;
//! let greeter = GreeterClient::new(&app, "server");
//! assert_eq!(greeter.greet("Ada".into()).await?, "Hello, Ada");
//! # Ok(())
//! # }
//! ```
//!
//! | Task | Serving side | Calling side |
//! | --- | --- | --- |
//! | Call a function (an *ability*) | a method of a [service](mod@service) | [`service::MethodCall`] |
//! | Run a [job](jobs) with progress and signals | a method with a [`jobs::TypedContext`] | [`service::JobCall`] |
//! | Upload a stream | a method with a [`stream::Receiver`] | [`service::Upload`] |
//! | Download a stream | a method with a [`stream::Sender`] | [`service::Download`] |
//! | Check or log every request | [`Builder::wrap`] | [`service::Client::with_header`] |
//! | Make a job durable | [`Builder::jobs`], [`JobContext::checkpoint`] | [`service::JobCall::key`] |
//! | Queue jobs for stateless workers | `Builder::hub` (feature `hub`) | [`NApp::enqueue`] |
//! | Schedule jobs, and run batches | `hub::HubSchedule` | [`NApp::submitter`] |
//! | Balance load across workers | [`Builder::at_most`] | [`service::Client::any`] |
//! | Publish events | [`NApp::emit`] | [`NApp::subscribe`] |
//! | Relay between apps | [`Builder::gateway`] | [`NApp::connect`] |
//! | Authenticate and authorize | [`Builder::policy`], [`Builder::rights`] | [`Builder::auth`] |
//!
//! Where a handler has no trait, address it by name with [`NApp::request`] or [`NApp::run`], which have the same options.
//!
//! A *native* peer supports this implementation's protocol extensions, such as idempotency keys and
//! headers. A *foreign* peer, such as the TypeScript NASDK, speaks only the base protocol.
//!
//! The crate runs on tokio; [`Builder`] lists its Cargo features. The repository has the guide
//! (`docs/guide`) and the specification (`docs/protocol*.md`).

#![warn(missing_docs)]
// Lets docs.rs show which feature an item needs.
#![cfg_attr(docsrs, feature(doc_cfg))]

// The API reference lists the methods of `NApp` in the order of these modules.
mod builder;
mod napp;

mod call;
mod closures;
mod connect;
mod context;
mod event_type;
mod group;
mod handler;
mod handlers;
mod job;
mod members;
#[cfg(feature = "metrics")]
mod metrics;
mod operator;
mod policy;
#[cfg(feature = "schema")]
mod schema;
mod subscription;
mod typed;

pub mod auth;
#[cfg(feature = "axum")]
pub mod axum;
pub mod connection;
pub mod events;
pub mod hub;
#[doc(hidden)]
pub mod internal;
pub mod jobs;
pub mod middleware;
pub mod monitor;
pub mod service;
pub mod serving;
pub mod store;
pub mod stream;
#[cfg(feature = "typescript")]
pub mod typescript;

pub use nacp_bus as bus;
pub use nacp_link as link;
pub use nacp_net as net;
pub use nacp_proto as proto;
pub use nacp_transport_tcp as transport;
#[cfg(feature = "ws")]
pub use nacp_transport_ws as websocket;

pub use nacp_link::Undelivered;
#[cfg(feature = "macros")]
pub use nacp_macros::{HttpStatus, service};
pub use nacp_proto::{AppId, AppIdError, Headers, MessageId, Payload};
pub use nacp_runtime::{
    CallError, ConnectError, HandlerError, IntoAppId, MethodError, Rejection, RequestError,
    SendError,
};
#[cfg(feature = "schema")]
pub use schemars;

pub use builder::{Builder, StartError};
pub use call::{RawRequest, Request};
pub use connect::Connect;
pub use context::{AbilityContext, JobContext};
pub use group::AnyRequest;
pub use handlers::Handlers;
pub use job::{Job, JobRequest};
pub use napp::NApp;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/answers.md")]
struct AnswersGuide;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/changing.md")]
struct ChangingGuide;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/handlers.md")]
struct HandlerGuide;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../tests/compile_errors/misuse.md")]
struct BrokenContracts;

#[cfg(doctest)]
#[doc = include_str!("../tests/compile_errors/handlers.md")]
struct BrokenContractsOfHandlers;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/middleware.md")]
struct MiddlewareGuide;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/configuration.md")]
struct ConfigurationGuide;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/poor-links.md")]
struct PoorLinksGuide;

#[cfg(doctest)]
#[doc = include_str!("../docs/guide/http-proxy.md")]
struct ProxyGuide;

#[cfg(all(doctest, feature = "axum", feature = "typescript"))]
#[doc = include_str!("../docs/guide/web.md")]
struct WebGuide;

#[cfg(all(doctest, feature = "http", feature = "typescript"))]
#[doc = include_str!("../docs/guide/http.md")]
struct HttpGuide;

#[cfg(all(doctest, feature = "macros", feature = "tls"))]
#[doc = include_str!("../docs/guide/replicas.md")]
struct ReplicasGuide;

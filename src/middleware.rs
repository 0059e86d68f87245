//! Code that runs around handlers, for authorization, logging and limits.
//!
//! Pass an async function to [`Handlers::wrap`](crate::Handlers::wrap) or [`Builder::wrap`](crate::Builder::wrap). With the feature
//! `tower`, `from_call_layer` and `from_layer` make such a function of a `Layer`.
//!
//! ```
//! use nacp::middleware::Incoming;
//! use nacp::{HandlerError, NApp, Payload};
//!
//! #[derive(Clone)]
//! struct Tenant(String);
//!
//! async fn require_tenant(request: Incoming) -> Result<Payload, HandlerError> {
//!     let Some(tenant) = request.headers().get("tenant") else {
//!         return Err(HandlerError::rejected("set the header `tenant`"));
//!     };
//!     // The handler reads it with `ctx.extension::<Tenant>()`.
//!     request.insert(Tenant(tenant.clone()));
//!     request.proceed().await
//! }
//!
//! let builder = NApp::builder("shop").wrap(require_tenant);
//! ```
//!
//! Middleware is part of the handler. Requests enter it in [start order](crate::serving#start-order), after
//! `sequential` and `at_most`, and metrics record its outcome. An app's middleware runs before a set's, each in the order of the `wrap` calls.
//!
//! It does not see a request that starts no handler: one that joins a keyed job or gets its retained result, one that this app queues
//! as a hub, or one for a built-in ability. Guard those with [permissions](crate::Builder::rights). A job that is restored from a store
//! passes through middleware again.

#[cfg(feature = "tower")]
mod tower;
mod trace;

pub use nacp_runtime::{HandlerKind, Incoming};

#[cfg(feature = "tower")]
pub use self::tower::{Proceed, from_call_layer, from_layer};
pub use self::trace::trace;

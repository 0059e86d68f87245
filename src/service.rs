//! Services: one trait for the handlers and the client.
//!
//! Put `#[nacp::service]` (feature `macros`) on a trait whenever Rust code serves or calls a group of methods. This module has what
//! the generated client returns, and the [`Client`] that it wraps.
//!
//! | The method takes | The client's method returns |
//! | --- | --- |
//! | only values, or also an [`AbilityContext`](crate::AbilityContext) | [`MethodCall`], a future |
//! | a [`Receiver`](crate::stream::Receiver) | [`Upload`], a future |
//! | a [`Sender`](crate::stream::Sender), or both | [`Download`], a stream |
//! | a [`JobContext`](crate::JobContext) or a [`TypedContext`](crate::jobs::TypedContext), and no stream | [`JobCall`] |
//!
//! For a method that returns a `watch::Receiver` of tokio, the client's method returns a [`Watch`]. To read a download
//! through outages and deploys, wrap it in [`resume`].
//!
//! Each has the options of a [request by name](crate::NApp::request), such as `timeout`, `header` and `within`,
//! and fails with a [`CallError`](crate::CallError).

mod client;
mod features;
mod job;
#[doc(hidden)]
pub mod source_error;
mod status;

#[doc(hidden)]
pub use features::{if_tower, if_typescript};
pub use nacp_runtime::{
    DetachedCall, Download, MethodCall, Resume, ServiceError, Source, Untyped, Upload, Watch,
    resume,
};
// Generated code uses these, so that its crate need not depend on them.
#[doc(hidden)]
pub use serde;
#[cfg(feature = "tower")]
#[doc(hidden)]
pub use tower_service;

pub use client::{Client, HeaderFuture};
pub use job::{JobCall, StartedJob};
#[doc(hidden)]
pub use status::WithoutStatus;

/// Names the parts of a `Result`, so that a method may return an alias of it.
#[diagnostic::on_unimplemented(
    message = "a service's method must return a `Result`, not `{Self}`",
    note = "if it cannot fail, return `Result<{Self}, HandlerError>`"
)]
pub trait MethodResult {
    /// The type of a success.
    type Ok;
    /// The type of a failure.
    type Err;
}

impl<R, E> MethodResult for Result<R, E> {
    type Ok = R;
    type Err = E;
}

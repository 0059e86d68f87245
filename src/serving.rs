//! Handlers that are registered one at a time.
//!
//! Prefer a [service](mod@crate::service), except for a single function, or for names that are known only at run time.
//! [`IntoAbility`] and [`IntoJob`] list the signatures that a closure may have.
//!
//! What follows holds for a service's methods too. Requests run concurrently, and a panic fails only its own request, with
//! `processor-failed`.
//!
//! # Start order
//!
//! One caller's handlers, abilities and jobs alike, start in the order in which the requests arrive, which is send order
//! unless a gateway dropped a request and it was retransmitted. A short handler runs until it first yields before the next
//! one starts. There are four exceptions:
//!
//! - A handler that has repeatedly been slow does not delay the next start: in 4 of its last 32 requests,
//!   it ran for over 200 µs before it first yielded. Its requests run in parallel, so their first statements can race.
//! - Any other handler that blocks its thread delays the next start by about 50 ms at most, if a worker thread is free.
//! - A job that takes more than 50 ms to store is overtaken by requests that are not stored.
//! - A job that is paused, or queued by [`at_most`](crate::Builder::at_most), does not delay later requests.
//!
//! Use [`sequential`](crate::Builder::sequential) where one request must end before the next begins.
//!
//! # Computing and blocking
//!
//! A handler may compute or block. While the runtime has a free worker thread, that thread takes over the app's I/O and timers
//! within about 10 ms. Otherwise they wait until a handler yields, so call [`pause_point`](crate::JobContext::pause_point)
//! regularly in a job, and move a step that can take seconds to [`spawn_blocking`](tokio::task::spawn_blocking) or
//! `block_in_place`. Peers disconnect an app that is silent for their ACK timeout.
//!
//! Short ability calls that arrive together share a task for about 10 ms at most, even if one of them blocks. Tokio cannot
//! move one of your own tasks that a handler has just woken off its thread, unless the handler uses `block_in_place`.

pub use crate::closures::{IntoAbility, IntoJob, With};
#[doc(hidden)]
pub use crate::handler::{AbilityHandler, JobHandler};
pub use crate::handlers::{DuplicateHandler, InvalidHandlers, MisplacedOption};
#[cfg(feature = "schema")]
pub use crate::schema::{WithSchema, with_schema};

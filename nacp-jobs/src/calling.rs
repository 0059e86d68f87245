//! The jobs and the held requests that this app sends (specification, 15.3, 15.5, 17.9 and section 18).
//!
//! The [`caller`] follows each job, the [`dispatcher`] chooses a worker for those that name none, the [`holder`] keeps what waits for an
//! app, and a [`watcher`] reopens a stream. When a request ends, each of them carries out the same [`decision`](crate::decision).

pub(crate) mod caller;
pub(crate) mod dispatcher;
pub(crate) mod holder;
pub(crate) mod refusal;
pub(crate) mod submission;
pub(crate) mod watcher;

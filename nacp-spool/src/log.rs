//! The stored format (specification, 19.5): for each destination, two queues of segment files.

mod frame;
mod marks;
mod names;
mod queue;
mod scanner;
mod segment;
mod slots;
mod store;
mod volume;

pub(crate) use frame::{MAX_RECORD_BYTES, stored_len};
pub(crate) use names::{check_format, has_marker};
pub(crate) use queue::{Entry, Load, Place, Queue, Span};
pub(crate) use store::{Contents, Store};
pub(crate) use volume::{Losses, Volume};

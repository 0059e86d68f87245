//! The stored format (specification, 19.5): for each destination, two queues of segment files.

mod batch;
mod frame;
mod load;
mod marks;
mod names;
mod place;
mod queue;
mod scanner;
mod sectors;
mod segment;
mod slots;
mod store;
mod volume;

pub(crate) use batch::Entry;
pub(crate) use frame::{MAX_RECORD_BYTES, stored_len};
pub(crate) use load::Load;
pub(crate) use names::{check_format, has_marker};
pub(crate) use place::{Place, Span};
pub(crate) use queue::Queue;
pub(crate) use store::{Contents, Store};
pub(crate) use volume::{Losses, Volume};

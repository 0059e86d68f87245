//! The tasks that wait to write or read a stream.

use std::task::Waker;

use hashbrown::HashMap;
use nacp_jobs::StreamOwner;

pub(crate) type StreamWakers = HashMap<(StreamOwner, Half), Waker>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Half {
    Writer,
    Reader,
    /// The task of a handler that has returned, while another task sends its output.
    Delivery,
}

//! The requests of a service's client: defaults, inherited deadlines, and streams that drive themselves.

mod download;
mod method_call;
mod outgoing;
mod transfer;
mod upload;

pub use download::Download;
pub use method_call::MethodCall;
pub use outgoing::{Outgoing, Route};
pub use transfer::Source;
pub use upload::Upload;

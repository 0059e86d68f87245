//! Requests before they are sent: their destinations and options, and the futures that send them.

pub(crate) mod address;
mod detached;
mod download;
mod header_function;
mod method_call;
mod options;
mod outgoing;
mod outgoing_call;
mod outgoing_job;
mod reopener;
mod resume;
mod route;
mod transfer;
mod upload;
mod watch;

pub use detached::DetachedCall;
pub use download::Download;
pub use method_call::MethodCall;
pub use outgoing::Outgoing;
pub use outgoing_call::OutgoingCall;
pub use outgoing_job::OutgoingJob;
pub use resume::{Resume, resume};
pub use route::Route;
pub use transfer::Source;
pub use upload::Upload;
pub use watch::Watch;

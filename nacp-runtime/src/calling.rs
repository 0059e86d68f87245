//! What this app sends, as encoded payloads, and the futures that wait for the outcomes. [`client`](crate::client) adds the types.

pub(crate) mod job_handle;
mod notify;
pub(crate) mod request;
mod send;
pub(crate) mod subscribe;

//! The web console. The page is itself an app, whose WebSocket is proxied to the target unchanged.

mod bridge;
pub(crate) mod browser;
mod files;
mod page;

pub(crate) use page::Page;

//! The state of an app, its links and its peers.
//!
//! Use these for health checks, dashboards and discovery. Start from [`NApp::health`](crate::NApp::health),
//! [`links`](crate::NApp::links), [`members`](crate::NApp::members) or [`events`](crate::NApp::events).

pub use nacp_jobs::{Health, Member, MemberChange};
pub use nacp_link::{Cause, Leftovers, LinkChange, LinkInfo, LinkState, NodeInfo, Report, Totals};
pub use nacp_proto::{Decl, Entry, PeerInfo, RequestKind};
pub use nacp_runtime::{Events, LinkWatch, NodeEvent};

pub use crate::members::MemberWatch;

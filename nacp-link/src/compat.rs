//! The deprecated API of 0.1, implemented on the current node.
#![expect(deprecated, reason = "deprecated items refer to each other")]

use std::time::Duration;

use nacp_proto::{MessageType, Payload};
use nacp_queue::Load;

use crate::{Answer, Cause, Config, LinkInfo, Node, Report, Verdict};

// Re-exports cannot be deprecated, but aliases would make glob imports of both crates ambiguous.
pub use nacp_proto::{Accepted, Close, Inbound, Lane, Trust};

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `Load`")]
pub type Table = Load;

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `LinkInfo`")]
pub type LinkSnapshot<'a> = LinkInfo;

/// The fields of `NodeInfo` under their 0.1 names.
#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `NodeInfo`")]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeSnapshot {
    pub peers: usize,
    pub unregistered_peers: usize,
    pub links: usize,
    pub backlog: Load,
    pub submitted: Load,
    pub ack_pending: Load,
    /// Sends that wait for capacity. They wait in the driver, which fills this in; the node reports zero.
    pub blocked: usize,
    pub calls: usize,
    pub running: usize,
    pub subscriptions: usize,
    pub streams: usize,
    /// Armed timers: at most one per link, connection and connection attempt.
    pub timers: usize,
}

impl Node {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `info`")]
    pub fn snapshot(&self) -> NodeSnapshot {
        let info = self.info();
        NodeSnapshot {
            peers: info.peers,
            unregistered_peers: info.unregistered_peers,
            links: info.links,
            backlog: info.backlog,
            submitted: info.in_flight,
            ack_pending: info.ack_pending,
            blocked: 0,
            calls: info.calls,
            running: info.running,
            subscriptions: info.subscriptions,
            streams: info.streams,
            timers: self.armed_timers(),
        }
    }
}

impl Config {
    /// Limits the total time of a graceful shutdown.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `response_timeout`")]
    #[must_use]
    pub fn terminate_timeout(mut self, value: Duration) -> Self {
        self.legacy.terminate_timeout = Some(value);
        self
    }

    /// Caps each link's queues; the smaller of this and `queue_max_count` applies.
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "use `queue_max_count`, which applies per link"
    )]
    #[must_use]
    pub fn link_queue_max_count(mut self, value: usize) -> Self {
        self.legacy.link_queue_max_count = Some(value);
        self
    }

    /// Caps each link's queues; the smaller of this and `queue_max_bytes` applies.
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "use `queue_max_bytes`, which applies per link"
    )]
    #[must_use]
    pub fn link_queue_max_bytes(mut self, value: u64) -> Self {
        self.legacy.link_queue_max_bytes = Some(value);
        self
    }

    /// Limits the messages that a transport holds and has not accepted.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "the default window needs no tuning")]
    #[must_use]
    pub fn submit_max_count(mut self, value: usize) -> Self {
        self.legacy.submit_max_count = Some(value);
        self
    }

    /// Limits the bytes that a transport holds and has not accepted. One larger message goes alone.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "the default window needs no tuning")]
    #[must_use]
    pub fn submit_max_bytes(mut self, value: u64) -> Self {
        self.legacy.submit_max_bytes = Some(value);
        self
    }

    /// Sets how many message ids are remembered per app. It must cover every peer's `queue_max_count`.
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "the default covers everything that a peer replays"
    )]
    #[must_use]
    pub fn dedup_window(mut self, value: usize) -> Self {
        self.legacy.dedup_window = Some(value);
        self
    }

    /// Fails a message as `poisoned` after this many disconnects with it alone in flight; zero never does.
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "the default distinguishes crashes from disconnects"
    )]
    #[must_use]
    pub fn poison_limit(mut self, value: u32) -> Self {
        self.legacy.poison_limit = Some(value);
        self
    }

    /// Chooses between `OverflowPolicy::Evict` and `EvictOffline`. Other policies take precedence.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `overflow`")]
    #[must_use]
    pub fn evict_online(mut self, value: bool) -> Self {
        self.legacy.evict_online = Some(value);
        self
    }

    /// Limits the concurrent requests of one link.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `max_requests`")]
    #[must_use]
    pub fn max_running(mut self, value: usize) -> Self {
        self.max_requests = value;
        self
    }

    /// Sets whether ACK and heartbeat timeouts wait while a large message is arriving.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "the default keeps slow transfers alive")]
    #[must_use]
    pub fn defer_limits(mut self, value: bool) -> Self {
        self.legacy.ignores_progress = !value;
        self
    }

    /// Lets remote apps subscribe to reports about this node's traffic, except those about notifies.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "listen locally and emit an event of your own")]
    #[must_use]
    pub fn expose_internal_events(mut self, value: bool) -> Self {
        self.legacy.exposes_internal_events = value;
        self
    }
}

#[expect(non_upper_case_globals, reason = "stands in for a variant")]
impl Verdict {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `Admit`")]
    pub const AdmitProven: Self = Self::Admit;
}

#[expect(non_upper_case_globals, reason = "stands in for a variant")]
impl Cause {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `HeartbeatTimeout`")]
    pub const BeatTimeout: Self = Self::HeartbeatTimeout;
}

impl Answer {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `not_ok` with the reason `no-processor`")]
    pub fn no_processor() -> Self {
        Self::not_ok("no-processor", Payload::empty())
    }
}

impl Report {
    /// Returns whether the report is about a notify.
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "check the `type_name` of the report's subject"
    )]
    pub fn is_of_notify(&self) -> bool {
        matches!(
            self,
            Self::Inbound { subject, .. } | Self::Outbound { subject, .. } | Self::Message { subject, .. }
                if subject.type_name == MessageType::Notify.as_str()
        )
    }
}

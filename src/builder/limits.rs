//! The builder's timeouts and limits.

use std::path::PathBuf;
use std::time::Duration;

use nacp_link::{Config, OverflowPolicy};

use super::Builder;

macro_rules! forwarded {
    ($($(#[doc = $doc:literal])+ $name:ident: $type:ty;)+) => {
        /// # Timeouts and overflow
        impl Builder {
            $(
                $(#[doc = $doc])+
                pub fn $name(self, $name: $type) -> Self {
                    self.config(|config| config.$name($name))
                }
            )+
        }
    };
}

forwarded! {
    /// Sets how long a transmitted message may remain unacknowledged before its connection is
    /// considered lost. While the peer's messages arrive, that can take twelve times as long.
    /// Default 10 s; must not be zero.
    ack_timeout: Duration;
    /// Sets how long a disconnected app's link and queued messages are retained. Pending operations
    /// fail when this period expires. Default 120 s; must not be zero.
    reconnect_grace: Duration;
    /// Sets how long a link may go without a proven round trip before a heartbeat checks it. With `None`, the app
    /// sends no heartbeats but still responds to them. Default 60 s; must not be zero. TCP keepalive
    /// follows the interval, unless [`tcp`](Self::tcp) sets it.
    ///
    /// Above 60 s, it must not exceed the [grace period](Self::reconnect_grace). See [`metered`](Self::metered).
    heartbeat_interval: Option<Duration>;
    /// Sets how long subscribing, unsubscribing and [`disconnect`](crate::NApp::disconnect) wait for a
    /// response, and how long [`terminate`](crate::NApp::terminate) waits for a link that does not move. Default 10 s; must not
    /// be zero.
    response_timeout: Duration;
    /// Sets how long an inbound connection has to register before it is closed. Default 5 s. Before that, TLS and the
    /// WebSocket upgrade together have as long, but at least 5 s.
    handshake_timeout: Duration;
    /// Sets how long to probe an existing connection when its app id registers again. The new
    /// connection is refused if the old one responds, and replaces it otherwise. Zero refuses the
    /// new connection immediately. Default 2 s. A slow route gets three round trips, up to the ACK timeout.
    takeover_probe: Duration;
    /// Sets what happens when a link's backlog is [full](Self::queue_max_count). Default
    /// [`OverflowPolicy::EvictOffline`].
    overflow: OverflowPolicy;
}

/// # Limits and other settings
impl Builder {
    /// Modifies the link layer's [`Config`]. The builder derives the declarations from the handlers
    /// and the admittance from the policy. Prefer a builder method where one exists.
    pub fn config(mut self, set: impl FnOnce(Config) -> Config) -> Self {
        self.config = self.config.map(set);
        self
    }

    /// Limits each link's backlog, its unacknowledged messages, and a reader's unread events or progress to
    /// `count` each. Default 1024; must not be zero.
    ///
    /// So that the peer recognizes every duplicate, sending pauses at 3072 unacknowledged messages whatever the cap, at 1024 behind a
    /// gateway, and at 32 towards another implementation. `Evict` allows 3072 behind a gateway too, and `Strict` never pauses.
    pub fn queue_max_count(mut self, count: usize) -> Self {
        self.options.stream_capacity = count;
        self.config(|config| config.queue_max_count(count))
    }

    /// Sets the directory that records the ids generated from a name prefix. Defaults to `nacp` in
    /// the service's `STATE_DIRECTORY` or the user's state directory.
    ///
    /// An app takes any unused id from the directory. An app with a job store needs the same id
    /// after a restart, so give it its own directory.
    pub fn names_in(mut self, folder: impl Into<PathBuf>) -> Self {
        self.names = Some(folder.into());
        self
    }

    /// Limits the size of an inbound message, in bytes. Default 1 GiB;
    /// [`memory_max`](Self::memory_max) can lower the limit announced to peers.
    pub fn max_message_bytes(mut self, bytes: u64) -> Self {
        self.max_message_bytes = Some(bytes);
        self.config(|config| config.max_message_bytes(bytes))
    }

    /// Limits the bytes held for peers. The default leaves room for the queue caps if half of the machine's or container's
    /// memory allows it; outside Linux it is 4 GiB. See [`Config::memory_max`].
    ///
    /// The message size limit announced to native peers is at most an eighth of this value.
    pub fn memory_max(self, bytes: u64) -> Self {
        self.config(|config| config.memory_max(bytes))
    }
}

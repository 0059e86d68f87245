use std::sync::Arc;
use std::time::Duration;

use nacp_proto::{AppId, Decl};
use thiserror::Error;

use crate::alias::{self, Alias};
use crate::{Rights, User, Wish, rights};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);

/// The default of [`Config::max_decl_bytes`], which a peer must be assumed to have.
pub(crate) const MAX_DECL_BYTES: usize = 64 << 10;

/// An invalid configuration.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A limit of zero.
    #[error("{option} must not be zero")]
    Zero {
        /// The option's name.
        option: &'static str,
    },
    /// The node's own AppId is the wildcard.
    #[error("a node cannot be named `*`")]
    WildcardApp,
    /// The node's own declarations exceed [`Config::max_decl_bytes`] even without their descriptions, so peers would refuse it.
    #[error(
        "the declared handlers take {bytes} bytes, but max_decl_bytes is {limit}: raise it for this app, its peers and its gateways"
    )]
    LargeDeclarations {
        /// Their size in a register.
        bytes: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The heartbeat interval is above its default and above the grace period, so a short outage could lose messages.
    #[error(
        "the grace period of {reconnect_grace:?} would end before the next heartbeat in {heartbeat_interval:?}, \
         so a short outage could lose messages: raise the grace period on both sides"
    )]
    ShortGrace {
        /// The configured interval.
        heartbeat_interval: Duration,
        /// The configured period.
        reconnect_grace: Duration,
    },
}

/// What a send does when its link's backlog is full.
///
/// A notify never evicts another message. Responses are exempt from the caps, except under [`Strict`](Self::Strict).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum OverflowPolicy {
    /// Applies backpressure while the link is online or being established. While it is offline, evicts notifies first,
    /// then the oldest messages.
    #[default]
    EvictOffline,
    /// Applies backpressure even while the link is offline. The caps never evict a reliable message.
    Wait,
    /// Evicts older messages even while the link is online, including messages that await their ACK.
    Evict,
    /// Applies the queue rules of the NACP lifecycle literally, to each link.
    ///
    /// An online link submits every message at once, so the backlog normally fills only while it is offline. Responses count
    /// against the caps and can be evicted, which leaves their caller without a result. Messages that a disconnect returns to the
    /// backlog are capped too. Progress updates are plain notifies: the newest is not retained.
    ///
    /// It also replays every unacknowledged request to a restarted app, where it may run a second time.
    Strict,
}

/// The admission mode for registering apps (specification, section 10).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
#[doc(alias("admission"))]
pub enum Admittance {
    /// Admits every app. Those on this machine are one user, which may do everything. The others are strangers.
    #[default]
    All,
    /// Admits every app as a stranger, also one on this machine, which may be a proxy.
    Strangers,
    /// Asks the driver's policy: each register produces an [`Event::Authorize`](crate::Event::Authorize).
    Ask,
}

/// The options of the same names, or zero for one that is a day or longer.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Waits {
    pub ack_timeout: Duration,
    pub connect_timeout: Duration,
    pub handshake_timeout: Duration,
    pub response_timeout: Duration,
    pub reconnect_grace: Duration,
    pub longest_backoff: Duration,
}

/// An option that is meant never to expire says nothing of the network, so no other wait may follow it.
fn finite(option: Duration) -> Duration {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    if option < DAY { option } else { Duration::ZERO }
}

macro_rules! options {
    ($($(#[doc = $doc:literal])+ $name:ident: $type:ty = $default:expr;)+) => {
        /// The options of a [`Node`](crate::Node).
        ///
        /// `Duration::MAX` disables a timeout, and the maximum of a count or size disables that limit. Building the
        /// node fails with the option's name if a value must not be zero.
        #[derive(Debug, Clone)]
        pub struct Config {
            pub(crate) app_id: AppId,
            memory_max: Option<u64>,
            /// Zero unless retries may be further apart than by default.
            pub(crate) longest_backoff: Duration,
            pub(crate) compress: bool,
            pub(crate) is_id_generated: bool,
            pub(crate) alias: Option<Alias>,
            $(pub(crate) $name: $type,)+
        }

        impl Config {
            /// The defaults of the specification, for the node named `app_id`.
            pub fn new(app_id: AppId) -> Self {
                Self { app_id, memory_max: None, longest_backoff: Duration::ZERO, compress: false, is_id_generated: false, alias: None, $($name: $default,)+ }
            }

            /// Changes the node's name.
            #[must_use]
            pub fn rename(self, app_id: AppId) -> Self {
                Self { app_id, ..self }
            }

            /// Changes the node's name to one that was generated for this process, and tells its peers so.
            #[doc(hidden)]
            #[must_use]
            pub fn generated(self, app_id: AppId) -> Self {
                Self { app_id, is_id_generated: true, ..self }
            }

            $(
                $(#[doc = $doc])+
                #[must_use]
                pub fn $name(mut self, $name: $type) -> Self {
                    self.$name = $name;
                    self
                }
            )+
        }
    };
}

options! {
    /// Whether this node forwards messages between its links. Default `false`.
    is_gateway: bool = false;
    /// Whether this gateway belongs to a cluster, which it reaches through
    /// [`Transmit::Carry`](crate::Transmit::Carry). Default `false`.
    has_fabric: bool = false;
    /// The jobs and abilities declared to peers. Default none.
    decl: Decl = Decl::default();
    /// How long after its acceptance a reliable message may stay without an ACK before its link goes
    /// offline. While the app's messages arrive, that can take twelve times as long. Default 10 s.
    ack_timeout: Duration = Duration::from_secs(10);
    /// How long an offline link is kept. Default 120 s.
    reconnect_grace: Duration = Duration::from_secs(120);
    /// How long a link may go without a proven round trip before a heartbeat is sent. With `None`, the node sends none but still
    /// responds to them. Default 60 s.
    heartbeat_interval: Option<Duration> = Some(HEARTBEAT_INTERVAL);
    /// The timeout of a connection attempt, from the first dial to the register's response. Default 10 s.
    connect_timeout: Duration = Duration::from_secs(10);
    /// The timeout of unregister, subscribe and unsubscribe, measured from the call, and of
    /// [`Node::terminate`](crate::Node::terminate) as a whole. Default 10 s.
    response_timeout: Duration = Duration::from_secs(10);
    /// How long an inbound connection has to register before it is closed. Default 5 s.
    handshake_timeout: Duration = Duration::from_secs(5);
    /// How long an app's existing connection has to answer a probe when the app registers again. Zero refuses the new
    /// register at once. Default 2 s. A slow route gets three round trips, up to `ack_timeout`.
    takeover_probe: Duration = Duration::from_secs(2);
    /// The maximum number of messages in a link's backlog and, separately, in its ack-pending
    /// table. Default 1024.
    ///
    /// So that the peer recognizes every duplicate, sending pauses at 3072 unacknowledged messages whatever the cap, at 1024 behind a
    /// gateway, and at 32 towards another implementation. `Evict` allows 3072 behind a gateway too, and `Strict` never pauses.
    queue_max_count: usize = 1024;
    /// The maximum bytes in a link's backlog and, separately, in its ack-pending table. Default 4
    /// GiB.
    queue_max_bytes: u64 = 4 << 30;
    /// The largest message accepted, in bytes. Native peers are sent this limit, or an eighth of `memory_max` if that
    /// is less. Default 1 GiB.
    max_message_bytes: u64 = 1 << 30;
    /// The maximum bytes that a gateway buffers per sender and destination. Notifies may use half.
    /// The gateway announces the rest as the window for other messages. Default 64 MiB.
    relay_max_bytes: u64 = 64 << 20;
    /// Bytes of memory in the machine or container, which set the default of [`memory_max`](Self::memory_max). Default
    /// `None`: unknown.
    system_memory: Option<u64> = None;
    /// The maximum number of connections. Default 20 000.
    max_peers: usize = 20_000;
    /// Concurrent unregistered connections. As many refused connections may be closing in addition. Default 256.
    max_unregistered_peers: usize = 256;
    /// The maximum number of links, including offline ones. Default 20 000.
    max_links: usize = 20_000;
    /// The maximum number of inbound subscriptions per link. Default 4096.
    max_subscriptions: usize = 4096;
    /// The maximum length of a subscription pattern, in bytes. Default 1024.
    max_pattern_bytes: usize = 1024;
    /// The maximum size of a peer's declarations, in bytes. Default 64 KiB.
    ///
    /// If the node's own exceed the default, it registers without their descriptions. If they still exceed both the default and this
    /// option, it fails to start.
    max_decl_bytes: usize = MAX_DECL_BYTES;
    /// The maximum number of inbound requests per link without an acknowledged response. Further
    /// requests get `processor-rejected`. Default 16 384.
    max_requests: usize = 16_384;
    /// What a send does when the backlog is full. Default [`OverflowPolicy::EvictOffline`].
    overflow: OverflowPolicy = OverflowPolicy::EvictOffline;
    /// The permissions of registered apps. By default everything is allowed.
    rights: Option<Arc<dyn Rights>> = None;
    /// The admission mode. Default [`Admittance::All`].
    admittance: Admittance = Admittance::All;
}

impl Config {
    /// The node's own AppId.
    pub const fn app_id(&self) -> &AppId {
        &self.app_id
    }

    /// Has the node register with one app under another id. That app is then never reached through a gateway.
    #[doc(hidden)]
    #[must_use]
    pub fn alias(mut self, alias: Alias) -> Self {
        self.alias = Some(alias);
        self
    }

    /// Returns the id under which an app knows the node.
    #[inline]
    pub(crate) fn id_at(&self, app: &AppId) -> &AppId {
        alias::id_at(&self.app_id, self.alias.as_ref(), app)
    }

    pub(crate) fn has_alias_at(&self, app: &AppId) -> bool {
        self.alias.as_ref().is_some_and(|it| it.at == *app)
    }

    /// Returns the [`heartbeat_interval`](Self::heartbeat_interval).
    pub const fn get_heartbeat_interval(&self) -> Option<Duration> {
        self.heartbeat_interval
    }

    pub(crate) fn heartbeat_interval_or_default(&self) -> Duration {
        self.heartbeat_interval.unwrap_or(HEARTBEAT_INTERVAL)
    }

    /// Lets introductions, and redials after `appId-in-use`, back off as far as the driver's reconnects do.
    #[doc(hidden)]
    #[must_use]
    pub fn longest_backoff(mut self, delay: Duration) -> Self {
        self.longest_backoff = finite(delay);
        self
    }

    /// Offers to compress each connection. The driver must be able to carry out [`Transmit::Compress`](crate::Transmit::Compress).
    #[doc(hidden)]
    #[must_use]
    pub const fn compress(mut self) -> Self {
        self.compress = true;
        self
    }

    /// Returns the options that the layers above follow.
    #[doc(hidden)]
    pub fn waits(&self) -> Waits {
        Waits {
            ack_timeout: finite(self.ack_timeout),
            connect_timeout: finite(self.connect_timeout),
            handshake_timeout: finite(self.handshake_timeout),
            response_timeout: finite(self.response_timeout),
            reconnect_grace: finite(self.reconnect_grace),
            longest_backoff: self.longest_backoff,
        }
    }

    /// Returns how many connections closed with [`Close::Refuse`](nacp_proto::Close::Refuse) the driver may keep open until their peers close them. It
    /// equals [`max_unregistered_peers`](Self::max_unregistered_peers).
    #[doc(hidden)]
    pub const fn max_lingering_peers(&self) -> usize {
        self.max_unregistered_peers
    }

    /// Limits the bytes held for peers: received data, queued messages and link state. At half of the limit the largest
    /// consumer is evicted; one link can queue three eighths of it.
    ///
    /// The process can be larger: glibc keeps freed memory in an arena for each thread, unless `MALLOC_ARENA_MAX=1` is set.
    ///
    /// The default fits a full backlog and a full ack-pending table: six times [`queue_max_bytes`](Self::queue_max_bytes) or
    /// 4 GiB, whichever is more, but at most half of [`system_memory`](Self::system_memory). If that is unknown, it is 4 GiB.
    /// In a 32-bit process it is at most 1 GiB.
    #[must_use]
    pub fn memory_max(mut self, memory_max: u64) -> Self {
        self.memory_max = Some(memory_max);
        self
    }

    /// Returns the effective [`memory_max`](Self::memory_max).
    pub(crate) fn memory_limit(&self) -> u64 {
        const BASE: u64 = 4 << 30;
        // The kernel may keep half of the address space, and the application needs half of the rest.
        const ADDRESSABLE: u64 = 1 << (usize::BITS - 2);
        self.memory_max.unwrap_or_else(|| {
            let wanted = self.queue_max_bytes.saturating_mul(6).max(BASE);
            let available = self.system_memory.map_or(BASE, |bytes| bytes / 2);
            wanted.min(available).min(ADDRESSABLE)
        })
    }

    pub(crate) fn is_strict(&self) -> bool {
        self.overflow == OverflowPolicy::Strict
    }

    pub(crate) const fn has_policy(&self) -> bool {
        matches!(self.admittance, Admittance::Ask)
    }

    #[inline]
    pub(crate) fn allows(&self, user: &User, is_dialled: bool, wish: Wish<'_>) -> bool {
        rights::allows(
            self.permissions(),
            self.has_policy(),
            user,
            is_dialled,
            wish,
        )
    }

    /// Returns the permissions set by [`rights`](Self::rights).
    pub fn permissions(&self) -> Option<&dyn Rights> {
        self.rights.as_deref()
    }

    /// Returns the headroom left in the shared budget when eviction begins.
    pub(crate) fn memory_reserve(&self) -> u64 {
        self.memory_limit() / 4
    }

    /// Checks the options as [`Node::new`](crate::Node::new) does.
    ///
    /// # Errors
    ///
    /// Returns the first mistake.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.app_id.is_any() {
            return Err(ConfigError::WildcardApp);
        }
        if let Some(option) = self.zero_option() {
            return Err(ConfigError::Zero { option });
        }
        // An idle peer learns of a lost connection only from its next heartbeat, and by then this node would have dropped its link.
        let heartbeat_interval = self.heartbeat_interval_or_default();
        if heartbeat_interval > HEARTBEAT_INTERVAL.max(self.reconnect_grace) {
            return Err(ConfigError::ShortGrace {
                heartbeat_interval,
                reconnect_grace: self.reconnect_grace,
            });
        }
        Ok(())
    }

    /// The first option that is zero and must not be.
    fn zero_option(&self) -> Option<&'static str> {
        let heartbeat_interval = self.heartbeat_interval.unwrap_or(Duration::MAX);
        let options = [
            ("ack_timeout", self.ack_timeout.is_zero()),
            ("reconnect_grace", self.reconnect_grace.is_zero()),
            ("heartbeat_interval", heartbeat_interval.is_zero()),
            ("connect_timeout", self.connect_timeout.is_zero()),
            ("response_timeout", self.response_timeout.is_zero()),
            ("handshake_timeout", self.handshake_timeout.is_zero()),
            ("queue_max_count", self.queue_max_count == 0),
            ("queue_max_bytes", self.queue_max_bytes == 0),
            ("max_message_bytes", self.max_message_bytes == 0),
            ("relay_max_bytes", self.relay_max_bytes == 0),
            ("memory_max", self.memory_limit() == 0),
            ("max_peers", self.max_peers == 0),
            ("max_unregistered_peers", self.max_unregistered_peers == 0),
            ("max_links", self.max_links == 0),
            ("max_subscriptions", self.max_subscriptions == 0),
            ("max_pattern_bytes", self.max_pattern_bytes == 0),
            ("max_decl_bytes", self.max_decl_bytes == 0),
            ("max_requests", self.max_requests == 0),
        ];
        let zero = options.into_iter().find(|(_, is_zero)| *is_zero);
        zero.map(|(option, _)| option)
    }
}

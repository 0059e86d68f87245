use std::time::Duration;

use nacp_proto::{ChunkSize, ReassemblyLimits};

const KEEPALIVE: Duration = Duration::from_secs(60);
const MIN_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The limits, timeouts and socket options of a connection.
#[derive(Debug, Clone)]
pub struct Options {
    pub(crate) limits: ReassemblyLimits,
    pub(crate) chunk_size: Option<ChunkSize>,
    pub(crate) connect_timeout: Duration,
    handshake_timeout: Duration,
    pub(crate) write_stall_timeout: Duration,
    pub(crate) flush_timeout: Duration,
    pub(crate) keepalive: Option<Duration>,
    has_own_keepalive: bool,
    pub(crate) unsent_bytes: Option<u32>,
    pub(crate) send_buffer: Option<u32>,
}

impl Options {
    /// Sets the limits on received messages.
    #[must_use]
    pub const fn limits(mut self, limits: ReassemblyLimits) -> Self {
        self.limits = limits;
        self
    }

    /// Returns the [`limits`](Self::limits).
    #[doc(hidden)]
    pub const fn get_limits(&self) -> ReassemblyLimits {
        self.limits
    }

    /// Sets the maximum size of outgoing frames, towards every peer.
    ///
    /// If unset it is 256 KiB, until [`Sender::suggest_chunk_size`](crate::Sender::suggest_chunk_size)
    /// adapts it to the peer. An app suggests 100 MiB for a foreign one.
    #[must_use]
    pub const fn chunk_size(mut self, chunk_size: ChunkSize) -> Self {
        self.chunk_size = Some(chunk_size);
        self
    }

    /// Sets the combined timeout for resolving and connecting. Default 10 s. With
    /// [`Duration::MAX`], only the operating system's timeouts apply.
    #[must_use]
    pub const fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// Returns the [`connect_timeout`](Self::connect_timeout).
    pub const fn get_connect_timeout(&self) -> Duration {
        self.connect_timeout
    }

    /// Sets how long a listener of `nacp-net` waits for TLS and the WebSocket upgrade together. That is at least 5 s, the default.
    #[doc(hidden)]
    #[must_use]
    pub fn handshake_timeout(mut self, timeout: Duration) -> Self {
        self.handshake_timeout = timeout.max(MIN_HANDSHAKE_TIMEOUT);
        self
    }

    /// Returns the [`handshake_timeout`](Self::handshake_timeout).
    #[doc(hidden)]
    pub const fn get_handshake_timeout(&self) -> Duration {
        self.handshake_timeout
    }

    /// Sets how long a write may make no progress before the connection fails. Default 30 s.
    /// [`Duration::MAX`] disables the timeout.
    ///
    /// Progress is a byte that the socket takes, or a [report](crate::Sender::report_progress) that the peer is reading. An app reports
    /// the peer's ACKs and receipts.
    #[must_use]
    pub const fn write_stall_timeout(mut self, timeout: Duration) -> Self {
        self.write_stall_timeout = timeout;
        self
    }

    /// Sets how long a close may spend writing queued messages before it resets the connection.
    /// Default 10 s.
    #[must_use]
    pub const fn flush_timeout(mut self, timeout: Duration) -> Self {
        self.flush_timeout = timeout;
        self
    }

    /// Sets the idle time before TCP keepalive probes, which then repeat every 10 s. Default 60 s,
    /// or as [`heartbeat_interval`](Self::heartbeat_interval) implies; at most 32,767 s apply.
    /// `None` disables them.
    #[must_use]
    pub const fn keepalive(mut self, after: Option<Duration>) -> Self {
        self.keepalive = after;
        self.has_own_keepalive = true;
        self
    }

    /// Returns the idle time of [`keepalive`](Self::keepalive).
    #[doc(hidden)]
    pub const fn get_keepalive(&self) -> Option<Duration> {
        self.keepalive
    }

    /// States how often the layer above sends a heartbeat. If that is at most once a minute,
    /// keepalive probes start a minute after a heartbeat was due, so that they cost a working
    /// connection nothing. An explicit [`keepalive`](Self::keepalive) takes precedence.
    #[must_use]
    pub fn heartbeat_interval(mut self, interval: Duration) -> Self {
        if !self.has_own_keepalive {
            let quiet = Some(interval).filter(|it| *it >= KEEPALIVE);
            self.keepalive = Some(quiet.unwrap_or_default().saturating_add(KEEPALIVE));
        }
        self
    }

    /// Sets every timeout to a minute, including those of reassembly and of a listener's handshakes, and expects a heartbeat every
    /// ten minutes. `nacp::Builder::metered` applies this itself, except to a custom transport.
    #[must_use]
    pub fn metered(self) -> Self {
        const MINUTE: Duration = Duration::from_secs(60);
        let options = Self {
            limits: self.limits.timeout(MINUTE),
            connect_timeout: MINUTE,
            handshake_timeout: MINUTE,
            write_stall_timeout: MINUTE,
            flush_timeout: MINUTE,
            ..self
        };
        options.heartbeat_interval(10 * MINUTE)
    }

    /// Limits the unsent bytes in the kernel's buffer (`TCP_NOTSENT_LOWAT`). Default 256 KiB.
    /// `None` sets no limit.
    ///
    /// Control messages cannot overtake these bytes, so a lower limit reduces heartbeat latency on
    /// slow networks. Bytes in flight do not count, so fast networks stay saturated. Only Linux and
    /// Android apply this limit; elsewhere, see [`Self::send_buffer`].
    #[must_use]
    pub const fn unsent_bytes(mut self, bytes: Option<u32>) -> Self {
        self.unsent_bytes = bytes;
        self
    }

    /// Sets the kernel's send buffer size (`SO_SNDBUF`) in bytes. The default, `None`, lets the
    /// system tune it.
    ///
    /// A fixed size also bounds the bytes in flight, which limits throughput on high-latency
    /// networks.
    #[must_use]
    pub const fn send_buffer(mut self, bytes: Option<u32>) -> Self {
        self.send_buffer = bytes;
        self
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            limits: ReassemblyLimits::default(),
            chunk_size: None,
            connect_timeout: Duration::from_secs(10),
            handshake_timeout: MIN_HANDSHAKE_TIMEOUT,
            write_stall_timeout: Duration::from_secs(30),
            flush_timeout: Duration::from_secs(10),
            keepalive: Some(KEEPALIVE),
            has_own_keepalive: false,
            unsent_bytes: Some(256 << 10),
            send_buffer: None,
        }
    }
}

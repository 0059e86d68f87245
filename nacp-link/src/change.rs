use nacp_proto::AppId;

/// A change of a link's state.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct LinkChange {
    /// The remote app.
    pub app: AppId,
    /// The new state.
    pub state: LinkState,
    /// The cause of the transition.
    pub cause: Cause,
    /// For a link that comes online, whether the peer kept its session; `None` if not yet known. A
    /// new link, including one that replaces a dropped link, has `Some(false)`.
    pub resumed: Option<bool>,
    /// Whether the app is a gateway.
    pub is_gateway: bool,
}

/// The state of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[expect(
    clippy::exhaustive_enums,
    reason = "the specification has these three states"
)]
pub enum LinkState {
    /// Reachable.
    Online,
    /// Unreachable, kept for the grace period.
    Offline,
    /// Removed, with everything queued for it.
    Dropped,
}

impl LinkState {
    /// Returns the name used in the specification.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Online => "online",
            Self::Offline => "offline",
            Self::Dropped => "dropped",
        }
    }
}

macro_rules! causes {
    ($($(#[doc = $doc:literal])+ $variant:ident = $text:literal,)+) => {
        /// The cause of a link's state transition.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Cause { $($(#[doc = $doc])+ $variant,)+ }

        impl Cause {
            /// Returns the name used in the specification.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }
    };
}

causes! {
    /// A register or an introduction succeeded.
    Registered = "registered",
    /// The app's connection ended, or our connection to its gateway did.
    Disconnected = "disconnected",
    /// We closed the connection because of a peer fault.
    Fault = "fault",
    /// A message was not acknowledged in time.
    AckTimeout = "ack-timeout",
    /// A heartbeat was not answered in time.
    HeartbeatTimeout = "heartbeat-timeout",
    /// An app behind a gateway may have lost its session, and an introduction is checking. Or a foreign app has moved to a new connection.
    Reintroduced = "reintroduced",
    /// The reconnect grace period expired.
    GraceEnded = "grace-ended",
    /// No gateway knows the app.
    NoRoute = "no-route",
    /// The other side unregistered.
    Unregistered = "unregistered",
    /// We disconnected.
    Disconnecting = "disconnecting",
    /// The app was the largest consumer, or had stopped reading, when a memory or link limit was reached.
    LimitReached = "limit-reached",
    /// This node terminated.
    Terminated = "terminated",
    /// We closed the connection because its admission had expired.
    Expired = "expired",
    /// The app was admitted as another principal.
    PrincipalChanged = "principal-changed",
    /// We closed the connection to present our current credential.
    Reauthenticating = "reauthenticating",
    /// The app has admitted us as another user.
    UserChanged = "user-changed",
    /// We closed the connection because the app drains, to look for its successor.
    PeerDraining = "peer-draining",
}

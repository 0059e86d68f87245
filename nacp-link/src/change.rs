use nacp_proto::AppId;

/// A change of a link's state.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct LinkChange {
    /// The remote app.
    pub app: AppId,
    /// Its link's state from now on.
    pub state: LinkState,
    /// What moved it there.
    pub cause: Cause,
    /// When it comes online: whether the other side still knows what it knew; `None` if that is not
    /// known yet. A new link, including one that replaces a dropped link, has `Some(false)`.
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
    /// Forgotten.
    Dropped,
}

impl LinkState {
    /// The specification's word.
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
        /// What moved a link from one state to another.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Cause { $($(#[doc = $doc])+ $variant,)+ }

        impl Cause {
            /// The specification's word.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }

            #[cfg(test)]
            pub(crate) const ALL: &[Self] = &[$(Self::$variant,)+];
        }
    };
}

causes! {
    /// A register or an introduction went well.
    Registered = "registered",
    /// Its connection, or that of the gateway on the way, ended.
    Disconnected = "disconnected",
    /// We closed its connection for a fault of the other side.
    Fault = "fault",
    /// A message was not acknowledged in time.
    AckTimeout = "ack-timeout",
    /// A heartbeat was not answered in time.
    HeartbeatTimeout = "heartbeat-timeout",
    /// An app behind a gateway may have forgotten us, and is asked.
    Reintroduced = "reintroduced",
    /// The grace ended.
    GraceEnded = "grace-ended",
    /// No gateway knows the app.
    NoRoute = "no-route",
    /// The other side unregistered.
    Unregistered = "unregistered",
    /// We disconnected.
    Disconnecting = "disconnecting",
    /// It held most when memory or room for links ran short.
    LimitReached = "limit-reached",
    /// This node ended.
    Terminated = "terminated",
}

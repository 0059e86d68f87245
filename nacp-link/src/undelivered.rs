use thiserror::Error;

macro_rules! reasons {
    ($($(#[doc = $doc:literal])+ $variant:ident = $text:literal $(: $remedy:literal)?,)+) => {
        /// Why a send or a call ended without reaching the other side.
        ///
        /// An undelivered message may still be handled, if it was already in transit.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Error)]
        #[non_exhaustive]
        pub enum Undelivered {
            $($(#[doc = $doc])+ #[error("{}", concat!($text $(, ": ", $remedy)?))] $variant,)+
        }

        impl Undelivered {
            /// Returns the name used in the specification.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }
    };
}

reasons! {
    /// It was addressed to this node.
    SelfAddressed = "self-addressed",
    /// There is neither a link to its app nor a gateway, or no gateway knows the app.
    NoRoute = "no-route",
    /// The transport could not send it.
    SendFailed = "send-failed",
    /// It is a notify, and the backlog was full.
    Refused = "refused",
    /// It was evicted from a full queue.
    Evicted = "evicted",
    /// The link was dropped: its grace ended, or one side disconnected.
    PeerGone = "peer-gone",
    /// This node terminated.
    Terminated = "terminated",
    /// The call's timeout expired.
    Timeout = "timeout",
    /// It exceeds the size limit of the receiver or of a gateway on the route. A warning in the log has both sizes, and
    /// [`LinkInfo::max_message_bytes`](crate::LinkInfo::max_message_bytes) is the limit.
    TooLarge = "too-large",
    /// The peer restarted or dropped the link, and lost what it had received.
    SessionLost = "session-lost",
    /// The connection broke, or the other side restarted, each time that it was sent alone.
    Poisoned = "poisoned",
    /// Its request or subscription has already ended.
    Discarded = "discarded",
    /// It is an abort that has not reached a worker which may still run the job. Only this process remembers it.
    AbortPending = "abort-pending",
    /// It was held for an app that did not come online in time, and has not started.
    Unreachable = "unreachable",
    /// It was made for another user than the one as which the app now knows this node. It may have run as its own user.
    UserChanged = "user-changed",
    /// As [`PeerGone`](Self::PeerGone), where an app behind a gateway has refused this one until their link was dropped.
    Unauthorized = "unauthorized",
    /// Its app was admitted with a principal, under an id that any user could take.
    UnverifiedId = "unverified-id": "any user could take this id: give the app a random one or one under its principal's name, such as `ann/phone`, or check it in the policy and add `verified_id()`",
}

/// Why a send was not queued. Its token never settles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Error)]
#[expect(
    clippy::exhaustive_enums,
    reason = "wait, or give up: there is no third"
)]
pub enum Refused {
    /// The link's backlog is full. Retry after [`Event::Room`](crate::Event::Room).
    #[error("the backlog is full")]
    Full,
    /// It cannot be sent.
    #[error(transparent)]
    Undelivered(#[from] Undelivered),
}

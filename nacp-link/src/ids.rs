use nacp_proto::{Instance, MessageId, Text};

slotmap::new_key_type! {
    /// One physical connection, named locally. Never used again after its end.
    pub struct PeerId;
    /// One attempt of ours to get an app online.
    pub struct DialId;
    /// One question to the policy.
    pub struct AuthorizeId;
    /// One link: what the node remembers of one remote app.
    pub(crate) struct LinkKey;
}

/// One request that a handler of ours runs.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RunningId {
    pub(crate) link: LinkKey,
    pub(crate) generation: u32,
    pub(crate) request: MessageId,
}

/// One subscription that a remote app holds on our bus.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SubscriptionId {
    pub(crate) link: LinkKey,
    pub(crate) subscribe: MessageId,
}

/// One subscription of ours at a remote app; stays the same when it is made again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct StreamId {
    pub(crate) link: LinkKey,
    pub(crate) number: u64,
}

/// The caller's own name for a call, given back when the call settles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Token(pub u64);

/// Formats an instance as it appears on the wire.
pub(crate) fn hex(instance: Instance) -> Text {
    Text::format(format_args!("{:032x}", u128::from_be_bytes(instance.0)))
}

use nacp_proto::{Close, Encoded, Instance, Lane};

use crate::PeerId;

/// An action for a transport, returned by [`Node::poll_transmit`](crate::Node::poll_transmit). Perform them in order.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Transmit {
    /// Send a message. Count it in its lane: [`Node::handle_accepted`](crate::Node::handle_accepted)
    /// takes how many of each lane the transport has accepted.
    Send {
        /// The peer.
        peer: PeerId,
        /// Which messages may be overtaken by this one.
        lane: Lane,
        /// Its bytes.
        encoded: Encoded,
    },
    /// The peer has registered: lift the limits for unregistered connections.
    Registered {
        /// The peer.
        peer: PeerId,
        /// Whether it supports our extensions, including 256 KiB chunks. A foreign peer needs immediate TCP
        /// acknowledgements (specification, section 14).
        native: bool,
    },
    /// Stop reading from the peer until further notice.
    Pause {
        /// The peer.
        peer: PeerId,
    },
    /// Resume reading.
    Resume {
        /// The peer.
        peer: PeerId,
    },
    /// The peer is still reading, although the transport holds messages that it has not accepted. Restart any timeout for a write
    /// that makes no progress. It comes at most twice a second.
    Progress {
        /// The peer.
        peer: PeerId,
    },
    /// Hand a message to the [fabric](crate::Config::has_fabric), which takes it to
    /// [`Node::handle_carried`](crate::Node::handle_carried) of other gateways, or drops it.
    Carry {
        /// The gateway; `None` for all others.
        to: Option<Instance>,
        /// Its bytes.
        encoded: Encoded,
    },
    /// Close the connection; nothing else follows for this peer.
    Close {
        /// The peer.
        peer: PeerId,
        /// How to close it.
        how: Close,
    },
    /// From now on, the peer may switch to compression. Count what that saves in [`Apps::savings_counter`](crate::internal::Apps::savings_counter).
    #[doc(hidden)]
    AcceptCompression { peer: PeerId },
    /// Compress what is sent from now on.
    #[doc(hidden)]
    Compress { peer: PeerId },
}

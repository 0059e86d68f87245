//! The deprecated API that these types had in `nacp` 0.1.
#![expect(deprecated, reason = "deprecated items refer to each other")]

use nacp_proto::{AppIdError, Trust};
use nacp_transport_tcp::Options;

use crate::{Channel, MemoryTransport, TargetError};

impl Channel {
    /// Declares whether the peer is authenticated. A proven channel also counts as private, so it may carry credentials.
    #[doc(hidden)]
    #[deprecated(since = "0.1.0", note = "use `proof` and `private`")]
    #[must_use]
    pub const fn trust(mut self, trust: Trust) -> Self {
        self.is_trusted = matches!(trust, Trust::Proven);
        self.is_private |= self.is_trusted;
        self
    }
}

impl MemoryTransport {
    /// Sets the options of the connections that this clone dials or accepts.
    #[doc(hidden)]
    #[deprecated(
        since = "0.1.0",
        note = "implement `Transport` with `Channel::from_io`"
    )]
    #[must_use]
    pub fn options(mut self, options: Options) -> Self {
        self.options = options;
        self
    }

    /// Sets the bytes buffered in each direction of the connections that this clone dials.
    #[doc(hidden)]
    #[deprecated(
        since = "0.1.0",
        note = "implement `Transport` with `tokio::io::duplex`"
    )]
    #[must_use]
    pub const fn capacity(mut self, bytes: usize) -> Self {
        self.capacity = Some(bytes);
        self
    }
}

#[doc(hidden)]
impl From<AppIdError> for TargetError {
    fn from(error: AppIdError) -> Self {
        Self::App(error)
    }
}

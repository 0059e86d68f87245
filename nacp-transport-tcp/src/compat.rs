//! The deprecated API of 0.1.
#![expect(deprecated, reason = "deprecated items refer to each other")]

use nacp_proto::{Lane, Message};

use crate::budget::{Budget, Share};
use crate::{Options, Receiver, Refusal, Sender};

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `nacp_proto::Account`")]
pub type MemoryBudget = Budget;

#[doc(hidden)]
#[deprecated(since = "0.2.1", note = "use `nacp_proto::Charge`")]
pub type MemoryShare = Share;

impl Options {
    /// Limits the memory for partly received messages across all connections with these options.
    #[doc(hidden)]
    #[deprecated(
        since = "0.2.1",
        note = "use `Receiver::charge_to`, or `nacp::Builder::memory_max`"
    )]
    #[must_use]
    pub fn memory(mut self, memory: MemoryBudget) -> Self {
        self.budget = Some(memory);
        self
    }
}

impl Receiver {
    /// Returns the bytes held for partly received messages.
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `charge_to` and `Account::used`")]
    pub fn held_bytes(&self) -> usize {
        self.reassembly_bytes()
    }
}

impl Sender {
    #[doc(hidden)]
    #[deprecated(since = "0.2.1", note = "use `queue` with `Lane::Control`")]
    pub fn queue_control(&self, message: &Message) -> Result<(), Refusal> {
        self.queue(Lane::Control, message.encode())
            .map_err(|error| error.refusal)
    }
}

//! Handlers that still run after their request has ended (specification, 6.1.10).

use nacp_proto::Charge;

use crate::consumer::Consumer;
use crate::retained::Retained;

#[derive(Debug, Default)]
pub(crate) struct Lingering {
    /// Each handler is charged 1 here.
    handlers: Retained,
    bytes: Retained,
}

/// Counts a handler against its caller's limits. Hold it until the handler ends.
#[derive(Debug)]
pub struct HandlerCharge {
    _handler: Charge,
    _bytes: Charge,
}

impl Lingering {
    pub(crate) fn charge(&mut self, consumer: Consumer, bytes: u64) -> HandlerCharge {
        HandlerCharge {
            _handler: self.handlers.account_of(consumer.clone()).charge(1),
            _bytes: self.bytes.account_of(consumer).charge(bytes),
        }
    }

    #[inline]
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.used()
    }

    pub(crate) fn bytes_of(&self, consumer: &Consumer) -> u64 {
        self.bytes.used_by(consumer)
    }

    pub(crate) fn handlers_of(&self, consumer: &Consumer) -> usize {
        usize::try_from(self.handlers.used_by(consumer)).unwrap_or(usize::MAX)
    }
}

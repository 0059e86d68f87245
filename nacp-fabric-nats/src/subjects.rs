use std::fmt::Write as _;
use std::sync::Arc;

use async_nats::Subject;
use nacp::proto::Instance;

use crate::error::NatsError;

/// The subjects of a network: `NETWORK.all`, and one for each gateway.
#[derive(Debug, Clone)]
pub(crate) struct Subjects(Arc<str>);

impl Subjects {
    pub(crate) fn new(network: &str) -> Result<Self, NatsError> {
        if network.contains(|c: char| c.is_whitespace() || c.is_control())
            || network
                .split('.')
                .any(|token| matches!(token, "" | "*" | ">"))
        {
            return Err(NatsError::new(format!(
                "network {network:?} is not a NATS subject: use dot-separated words without spaces or wildcards"
            )));
        }
        Ok(Self(network.into()))
    }

    /// Returns a gateway's subject, or the broadcast subject for `None`.
    pub(crate) fn of(&self, gateway: Option<Instance>) -> Subject {
        let mut subject = String::with_capacity(self.0.len() + 33);
        subject.push_str(&self.0);
        subject.push('.');
        match gateway {
            None => subject.push_str("all"),
            Some(Instance(bytes)) => {
                for byte in bytes {
                    // Writing to a string cannot fail.
                    let _ = write!(subject, "{byte:02x}");
                }
            }
        }
        subject.into()
    }
}

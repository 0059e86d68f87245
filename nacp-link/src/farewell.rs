//! What an unregister says about the other app's requests (specification, 4.9).

use bytes::Bytes;
use nacp_proto::{LinkId, MessageId, Payload, Text};
use serde::{Deserialize, Serialize};

use crate::ids::hex;

/// The bytes of an unregister or a response beside its payload, with the longest app ids.
pub(crate) const ENVELOPE: usize = 768;

/// The payload of an unregister between native apps.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Farewell {
    link: Text,
    /// The requests that may have started, and whose response is unacknowledged. `None` proves nothing about any request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) started: Option<Vec<MessageId>>,
}

impl Farewell {
    pub(crate) fn payload(link: LinkId, started: Option<Vec<MessageId>>) -> Payload {
        let link = hex(link.0);
        Payload::new(&Self { link, started }).unwrap_or_default()
    }

    /// Reads it from the whole message, since the decoded body has no payload.
    pub(crate) fn read(message: &Bytes) -> Option<Self> {
        #[derive(Deserialize)]
        struct Unregister {
            payload: Farewell,
        }
        let message = Payload::from_received(message.clone()).ok()?;
        Some(message.decode::<Unregister>().ok()?.payload)
    }

    pub(crate) fn ends(&self, link: LinkId) -> bool {
        self.link == hex(link.0)
    }
}

//! The register keys of release 0.1, which has `instance` but no `link` (specification, section 11).

use bytes::Bytes;
use nacp_proto::{Instance, Payload, Text};
use serde::{Deserialize, Serialize};

use crate::extra_keys::{extend, register_keys};

/// The token that a 0.1 acceptor issues for each connection. It discards the link unless the next register presents it.
#[derive(Debug, Deserialize)]
pub(crate) struct LegacySession {
    session: Text,
}

impl LegacySession {
    /// Reads the token from the response to a register.
    pub(crate) fn read(response: &Payload) -> Option<Self> {
        let found: Self = response.decode().ok()?;
        (found.session.len() == 32).then_some(found)
    }

    /// Adds the token to the payload of a register.
    pub(crate) fn add_to_register(&self, payload: &Payload) -> Option<Payload> {
        #[derive(Serialize)]
        struct Keys<'a> {
            holds: [&'a str; 1],
        }
        extend(
            payload,
            &Keys {
                holds: [&self.session],
            },
        )
    }

    /// Confirms the session in the response to a register, for when the 0.1 app is the one that reconnects.
    pub(crate) fn add_to_response(&self, payload: &Payload, own: Instance) -> Option<Payload> {
        #[derive(Serialize)]
        struct Keys<'a> {
            instance: Text,
            session: &'a str,
            resumed: bool,
        }
        extend(
            payload,
            &Keys {
                instance: crate::ids::hex(own.0),
                session: &self.session,
                resumed: true,
            },
        )
    }
}

/// Whether an encoded register comes from release 0.1.
pub(crate) fn is_legacy_register(message: Bytes) -> bool {
    #[derive(Deserialize)]
    struct Keys {
        instance: Option<Text>,
        link: Option<Text>,
    }
    register_keys(message).is_some_and(|keys: Keys| keys.instance.is_some() && keys.link.is_none())
}

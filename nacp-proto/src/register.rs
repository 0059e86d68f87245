mod keys;

use bytes::{BufMut, BytesMut};
use serde::{Deserialize, Serialize};

use crate::{Payload, Text, write};

use keys::{Keys, Told, write_decl, write_entries, write_info, write_native};

/// The protocol version in `v`. Only a register's is checked, and of it only `major`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "the two numbers on the wire")]
pub struct Version {
    /// Another major version is refused.
    pub major: u64,
    /// Any minor version is fine.
    pub minor: u64,
}

impl Version {
    /// What we speak and send: 2.1.
    pub const CURRENT: Self = Self { major: 2, minor: 1 };
}

/// What an app declares to its peers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Decl {
    /// The jobs it can run; on the wire `events`.
    pub events: Vec<Entry>,
    /// The abilities it has.
    pub abilities: Vec<Entry>,
}

impl Decl {
    /// How many bytes it takes in a register: what a limit on declarations counts.
    pub fn encoded_len(&self) -> usize {
        let mut out = BytesMut::new();
        write_decl(&mut out, self, Told::InBrief);
        out.len()
    }

    /// The payload of the answer to an app that asks what this one declares: the only place where the schemas travel.
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        write_decl(&mut out, self, Told::Whole);
        Payload::from_scanned(out.freeze())
    }
}

/// One declared job or ability.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The name to call it by.
    pub name: Text,
    /// What it does, in words; empty if its app gave none.
    #[serde(default)]
    pub description: Text,
    /// How many of it its app runs at one time, if that is limited: more wait there.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "atMost")]
    pub at_most: Option<u64>,
    /// The JSON Schema of its argument, as text. Registers leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub argument: Option<Text>,
    /// The same of its result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<Text>,
}

/// One start of an app: new at every start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Instance(pub [u8; 16]);

/// What an app remembers of another: new with every record of a link. If
/// it has changed, the app has forgotten everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LinkId(pub [u8; 16]);

/// What an app tells that knows our additions to the wire. One that does
/// not is foreign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Native {
    /// Its present start.
    pub instance: Instance,
    /// Its record of the link.
    pub link: LinkId,
    /// The newest of our additions to the wire that it knows.
    pub wire: u64,
    /// The largest message it takes, in bytes.
    pub max_message_bytes: u64,
}

impl Native {
    /// The newest additions to the wire that this crate knows.
    pub const WIRE: u64 = 2;

    /// The payload of an introduction to an app behind a gateway (specification, section 9).
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        out.put_u8(write::MAP | keys::NATIVE_KEYS);
        write_native(&mut out, self);
        Payload::from_scanned(out.freeze())
    }

    /// Reads the payload of an introduction; `None` if a foreign app has sent it.
    pub fn from_payload(payload: &Payload) -> Option<Self> {
        Keys::read(payload)?.native()?
    }
}

/// What both sides of a register tell of themselves.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PeerInfo {
    /// Whether it forwards messages between other apps.
    pub is_gateway: bool,
    /// What it declares.
    pub decl: Decl,
    /// What only a native app tells.
    pub native: Option<Native>,
}

/// The content of a `register`.
#[derive(Debug, Clone, PartialEq)]
pub struct Register {
    /// The protocol version of the dialling side.
    pub version: Version,
    /// What the dialling side tells of itself.
    pub info: PeerInfo,
    /// Its credential, for the accepting side's policy.
    pub auth: Option<Payload>,
}

/// The payload does not tell what both sides of a register must.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not the payload of a register or of its answer")]
pub struct PeerInfoError;

impl Register {
    /// The payload as it goes over the wire; the version is not part of it.
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        write_info(&mut out, &self.info, u8::from(self.auth.is_some()));
        if let Some(auth) = &self.auth {
            out.put_slice(b"\x64auth");
            out.put_slice(auth.as_cbor());
        }
        Payload::from_scanned(out.freeze())
    }

    /// `None` if the payload does not fit.
    pub(crate) fn from_wire(version: Version, payload: &Payload) -> Option<Self> {
        let keys = Keys::read(payload)?;
        let auth = Some(keys.auth).filter(|auth| !auth.is_absent());
        Some(Self {
            version,
            info: keys.info()?,
            auth: auth.map(|auth| payload.part(auth.item())),
        })
    }
}

impl PeerInfo {
    /// The payload of a good answer to a register.
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        write_info(&mut out, self, 0);
        Payload::from_scanned(out.freeze())
    }

    /// Reads the payload of a good answer to a register.
    ///
    /// # Errors
    ///
    /// If the payload is no map, `isGateway` is missing, or a key of section 3 or 11 of the
    /// specification holds something else than it must. A missing declaration counts as an empty one.
    pub fn from_payload(payload: &Payload) -> Result<Self, PeerInfoError> {
        Keys::read(payload)
            .and_then(|keys| keys.info())
            .ok_or(PeerInfoError)
    }

    /// The payload of the answer to an introduction: the declaration, and beside it what a native app
    /// tells (specification, section 9).
    pub fn to_introduction(&self) -> Payload {
        let mut out = BytesMut::new();
        let native = self.native.map_or(0, |_| keys::NATIVE_KEYS);
        out.put_u8(write::MAP | (2 + native));
        write_entries(&mut out, &self.decl, Told::InBrief);
        if let Some(native) = &self.native {
            write_native(&mut out, native);
        }
        Payload::from_scanned(out.freeze())
    }

    /// Reads the payload of the answer to an introduction.
    ///
    /// # Errors
    ///
    /// As [`from_payload`](Self::from_payload).
    pub fn from_introduction(payload: &Payload) -> Result<Self, PeerInfoError> {
        let native = Keys::read(payload).and_then(|keys| keys.native());
        Ok(Self {
            is_gateway: false,
            decl: keys::decl_of(payload).ok_or(PeerInfoError)?,
            native: native.ok_or(PeerInfoError)?,
        })
    }
}

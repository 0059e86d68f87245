mod keys;

use bytes::{BufMut, BytesMut};
use serde::{Deserialize, Serialize};

use crate::{Payload, Text, write};

use keys::{Keys, Told, write_decl, write_entries, write_info, write_native};

/// The protocol version, `v` on the wire. Only a register's major version is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "the two numbers on the wire")]
pub struct Version {
    /// The major version, which must match.
    pub major: u64,
    /// The minor version, which may differ.
    pub minor: u64,
}

impl Version {
    /// The version that this crate implements: 2.1.
    pub const CURRENT: Self = Self { major: 2, minor: 1 };
}

/// An app's declarations: the jobs and abilities that it offers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Decl {
    /// The jobs, which the wire format calls events.
    #[doc(alias = "jobs")]
    pub events: Vec<Entry>,
    /// The abilities.
    pub abilities: Vec<Entry>,
}

impl Decl {
    /// Returns the size in a register, in bytes, to which the declaration limit applies.
    pub fn encoded_len(&self) -> usize {
        let mut out = BytesMut::new();
        write_decl(&mut out, self, Told::InBrief);
        out.len()
    }

    /// Encodes the response to a declaration query, which is the only message that includes
    /// schemas.
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        write_decl(&mut out, self, Told::Whole);
        Payload::from_scanned(out.freeze())
    }
}

/// One declared job or ability.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The name that callers use.
    pub name: Text,
    /// A human-readable description, possibly empty.
    #[serde(default)]
    pub description: Text,
    /// The concurrency limit, if any. Further requests are queued by the worker.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "atMost")]
    pub at_most: Option<u64>,
    /// The JSON Schema of the argument. Omitted from registers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub argument: Option<Text>,
    /// The JSON Schema of the result. Omitted from registers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<Text>,
}

/// Identifies one run of an app. It changes at every restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Instance(pub [u8; 16]);

/// Identifies one side's session on a link. A new value means that this side has lost the link's
/// state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LinkId(pub [u8; 16]);

/// The fields by which a native peer announces support for the protocol extensions. A peer without
/// them is called foreign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Native {
    /// The id of the peer's current run.
    pub instance: Instance,
    /// The peer's id for this link.
    pub link: LinkId,
    /// The highest extension level that the peer supports; 0 if it omits this or one of its two ids.
    pub wire: u64,
    /// The largest message that the peer accepts, in bytes.
    pub max_message_bytes: u64,
}

impl Native {
    /// The lowest extension level that is supported. A peer below it is refused with `version-mismatch`.
    pub const MIN_WIRE: u64 = 2;

    /// The highest extension level that an app supports by using this crate. Level 4 changes only timing, which is a node's choice.
    pub const WIRE: u64 = 3;

    /// Returns whether its level is at least [`MIN_WIRE`](Self::MIN_WIRE).
    pub const fn is_supported(&self) -> bool {
        self.wire >= Self::MIN_WIRE
    }

    /// Encodes an introduction to an app behind a gateway (specification, section 9).
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        out.put_u8(write::MAP | keys::NATIVE_KEYS);
        write_native(&mut out, self);
        Payload::from_scanned(out.freeze())
    }

    /// Decodes an introduction. Returns `None` if it is from a foreign peer.
    pub fn from_payload(payload: &Payload) -> Option<Self> {
        Keys::read(payload)?.native()?
    }
}

/// The information that each side sends during registration.
///
/// A value of the wrong type under any key after `native` counts as absent, as does a tag that is too long.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct PeerInfo {
    /// Whether it forwards messages between other apps.
    pub is_gateway: bool,
    /// The jobs and abilities that it offers.
    pub decl: Decl,
    /// The extension fields; `None` for a foreign peer.
    pub native: Option<Native>,
    /// In a response: the tag of the user as which the dialler is known (specification, 20.3).
    pub user_tag: Option<Text>,
    /// From a gateway: how many bytes a link behind it may leave unacknowledged (specification, 9.2.10).
    pub relay_window: Option<u64>,
    /// Whether it offers to compress the connection (specification, section 2.1).
    pub deflate: bool,
    /// In a response: its own id for the dialler's last link, if it has dropped that to free memory (specification, section 11).
    pub evicted: Option<LinkId>,
    /// Whether its id was generated for this process, and so may never return (specification, 20.2.5).
    pub is_generated: bool,
    /// Whether a gateway should tell it the user of each sender (specification, 20.4).
    pub reads_senders: bool,
}

/// The content of a `register`.
#[derive(Debug, Clone, PartialEq)]
pub struct Register {
    /// The protocol version of the dialling side.
    pub version: Version,
    /// The dialling side's declarations and capabilities.
    pub info: PeerInfo,
    /// Its credential, for the accepting side's policy.
    pub auth: Option<Payload>,
}

/// The error for a payload that is not a valid [`PeerInfo`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid payload in a register or its response")]
pub struct PeerInfoError;

impl Register {
    /// Encodes the register's payload, which excludes the version.
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        write_info(&mut out, &self.info, self.auth.as_ref());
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
    /// The longest [`user_tag`](Self::user_tag), in bytes. A link keeps it, so it must not be the peer's to choose.
    pub const MAX_TAG_BYTES: usize = 64;

    /// Creates the information with none of the optional keys.
    pub fn new(is_gateway: bool, decl: Decl, native: Option<Native>) -> Self {
        Self {
            is_gateway,
            decl,
            native,
            ..Self::default()
        }
    }

    /// Returns whether the peer is foreign, or native at a [supported](Native::is_supported) level.
    pub fn is_supported(&self) -> bool {
        self.native.is_none_or(|native| native.is_supported())
    }

    /// Encodes the payload of a successful register response.
    pub fn to_payload(&self) -> Payload {
        let mut out = BytesMut::new();
        write_info(&mut out, self, None);
        Payload::from_scanned(out.freeze())
    }

    /// Decodes the payload of a successful register response.
    ///
    /// # Errors
    ///
    /// Fails if the payload is not a map, lacks `isGateway`, or has an invalid value for a known
    /// key (specification, sections 3 and 11). Missing declarations count as empty.
    pub fn from_payload(payload: &Payload) -> Result<Self, PeerInfoError> {
        Keys::read(payload)
            .and_then(|keys| keys.info())
            .ok_or(PeerInfoError)
    }

    /// Encodes the response to an introduction: declarations, extension fields, the user tag and `is_generated`
    /// (specification, section 9).
    pub fn to_introduction(&self) -> Payload {
        let mut out = BytesMut::new();
        let native = self.native.map_or(0, |_| keys::NATIVE_KEYS);
        let optional = u8::from(self.user_tag.is_some()) + u8::from(self.is_generated);
        out.put_u8(write::MAP | (2 + native + optional));
        write_entries(&mut out, &self.decl, Told::InBrief);
        if let Some(native) = &self.native {
            write_native(&mut out, native);
        }
        keys::write_identity(&mut out, self);
        Payload::from_scanned(out.freeze())
    }

    /// Decodes the response to an introduction.
    ///
    /// # Errors
    ///
    /// As [`from_payload`](Self::from_payload).
    pub fn from_introduction(payload: &Payload) -> Result<Self, PeerInfoError> {
        let keys = Keys::read(payload).ok_or(PeerInfoError)?;
        let decl = keys::decl_of(payload).ok_or(PeerInfoError)?;
        keys.introduction(decl).ok_or(PeerInfoError)
    }
}

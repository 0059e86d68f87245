//! The two serde representations of a value, and how a request chooses between them.

use castaway::cast;
use serde::Serialize;

use crate::payload::Readable;
use crate::{Headers, Payload, PayloadError};

/// The representation of types that serde encodes differently for binary and for text formats.
///
/// [`Payload::decode`] accepts both. It tries the binary form first, so a type whose readable form is also a valid binary form with
/// another meaning must always be sent as binary.
///
/// ```
/// use std::net::Ipv4Addr;
///
/// use nacp_proto::Form;
///
/// let payload = Form::Readable.encode(&Ipv4Addr::LOCALHOST)?;
/// assert_eq!(payload.decode::<String>()?, "127.0.0.1");
/// assert_eq!(payload.decode::<Ipv4Addr>()?, Ipv4Addr::LOCALHOST);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Which form a type needs
///
/// A value that survives a round trip through `serde_json` survives the readable form, and nearly always the binary one. serde
/// reads internally tagged, untagged and flattened types through a buffer that expects the readable form, so inside them:
///
/// | Value | Binary | Readable |
/// | --- | --- | --- |
/// | `IpAddr`, `SocketAddr`, `Uuid`, [`EpochMillis`](crate::EpochMillis) | survives | survives |
/// | another type with two forms, such as `Ipv4Addr` | fails, and the error names the readable form | survives |
/// | such a type in a flattened `Option`, or beside an untagged variant that accepts its binary form | decodes as `None` or that variant | survives |
/// | a map with integer or boolean keys | survives | fails, as in `serde_json` |
///
/// serde's binary form of a `SocketAddr` omits the IPv6 scope id. In both forms, a whole float beyond 32 bits is also an integer
/// (see [`Payload`]), so an untagged enum or a dynamic value that accepts both can decode it as the equal integer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    /// The compact form that [`Payload::new`] produces.
    #[default]
    Binary,
    /// The form that JSON Schemas describe: IP addresses, UUIDs, and integer or boolean map keys are strings. Byte strings and
    /// non-finite floats, which JSON lacks, are unchanged.
    Readable,
}

const HEADER: &str = "nacp-form";
const READABLE: &str = "readable";

impl Form {
    /// Returns the form in which a request wants its result, progress updates and parts.
    pub fn requested_by(headers: &Headers) -> Self {
        match headers.get(HEADER).map(String::as_str) {
            Some(READABLE) => Self::Readable,
            Some(_) | None => Self::Binary,
        }
    }

    /// Returns the request headers that ask for this form.
    pub fn to_headers(self) -> Headers {
        match self {
            Self::Binary => Headers::new(),
            Self::Readable => Headers::from([(HEADER.to_owned(), READABLE.to_owned())]),
        }
    }

    /// Encodes a value in this form.
    ///
    /// # Errors
    ///
    /// Fails like [`Payload::new`].
    pub fn encode<T: Serialize + ?Sized>(self, value: &T) -> Result<Payload, PayloadError> {
        let is_bytes = cast!(value, &Vec<u8>).is_ok() || cast!(value, &[u8]).is_ok();
        if self == Self::Binary || is_bytes {
            Payload::new(value)
        } else {
            Payload::serialized(&Readable::new(value))
        }
    }
}

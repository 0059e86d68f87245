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
/// | a map with integer or boolean keys | survives | survives unless the map itself is flattened, or its field also has string keys that spell numbers |
/// | a whole float beyond 32 bits, for a visitor with only `visit_f64` | fails, and the error names the methods to add | the same |
/// | bytes that are valid UTF-8, after an untagged variant that takes a string | decode as that variant | the same |
///
/// serde's binary form of a `SocketAddr` omits the IPv6 scope id. In both forms, a whole float beyond 32 bits is also an integer
/// (see [`Payload`]), so an untagged enum or a dynamic value that accepts both can decode it as the equal integer.
///
/// # Types that rely on JSON
///
/// If a type refuses a payload, decoding presents the refused items as `serde_json` would: a number as the kind that it is, a key as
/// a string, and a byte string as a sequence. A `serde_json::Value` field thus holds a binary `Uuid` as 16 numbers. This takes up to
/// 18 further passes, about one for each visitor that refuses. It has these limits:
///
/// - A flattened `Option`, or an untagged enum with another variant that fits, hides the refusal and decodes as `None` or that variant.
/// - A whole payload decodes as a `serde_json::Value` only if it is JSON.
/// - A struct does not decode from an array, nor a standard byte type from a string.
/// - A hand-written `Serialize` must declare exact lengths, and not repeat a key.
///
/// If all of that fails, up to 36 more passes present what JavaScript sends as its JSON would arrive: an integer as the nearest
/// float, `-0` as 0, a key as the float that it spells, and a `Date` as its ISO 8601 text. A type that takes such an item as it is
/// keeps that value. A `Date` fails if one tagged, untagged or flattened type reads dates both as `EpochMillis` and as text.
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
    #[inline]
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
    #[inline]
    pub fn encode<T: Serialize + ?Sized>(self, value: &T) -> Result<Payload, PayloadError> {
        let is_bytes = cast!(value, &Vec<u8>).is_ok() || cast!(value, &[u8]).is_ok();
        if self == Self::Binary || is_bytes {
            Payload::new(value)
        } else {
            Payload::serialized(&Readable::new(value))
        }
    }
}

//! The two serde representations of a value, and how a request chooses between them.

mod readable;

use castaway::cast;
use serde::Serialize;

use crate::{Headers, Payload, PayloadError};

use readable::Readable;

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
            Payload::new(&Readable::new(value))
        }
    }
}

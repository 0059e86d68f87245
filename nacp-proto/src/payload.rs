mod cbor;
mod draft;
mod epoch_millis;
mod portable;
mod read;
mod rewrite;
mod wide_integer;
mod writer;

use std::fmt;
use std::hash::{Hash, Hasher};

use bytes::{BufMut, Bytes, BytesMut};
use castaway::cast;
use ciborium::Value;
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use crate::{
    UnknownFields,
    scan::{MAX_DEPTH, Major, ScanError, Scanner},
    write,
};

pub use draft::Draft;
pub use epoch_millis::EpochMillis;
pub use read::PayloadReadError;

use cbor::Cbor;
use read::Method;

/// The request header without which a Rust server of 0.2 returns serde's binary form, such as 16 bytes for a `Uuid`.
#[doc(hidden)]
pub const READABLE_FORM: (&str, &str) = ("nacp-form", "readable");

/// A message's application data: one well-formed CBOR item, kept encoded.
///
/// A received payload keeps its original bytes and is decoded only on request. Cloning copies no
/// bytes. `Debug` shows only the length, because payloads can contain secrets.
///
/// ```
/// use nacp_proto::Payload;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Debug, PartialEq, Serialize, Deserialize)]
/// struct Reading { station: String, celsius: f64 }
///
/// let reading = Reading { station: "north".into(), celsius: 21.5 };
/// let payload = Payload::new(&reading)?;
/// assert_eq!(payload.decode::<Reading>()?, reading);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Values
///
/// A value has serde's human-readable form, as in JSON, so a `Uuid` and an IP address are strings. Unlike in JSON, bytes stay a byte
/// string, integer and boolean keys stay scalars, and [`EpochMillis`] is a date. A value that survives a round trip through `serde_json`
/// arrives equal, except inside internally tagged, untagged and flattened types, which serde reads through a buffer:
///
/// | Value | Result |
/// | --- | --- |
/// | a whole float beyond 32 bits, which is also an integer on the wire | that integer for an enum that takes both; an error for a visitor with only `visit_f64` |
/// | bytes that are valid UTF-8, after an untagged variant that takes a string | that variant |
/// | a type that writes bytes but reads only a sequence, or writes an integer key but reads only a string | `None` in a flattened `Option`, or a later untagged variant that fits |
///
/// Ordinary values are read in one pass. If a type refuses a payload, further passes try serde's binary form, which nacp 0.2 has sent
/// and stored, and then present the refused items as `serde_json` would: a number as the kind that it is, a key as a string, bytes as a
/// sequence, and a date as its ISO 8601 text. There are fewer than 100. A whole payload decodes as a `serde_json::Value` only if it
/// is JSON. A struct does not decode from an array, nor a standard byte type from a string.
///
/// # Peers written in JavaScript
///
/// Payloads follow the conventions of the JavaScript reference implementation:
///
/// - It sends integers wider than 32 bits as 64-bit floats, and reads 64-bit integers as `BigInt`.
///   [`new`](Self::new) therefore also encodes wide integers as floats, so that a timestamp is a
///   number on both sides. Beyond ±(2^53 - 1), where floats are inexact, they remain integers and
///   arrive as `BigInt`.
/// - It sends a float without a fraction as an integer, so `2.0` arrives as `2`.
/// - [`decode`](Self::decode) therefore reads a whole float up to ±(2^53 - 1) as an integer, and an
///   integer as the nearest float. For a type that accepts any value, a float that represents a
///   wide integer decodes as the integer.
/// - It sends a top-level `null` or `undefined` as an empty map. `decode` reads an empty map as
///   `()` or `None` if the requested type does not accept a map.
/// - It cannot read indefinite-length strings, unassigned simple values, or map keys that are byte
///   strings, arrays or maps. Creating a payload with one of these fails.
#[derive(Clone)]
pub struct Payload(Cbor);

/// An error from creating a [`Payload`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PayloadError {
    /// The value's `Serialize` implementation failed.
    #[error("the value cannot be serialized: {message}")]
    Refused {
        /// Its error message.
        message: Box<str>,
    },
    /// The bytes are not exactly one CBOR item, or nest deeper than 126 levels.
    #[error("{0}")]
    NotWellFormed(ScanError),
    /// A map has a byte string, an array or a map as a key, which the reference cannot read.
    #[error("a map key is a byte string, an array or a map (at {at})")]
    MapKey {
        /// Offset of the key.
        at: usize,
    },
    /// A string of indefinite length, which the reference cannot read.
    #[error("a string has an indefinite length (at {at})")]
    IndefiniteString {
        /// Offset of the string.
        at: usize,
    },
    /// A simple value other than false, true, null and undefined, which the reference cannot read.
    #[error("an unassigned simple value (at {at})")]
    SimpleValue {
        /// Offset of the value.
        at: usize,
    },
}

impl From<ScanError> for PayloadError {
    fn from(error: ScanError) -> Self {
        Self::NotWellFormed(error)
    }
}

/// The CBOR tag of bytes that JavaScript holds in a `Uint8Array` (RFC 8746).
const UINT8_ARRAY: u64 = 64;

impl Payload {
    /// Returns the empty map, which a call without an argument sends.
    pub const fn empty() -> Self {
        Self::from_scanned(Bytes::from_static(&[write::MAP]))
    }

    /// Returns an explicit `null`. Use [`empty`](Self::empty) for an absent value.
    pub const fn null() -> Self {
        Self::from_scanned(Bytes::from_static(&[write::NULL]))
    }

    /// Returns `undefined`, the payload of a received message that has none.
    pub const fn undefined() -> Self {
        Self::from_scanned(Bytes::from_static(&[0xf7]))
    }

    /// Serializes a value, with definite lengths and JavaScript-compatible numbers.
    ///
    /// A top-level `Vec<u8>` or `[u8]` becomes a [byte string](Self::byte_string). Inside another
    /// type, serde encodes it as an array of numbers, which is much slower; use `bytes::Bytes` or
    /// `serde_bytes` there. The first long array of that kind logs a warning.
    ///
    /// # Errors
    ///
    /// Fails if serialization fails, the value nests deeper than 126 levels, or a map key is a byte
    /// string, an array or a map.
    #[inline]
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Result<Self, PayloadError> {
        match draft::as_bytes(value) {
            Some(bytes) => Ok(Self::byte_string(bytes.to_vec())),
            None => Draft::new(value).map(Draft::into_payload),
        }
    }

    /// Returns a value in serde's binary form, if that is a valid payload. Batches derive their keys from it, and hubs have stored those.
    #[doc(hidden)]
    pub fn identity<T: Serialize + ?Sized>(value: &T) -> Option<Self> {
        match draft::as_bytes(value) {
            Some(_) => Self::new(value).ok(),
            None => payload_of(&Value::serialized(value).ok()?).ok(),
        }
    }

    /// Creates a byte string. Above 4 KiB it is sent without copying, unless
    /// [`as_cbor`](Self::as_cbor) or [`decode`](Self::decode) needs contiguous CBOR.
    ///
    /// ```
    /// use nacp_proto::Payload;
    ///
    /// let payload = Payload::byte_string(vec![1, 2, 3]);
    /// assert_eq!(payload.as_cbor(), [0x43, 1, 2, 3]);
    /// assert_eq!(payload.as_byte_string().as_deref(), Some(&[1, 2, 3][..]));
    /// ```
    pub fn byte_string(bytes: impl Into<Bytes>) -> Self {
        Self(Cbor::byte_string(&[], bytes.into()))
    }

    /// Creates a [byte string](Self::byte_string) of `prefix` and then `bytes`. Sending it copies only the prefix.
    ///
    /// ```
    /// # use nacp_proto::Payload;
    /// let payload = Payload::prefixed_byte_string(&[7; 10], vec![7; 5000].into());
    /// assert_eq!(payload.as_byte_string(), Some(vec![7; 5010].into()));
    /// ```
    pub fn prefixed_byte_string(prefix: &[u8], bytes: Bytes) -> Self {
        Self(Cbor::byte_string(prefix, bytes))
    }

    /// Validates and wraps an encoded CBOR item, which is then sent unchanged.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are not one well-formed item of at most 126 levels, or the reference
    /// implementation could not read them (see [`PayloadError`]).
    pub fn from_cbor(cbor: impl Into<Bytes>) -> Result<Self, PayloadError> {
        let cbor = cbor.into();
        portable::check(&cbor)?;
        Ok(Self::from_scanned(cbor))
    }

    /// Rebuilds a received payload from the bytes of [`as_cbor`](Self::as_cbor), for example after storing it.
    ///
    /// Unlike [`from_cbor`](Self::from_cbor), this accepts everything that a peer may send, including items that JavaScript
    /// peers cannot decode, such as a map with an array as its key.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are not exactly one well-formed CBOR item of at most 127 levels.
    pub fn from_received(cbor: impl Into<Bytes>) -> Result<Self, PayloadError> {
        let cbor = cbor.into();
        scan_received(&cbor)?;
        Ok(Self::from_scanned(cbor))
    }

    /// A part of a message that was scanned, or bytes that we wrote.
    pub(crate) const fn from_scanned(cbor: Bytes) -> Self {
        Self(Cbor::Whole(cbor))
    }

    /// An item inside this payload, which lies in its bytes.
    pub(crate) fn part(&self, item: &[u8]) -> Self {
        Self::from_scanned(self.0.whole().slice_ref(item))
    }

    /// Deserializes the payload.
    ///
    /// Byte strings decode with or without tag 64, which the reference implementation adds.
    /// JavaScript typed arrays decode as sequences of numbers. A date decodes as [`EpochMillis`], or
    /// as its ISO 8601 text for a type that takes only a string, such as chrono's `DateTime`. Other
    /// tags are ignored unless the type requests them. For duplicate map keys the last value wins;
    /// above 64 KiB, duplicate struct fields are an error. See [`Payload`] for numbers and empty
    /// maps.
    ///
    /// `T` may be deserialized several times. [`Payload`](Self#values) lists the limits of tagged,
    /// untagged and flattened types.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if the payload is not a valid `T`. A number that is out of range is an
    /// error, never truncated or saturated. The message of [`Unfit`](PayloadReadError::Unfit) starts with the
    /// [path](Self::decode_with_path) of the wrong value.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        self.decode_by(Method::Decode)
    }

    /// Like [`decode`](Self::decode), but every error is [`Unfit`](PayloadReadError::Unfit), so that a number out of range and
    /// invalid UTF-8 name their path too. Use it when a person reads the error.
    ///
    /// ```
    /// # use std::collections::BTreeMap;
    /// let payload = nacp_proto::Payload::new(&BTreeMap::from([("sizes", [1, 300])]))?;
    /// let error = payload.decode_with_path::<BTreeMap<String, Vec<u8>>>().unwrap_err();
    /// assert_eq!(error.to_string(), "sizes[1]: the number does not fit the requested type");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the payload is not a valid `T`. The path has at most 12 steps, and its keys are escaped and shortened. serde reports
    /// no position inside an internally tagged or flattened type, so there the path leads to what contains all values that match
    /// the message. It ends at an untagged enum.
    pub fn decode_with_path<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        self.decode_by(Method::DecodeWithPath)
    }

    /// Decodes a handler's argument, as [`decode_with_path`](Self::decode_with_path) does.
    ///
    /// # Errors
    ///
    /// Also fails for a field that `T` would ignore, if `unknown` refuses those.
    #[inline]
    pub fn decode_argument<T: DeserializeOwned>(
        &self,
        unknown: UnknownFields,
    ) -> Result<T, PayloadReadError> {
        self.decode_by(match unknown {
            UnknownFields::Ignore => Method::DecodeWithPath,
            UnknownFields::Refuse => Method::DecodeStrictly,
        })
    }

    /// Decodes bytes that have not been checked, as [`from_received`](Self::from_received) and [`decode`](Self::decode) would.
    /// Those say why it returns `None`.
    #[doc(hidden)]
    #[inline]
    pub fn try_decode<T: DeserializeOwned>(cbor: &[u8]) -> Option<T> {
        scan_received(cbor).ok()?;
        read::read(cbor, Method::Decode).ok()
    }

    /// Gives the values to a seed that takes any, with dates as their milliseconds. It runs once, so it may have effects.
    #[doc(hidden)]
    pub fn decode_seed<'de, S: de::DeserializeSeed<'de>>(
        &'de self,
        seed: S,
    ) -> Result<S::Value, PayloadReadError> {
        read::read_once(self.as_cbor(), seed)
    }

    #[inline]
    fn decode_by<T: DeserializeOwned>(&self, method: Method) -> Result<T, PayloadReadError> {
        let mut bytes: Option<T> = None;
        if let Ok(bytes) = cast!(&mut bytes, &mut Option<Vec<u8>>) {
            *bytes = self.as_byte_string().map(Vec::from);
        }
        if let Some(bytes) = bytes {
            return Ok(bytes);
        }
        read::read(self.as_cbor(), method)
    }

    /// Deserializes the payload into a dynamic type such as `ciborium::Value`.
    ///
    /// `undefined` becomes null, and tag 64 is removed from byte strings. Other tags are preserved,
    /// including those of integers too large for `Value`, so no number is truncated.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] for invalid UTF-8 or an unassigned simple value.
    pub fn to_value<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        // Values keep a key's every appearance, so the earlier ones go before.
        read::read(&rewrite::rewrite(self.as_cbor())?, Method::ToValue)
    }

    /// Returns the contents if the payload is a byte string, with or without tag 64. Copies only a
    /// string of indefinite length.
    pub fn as_byte_string(&self) -> Option<Bytes> {
        if let Some(bytes) = self.0.contents() {
            return Some(bytes.clone());
        }
        let mut scanner = Scanner::new(self.as_cbor());
        let mut head = scanner.head().ok()?;
        if head.is(Major::Tag) && head.argument == UINT8_ARRAY {
            head = scanner.head().ok()?;
        }
        if !head.is(Major::Bytes) {
            return None;
        }
        if head.is_indefinite() {
            return Some(scanner.string(head).ok()?.into_owned().into());
        }
        Some(self.0.whole().slice(scanner.at()..))
    }

    /// Creates an array of payloads.
    ///
    /// ```
    /// use nacp_proto::Payload;
    ///
    /// let items = [Payload::new("one")?, Payload::new(&2)?];
    /// let array = Payload::array(&items);
    /// assert_eq!(array.decode::<(String, u32)>()?, ("one".into(), 2));
    /// assert!(array.items().eq(items));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn array(items: &[Self]) -> Self {
        let room = items.iter().map(Self::len).sum::<usize>();
        let mut cbor = BytesMut::with_capacity(write::MAX_HEAD + room);
        write::head(&mut cbor, write::ARRAY, items.len() as u64);
        items.iter().for_each(|item| cbor.put_slice(item.as_cbor()));
        Self::from_scanned(cbor.freeze())
    }

    /// Iterates over an array's items without copying. Yields nothing for other payloads.
    pub fn items(&self) -> impl Iterator<Item = Self> {
        let mut scanner = Scanner::new(self.as_cbor());
        let array = scanner.head().ok().filter(|head| head.is(Major::Array));
        let mut done = 0;
        std::iter::from_fn(move || {
            let has_more = scanner.more(array?, done).ok()?;
            done += 1;
            has_more.then(|| Some(self.part(scanner.take_item(MAX_DEPTH).ok()?)))?
        })
    }

    /// Returns a field of a map without copying.
    #[doc(hidden)]
    pub fn field(&self, name: &str) -> Option<Self> {
        let mut scanner = Scanner::new(self.as_cbor());
        let map = scanner.head().ok().filter(|head| head.is(Major::Map))?;
        let wanted = Self::new(name).ok()?;
        let mut done = 0;
        while scanner.more(map, done).ok()? {
            let key = scanner.take_item(MAX_DEPTH).ok()?;
            let value = scanner.take_item(MAX_DEPTH).ok()?;
            if key == wanted.as_cbor() {
                return Some(self.part(value));
            }
            done += 1;
        }
        None
    }

    /// How many items the array has that this is, if its head says so.
    pub(crate) fn array_len(&self) -> Option<u64> {
        let head = Scanner::new(self.as_cbor()).head().ok()?;
        (head.is(Major::Array) && !head.is_indefinite()).then_some(head.argument)
    }

    /// Returns the encoded CBOR.
    #[inline]
    pub fn as_cbor(&self) -> &[u8] {
        self.0.whole()
    }

    /// Returns the encoded CBOR.
    pub fn into_bytes(self) -> Bytes {
        match self.0 {
            Cbor::Whole(cbor) => cbor,
            Cbor::Apart(_) => self.0.whole().clone(),
        }
    }

    /// Returns the same payload, which keeps `guard` until its last clone or slice is dropped.
    #[doc(hidden)]
    #[must_use]
    pub fn with_guard(self, guard: impl Send + 'static) -> Self {
        Self::from_scanned(crate::account::guarded(self.into_bytes(), guard))
    }

    /// The CBOR in two pieces, of which the first is short or empty. Nothing is copied.
    #[inline]
    pub(crate) fn pieces(&self) -> (&[u8], &Bytes) {
        self.0.pieces()
    }

    /// Length of the CBOR in bytes: at least 1.
    #[expect(clippy::len_without_is_empty, reason = "no payload is without a byte")]
    #[inline]
    pub fn len(&self) -> usize {
        let (head, rest) = self.pieces();
        head.len() + rest.len()
    }
}

fn scan_received(cbor: &[u8]) -> Result<(), ScanError> {
    let mut scanner = Scanner::new(cbor);
    // The enclosing message takes one level.
    scanner.skip_item(MAX_DEPTH - 1)?;
    scanner.finish()
}

// These two are not generic, so that the code for `Value` is compiled once.
fn value_of(payload: &Payload) -> Result<Value, PayloadReadError> {
    payload.to_value()
}

fn payload_of(value: &Value) -> Result<Payload, PayloadError> {
    Payload::new(value)
}

/// A nested payload serializes as the value that it contains.
impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value = value_of(self).map_err(ser::Error::custom)?;
        value.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        payload_of(&value).map_err(de::Error::custom)
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.as_cbor() == other.as_cbor()
    }
}

impl Eq for Payload {}

impl Hash for Payload {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_cbor().hash(state);
    }
}

impl Default for Payload {
    /// The [`empty`](Self::empty) map.
    fn default() -> Self {
        Self::empty()
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Payload({} bytes)", self.len())
    }
}

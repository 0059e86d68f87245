mod buffer;
mod cbor;
mod epoch_millis;
mod portable;
mod read;
mod rewrite;
mod wide_integer;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Once;

use bytes::{BufMut, Bytes, BytesMut};
use castaway::cast;
use ciborium::Value;
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use crate::{
    scan::{Head, MAX_DEPTH, Major, ScanError, Scanner},
    write,
};

pub use epoch_millis::EpochMillis;
pub use read::PayloadReadError;

use buffer::Buffer;
use cbor::Cbor;

/// A larger payload is not read a second time.
const MAX_REPAIRED: usize = 64 << 10;

/// What a message carries for its users: one well-formed CBOR item, kept as bytes.
///
/// A payload that came in is carried as the bytes it came in and never encoded again; it is decoded
/// only where somebody asks. Cloning copies no bytes. `Debug` shows the
/// length alone, because payloads carry secrets.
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
/// # Peers written in JavaScript
///
/// The reference implementation has JavaScript's numbers. What its users send and see:
///
/// - It sends an integer that does not fit 32 bits as a 64-bit float, and reads one that takes 64 bits
///   on the wire as a `BigInt`, which JavaScript does not mix with its numbers. So does
///   [`new`](Self::new): a time in milliseconds is a number on both sides. Only beyond ±(2^53 - 1),
///   where a float is not exact, an integer stays one, and is a `BigInt` there.
/// - It sends a float without a fraction as an integer, so `2.0` arrives as `2`.
/// - [`decode`](Self::decode) therefore reads a whole float into an integer type as long as JavaScript
///   holds it exactly, and an integer into a float type if the float holds it exactly. Where the type
///   asks for no kind of number, a float that stands for a wide integer reads as the integer.
/// - It sends `null` and `undefined` as an empty map where the whole payload is one of them. `decode`
///   reads an empty map as nothing if the type asked for takes no map: as `()`, or as `None`.
/// - It reads no map whose keys are byte strings, arrays or maps, no indefinite string and no
///   unassigned simple value. We refuse to make a payload with one.
#[derive(Clone)]
pub struct Payload(Cbor);

/// Why a payload could not be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PayloadError {
    /// The value's own `Serialize` refused.
    #[error("the value cannot be serialized: {message}")]
    Refused {
        /// What it said.
        message: Box<str>,
    },
    /// The bytes are not one CBOR item, or one that nests deeper than 126 levels.
    #[error(transparent)]
    NotWellFormed(#[from] ScanError),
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

/// The CBOR tag of bytes that JavaScript holds in a `Uint8Array` (RFC 8746).
const UINT8_ARRAY: u64 = 64;

impl Payload {
    /// The empty map: what a call without a payload sends.
    pub const fn empty() -> Self {
        Self::from_scanned(Bytes::from_static(&[write::MAP]))
    }

    /// `null`. It stays null, while [`empty`](Self::empty) stands for a payload that nobody gave.
    pub const fn null() -> Self {
        Self::from_scanned(Bytes::from_static(&[0xf6]))
    }

    /// `undefined`: what a message carries whose sender left the payload out.
    pub const fn undefined() -> Self {
        Self::from_scanned(Bytes::from_static(&[0xf7]))
    }

    /// Makes a payload of any serializable value, with definite lengths throughout, and numbers as
    /// JavaScript writes them.
    ///
    /// A `Vec<u8>` or `[u8]` becomes a byte string, as [`byte_string`](Self::byte_string) makes it. Inside of
    /// other types serde makes an array of numbers of them, some hundred times slower; there, use `bytes::Bytes` or
    /// `serde_bytes`. The first long array of bytes that goes out like that is told by a warning.
    ///
    /// # Errors
    ///
    /// If the value refuses to be serialized, nests deeper than 126 levels, or holds what the
    /// reference cannot read: a map key that is a byte string, an array or a map.
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Result<Self, PayloadError> {
        let bytes = cast!(value, &Vec<u8>).map(Vec::as_slice);
        if let Ok(bytes) = bytes.or_else(|value| cast!(value, &[u8])) {
            return Ok(Self::byte_string(bytes.to_vec()));
        }
        let mut cbor = Buffer::new();
        ciborium::into_writer(value, &mut cbor).map_err(|error| PayloadError::Refused {
            message: error.to_string().into(),
        })?;
        let form = portable::check(cbor.filled())?;
        if form.has_bytes_as_numbers {
            warn_of_numbers();
        }
        for at in form.wide_integers {
            wide_integer::write_as_float(cbor.filled(), at);
        }
        if form.is_definite {
            Ok(Self::from_scanned(cbor.freeze()))
        } else {
            Ok(Self::from_scanned(
                rewrite::rewrite(cbor.filled())?.freeze(),
            ))
        }
    }

    /// Makes a byte string. More than 4 KiB are sent from where they lie, and not copied unless somebody
    /// asks for the CBOR in one piece, here or by [`decode`](Self::decode).
    ///
    /// ```
    /// use nacp_proto::Payload;
    ///
    /// let payload = Payload::byte_string(vec![1, 2, 3]);
    /// assert_eq!(payload.as_cbor(), [0x43, 1, 2, 3]);
    /// assert_eq!(payload.as_byte_string().as_deref(), Some(&[1, 2, 3][..]));
    /// ```
    pub fn byte_string(bytes: impl Into<Bytes>) -> Self {
        Self(Cbor::byte_string(bytes.into()))
    }

    /// Takes bytes that are one CBOR item already. They are checked and sent as they are.
    ///
    /// # Errors
    ///
    /// If they are not one well-formed item of at most 126 levels, or hold what the reference cannot
    /// read (see [`PayloadError`]).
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
        let mut scanner = Scanner::new(&cbor);
        // The enclosing message takes one level.
        scanner.skip_item(MAX_DEPTH - 1)?;
        scanner.finish()?;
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

    /// Reads the payload as any deserializable type, from either [`Form`](crate::Form).
    ///
    /// Byte strings read the same with tag 64, which the reference puts before them, and without;
    /// typed arrays of JavaScript read into sequences of numbers, dates into [`EpochMillis`]. Other
    /// tags are passed over where the type asks for none. Of a key that is there twice, the last
    /// counts; in a payload of more than 64 KiB that is an error. How numbers and empty maps of JavaScript read, the page of this type tells.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if the payload is no such value. A number that does not fit the type is
    /// an error, never cut or saturated.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        let mut bytes: Option<T> = None;
        if let Ok(bytes) = cast!(&mut bytes, &mut Option<Vec<u8>>) {
            *bytes = self.as_byte_string().map(Vec::from);
        }
        if let Some(bytes) = bytes {
            return Ok(bytes);
        }
        read::read(self.as_cbor()).or_else(|error| self.decode_loosely().ok_or(error))
    }

    /// The second try, which repairs what strict reading stumbles over; its cost falls on those
    /// payloads alone. It is many times their size, so nobody makes us repair a large one.
    fn decode_loosely<T: DeserializeOwned>(&self) -> Option<T> {
        if self.is_empty_map() {
            return read::read(Self::null().as_cbor()).ok();
        }
        if self.len() > MAX_REPAIRED {
            return None;
        }
        read::read(&rewrite::rewrite(self.as_cbor()).ok()?).ok()
    }

    fn is_empty_map(&self) -> bool {
        let mut scanner = Scanner::new(self.as_cbor());
        let map = |head: Head| head.is(Major::Map);
        scanner
            .head()
            .is_ok_and(|head| map(head) && scanner.more(head, 0) == Ok(false))
    }

    /// Looks at the payload as a value of whatever kind it is, for which `T` is a type like `ciborium::Value`.
    ///
    /// `undefined` reads as null, tag 64 as the bytes under it; other tags are kept, also those of big
    /// integers that no `Value` of an integer holds, so no number is ever cut.
    ///
    /// # Errors
    ///
    /// [`PayloadReadError`] if a text is not UTF-8 or a simple value has no meaning.
    pub fn to_value<T: DeserializeOwned>(&self) -> Result<T, PayloadReadError> {
        // Values keep a key's every appearance, so the earlier ones go before.
        read::read(&rewrite::rewrite(self.as_cbor())?)
    }

    /// The bytes, if the payload is a byte string, with or without tag 64. Nothing is copied, unless
    /// a foreign peer sent the string in chunks.
    pub fn as_byte_string(&self) -> Option<Bytes> {
        if let (&[_, ..], bytes) = self.pieces() {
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

    /// Makes an array of other payloads.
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

    /// The items, if the payload is an array; else there are none. Nothing is copied.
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

    /// How many items the array has that this is, if its head says so.
    pub(crate) fn array_len(&self) -> Option<u64> {
        let head = Scanner::new(self.as_cbor()).head().ok()?;
        (head.is(Major::Array) && !head.is_indefinite()).then_some(head.argument)
    }

    /// The CBOR, as it goes over the wire.
    pub fn as_cbor(&self) -> &[u8] {
        self.0.whole()
    }

    /// The CBOR, as it goes over the wire.
    pub fn into_bytes(self) -> Bytes {
        match self.0 {
            Cbor::Whole(cbor) => cbor,
            Cbor::Apart(_) => self.0.whole().clone(),
        }
    }

    /// The CBOR in two pieces, of which the first is short or empty. Nothing is copied.
    pub(crate) fn pieces(&self) -> (&[u8], &Bytes) {
        self.0.pieces()
    }

    /// Length of the CBOR in bytes: at least 1.
    #[expect(clippy::len_without_is_empty, reason = "no payload is without a byte")]
    pub fn len(&self) -> usize {
        let (head, rest) = self.pieces();
        head.len() + rest.len()
    }
}

/// Somebody sends bytes the slow way. Once is enough to find it.
fn warn_of_numbers() {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(
            "a long list of bytes goes out as an array of numbers: `bytes::Bytes` or `serde_bytes` is some hundred times faster"
        );
    });
}

/// Inside of another type a payload is the value that it holds.
impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value: Value = self.to_value().map_err(ser::Error::custom)?;
        value.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        Self::new(&value).map_err(de::Error::custom)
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

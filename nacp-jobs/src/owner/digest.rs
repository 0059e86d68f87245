//! A digest under which equal values are equal, however they are encoded (specification, 15.3.3).
//!
//! Digests are stored with outcomes and batches derive keys from them, so both canonical forms are part of the record format.

use std::net::{IpAddr, SocketAddr};

use ciborium_ll::{Decoder, Header, simple, tag};
use nacp_proto::{EpochMillis, Payload};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// The tag with which JavaScript encoders mark a `Uint8Array`.
const UINT8_ARRAY: u64 = 64;

const NULL: u8 = 0xf6;
const UNDEFINED: u8 = 0xf7;

/// SHA-256 of the canonical form of an argument.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest([u8; 32]);

impl Digest {
    pub fn of(payload: &Payload) -> Self {
        Self::with(payload.as_cbor(), Equality::Exact)
    }

    /// Returns a digest that is also the same in whichever language the argument was written. It is the [exact](Self::of) one of some
    /// such argument, so a record can hold either.
    pub fn of_any_language(payload: &Payload) -> Self {
        // JavaScript sends no argument as an empty map.
        let is_nothing = matches!(payload.as_cbor(), [NULL | UNDEFINED]);
        let cbor = if is_nothing {
            &[0xa0]
        } else {
            payload.as_cbor()
        };
        Self::with(cbor, Equality::AnyLanguage)
    }

    /// Returns whether this stored digest is that of an argument in a record of 0.2.7, or in one that a caller of 0.2.7 has caused.
    pub(crate) fn is_earlier_form_of(self, argument: &Payload) -> bool {
        let matches = |cbor: Vec<u8>| {
            [Equality::Exact, Equality::AnyLanguage]
                .into_iter()
                .any(|it| Self::with(&cbor, it) == self)
        };
        self == Self::of(argument) || with_binary_forms(argument.as_cbor()).is_some_and(matches)
    }

    fn with(cbor: &[u8], equality: Equality) -> Self {
        let mut hash = Sha256::new();
        // A payload is well-formed and at most 128 levels deep, which bounds the recursion.
        if Input(cbor, equality).item(&mut hash).is_none() {
            hash = Sha256::new_with_prefix(b"?").chain_update(cbor);
        }
        Self(hash.finalize().into())
    }

    /// Returns its first 128 bits.
    pub(crate) fn prefix(self) -> u128 {
        u128::from_be_bytes(std::array::from_fn(|index| self.0[index]))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Equality {
    Exact,
    AnyLanguage,
}

#[derive(Clone, Copy)]
struct Input<'a>(&'a [u8], Equality);

impl<'a> Input<'a> {
    fn header(&mut self) -> Option<Header> {
        Decoder::from(&mut self.0).pull().ok()
    }

    /// Returns whether a container has another element, and consumes the break that ends it.
    fn has_next(&mut self, left: &mut Option<usize>) -> bool {
        match (left, self.0) {
            (Some(0), _) => false,
            (Some(left), _) => {
                *left -= 1;
                true
            }
            (None, [0xff, rest @ ..]) => {
                self.0 = rest;
                false
            }
            (None, _) => true,
        }
    }

    fn string(&mut self, len: Option<usize>) -> Option<std::borrow::Cow<'a, [u8]>> {
        if let Some(len) = len {
            return self.0.split_off(..len).map(Into::into);
        }
        let mut whole = Vec::new();
        while let Header::Bytes(len) | Header::Text(len) = self.header()? {
            whole.extend_from_slice(self.0.split_off(..len?)?);
        }
        Some(whole.into())
    }

    fn item(&mut self, hash: &mut Sha256) -> Option<()> {
        let mut ahead = *self;
        if self.1 == Equality::AnyLanguage && ahead.respelled_item(hash).is_some() {
            *self = ahead;
            return Some(());
        }
        match self.header()? {
            Header::Positive(n) => integer(hash, false, &n.to_be_bytes()),
            Header::Negative(n) => integer(hash, true, &n.to_be_bytes()),
            Header::Float(x) => float(hash, x),
            Header::Simple(simple::UNDEFINED) => hash.update([b's', simple::NULL]),
            Header::Simple(value) => hash.update([b's', value]),
            Header::Bytes(len) => field(hash, b'b', &self.string(len)?),
            Header::Text(len) => field(hash, b't', &self.string(len)?),
            Header::Tag(UINT8_ARRAY) => self.item(hash)?,
            Header::Tag(sign @ (tag::BIGPOS | tag::BIGNEG)) => {
                let Header::Bytes(len) = self.header()? else {
                    return None;
                };
                integer(hash, sign == tag::BIGNEG, &self.string(len)?);
            }
            Header::Tag(number) => {
                field(hash, b'#', &number.to_be_bytes());
                self.item(hash)?;
            }
            Header::Array(mut left) => {
                hash.update(b"[");
                while self.has_next(&mut left) {
                    self.item(hash)?;
                }
                hash.update(b"]");
            }
            Header::Map(left) => self.map(left, hash)?,
            Header::Break => return None,
        }
        Some(())
    }

    fn map(&mut self, mut left: Option<usize>, hash: &mut Sha256) -> Option<()> {
        // The last of two equal keys wins, as it does when the map is decoded.
        let mut entries = std::collections::BTreeMap::new();
        while self.has_next(&mut left) {
            let key = self.quoted_key().or_else(|| self.digest())?;
            let is_absent =
                self.1 == Equality::AnyLanguage && matches!(self.0, [NULL | UNDEFINED, ..]);
            entries.insert(key, self.digest()?);
            if is_absent {
                entries.remove(&key);
            }
        }
        field(hash, b'{', &(entries.len() as u64).to_be_bytes());
        for (key, value) in entries {
            hash.update(key);
            hash.update(value);
        }
        Some(())
    }

    /// Hashes an item that another language spells differently. For any other it hashes nothing, and returns `None`.
    fn respelled_item(&mut self, hash: &mut Sha256) -> Option<()> {
        match *self.0.first()? {
            // Rust has sent a UUID as its bytes.
            0x78 => {
                let text = self.0.split_off(..38)?.strip_prefix(&[0x78, 36])?;
                let is_canonical = !text.iter().any(u8::is_ascii_uppercase);
                let uuid = Uuid::try_parse_ascii(text).ok().filter(|_| is_canonical)?;
                field(hash, b'b', uuid.as_bytes());
            }
            // JSON has bytes as an array.
            0x80..0xa0 => field(hash, b'b', &self.byte_array()?),
            0xc1 => {
                self.header()?;
                float(hash, self.millis()? as f64);
            }
            // An `f32` has more digits than the number that JSON or JavaScript has for it.
            0xf9..=0xfb => {
                let exact = self.number().filter(|it| it.fract() != 0.0)?;
                let single = Some(exact as f32).filter(|it| f64::from(*it) == exact)?;
                // With more digits, two doubles that people write, such as 2500000.75 and 2500000.8, would be equal.
                let decimal: f64 = format!("{exact:.5e}").parse().ok()?;
                float(hash, Some(decimal).filter(|it| *it as f32 == single)?);
            }
            _ => return None,
        }
        Some(())
    }

    fn byte_array(&mut self) -> Option<Vec<u8>> {
        let Header::Array(mut left) = self.header()? else {
            return None;
        };
        let mut bytes = Vec::new();
        while self.has_next(&mut left) {
            let number = self.number()?;
            bytes.push(Some(number as u8).filter(|it| f64::from(*it) == number)?);
        }
        Some(bytes)
    }

    /// Reads what follows the tag of a date.
    fn millis(&mut self) -> Option<i64> {
        Some(EpochMillis::from_seconds(self.number()?)?.0)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "no other item is a number")]
    fn number(&mut self) -> Option<f64> {
        match self.header()? {
            Header::Positive(n) => Some(n as f64),
            Header::Negative(n) => Some(-1.0 - n as f64),
            Header::Float(x) => Some(x),
            _ => None,
        }
    }

    /// Consumes a key that JSON has as text, and returns the digest of that.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other keys stay as they are"
    )]
    fn quoted_key(&mut self) -> Option<[u8; 32]> {
        let mut ahead = Some(*self).filter(|it| it.1 == Equality::AnyLanguage)?;
        let text = match ahead.header()? {
            Header::Positive(n) => n.to_string(),
            Header::Negative(n) => (-1 - i128::from(n)).to_string(),
            Header::Float(x) => x.to_string(),
            Header::Simple(value @ (simple::FALSE | simple::TRUE)) => {
                (value == simple::TRUE).to_string()
            }
            Header::Tag(1) => ahead.millis()?.to_string(),
            _ => return None,
        };
        *self = ahead;
        let mut hash = Sha256::new();
        field(&mut hash, b't', text.as_bytes());
        Some(hash.finalize().into())
    }

    fn digest(&mut self) -> Option<[u8; 32]> {
        let mut hash = Sha256::new();
        self.item(&mut hash)?;
        Some(hash.finalize().into())
    }
}

/// Replaces each text that spells a UUID or an address with serde's binary form of that, which Rust has sent up to 0.2.7.
/// Returns `None` if there is no such text.
fn with_binary_forms(cbor: &[u8]) -> Option<Vec<u8>> {
    let (mut input, mut out) = (Input(cbor, Equality::Exact), Vec::new());
    while let start @ [_, ..] = input.0 {
        let (header, mut binary) = (input.header()?, None);
        if let Header::Text(Some(len)) = header {
            let text = str::from_utf8(input.0.split_off(..len)?);
            binary = text.ok().and_then(binary_form);
        } else if let Header::Bytes(Some(len)) = header {
            input.0.split_off(..len)?;
        }
        let unchanged = &start[..start.len() - input.0.len()];
        out.extend_from_slice(binary.as_ref().map_or(unchanged, Payload::as_cbor));
    }
    (out != cbor).then_some(out)
}

fn binary_form(text: &str) -> Option<Payload> {
    // Capitals count here, unlike in a digest: a program may have parsed them, and sent the bytes.
    if let Ok(uuid) = text.parse::<Hyphenated>() {
        return Some(Payload::byte_string(Vec::from(
            uuid.into_uuid().into_bytes(),
        )));
    }
    match text.parse::<IpAddr>() {
        Ok(ip) => Payload::identity(&ip),
        Err(_) => Payload::identity(&text.parse::<SocketAddr>().ok()?),
    }
}

fn field(hash: &mut Sha256, kind: u8, bytes: &[u8]) {
    hash.update([kind]);
    hash.update((bytes.len() as u64).to_be_bytes());
    hash.update(bytes);
}

/// As in CBOR, the magnitude of a negative integer n is -1 - n.
fn integer(hash: &mut Sha256, is_negative: bool, magnitude: &[u8]) {
    let zeros = magnitude.iter().take_while(|byte| **byte == 0).count();
    field(
        hash,
        if is_negative { b'-' } else { b'+' },
        &magnitude[zeros..],
    );
}

fn float(hash: &mut Sha256, x: f64) {
    if x.is_nan() {
        hash.update(b"n");
    } else if x.fract() == 0.0 && x.abs() < u128::MAX as f64 {
        let magnitude = x.abs() as u128 - u128::from(x < 0.0);
        integer(hash, x < 0.0, &magnitude.to_be_bytes());
    } else {
        field(hash, b'f', &x.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(cbor: &str) -> Digest {
        Digest::of(&Payload::from_received(hex::decode(cbor).unwrap()).unwrap())
    }

    #[test]
    fn encodings_have_one_digest_exactly_if_their_values_are_equal() {
        let values: &[&[&str]] = &[
            &["181e", "19001e", "f94f80", "fb403e000000000000", "c242001e"],
            &["381d", "f9cf80", "c3411d"],
            &["00", "f90000", "f98000", "c240"],
            &["20", "f9bc00"],
            &["f93e00", "fb3ff8000000000000"],
            &["f97e00", "fb7ff8000000000001"],
            &["f97c00"],
            &["f6", "f7"],
            &["426162", "5f41614162ff", "d840426162"],
            &["626162", "7f61616162ff"],
            &["820102", "9f0102ff"],
            &["820201"],
            &["82810102"],
            &["81820102"],
            &["a201020304", "a203040102", "bf03040102ff", "a3010903040102"],
            &["a201040302"],
            &["a182010203"],
            &["c1181e"],
            &["80"],
            &["a0"],
        ];
        let numbered = values.iter().enumerate();
        let all = numbered.flat_map(|(n, same)| same.iter().map(move |cbor| (n, cbor)));
        for (n, a) in all.clone() {
            for (m, b) in all.clone() {
                assert_eq!(of(a) == of(b), n == m, "{a} and {b}");
            }
        }
    }

    #[test]
    fn an_argument_has_one_digest_in_every_language() {
        let uuid = "00000000-0000-0000-0000-0000000000ab";
        let [lower, upper] =
            [uuid, &uuid.to_uppercase()].map(|it| format!("7824{}", hex::encode(it)));
        // The first of each is the one whose exact digest they share.
        let values: &[&[&str]] = &[
            &["a0", "f6", "f7", "a16161f6", "a16161f7", "a26161016161f6"],
            &["a16161a0", "a16161a16162f6"],
            &["81f6"],
            &["40", "80"],
            &[
                "a1613102",
                "a10102",
                "a1f93c0002",
                "a1c1fb3f50624dd2f1a9fc02",
            ],
            &["a1622d3102", "a12002"],
            &["a1647472756502", "a1f502"],
            &["1903e8", "c101", "c1f93c00"],
            &["01"],
            &["6131"],
            &["420102", "820102", "9f01f94000ff"],
            &["8201190100"],
            &["820120"],
            &["fb3fb999999999999a", "fa3dcccccd"],
            &["fa4a189683"],
            &["50000000000000000000000000000000ab", &lower],
            &[&upper],
        ];
        for same in values {
            for cbor in *same {
                let payload = Payload::from_received(hex::decode(cbor).unwrap()).unwrap();
                assert_eq!(Digest::of_any_language(&payload), of(same[0]), "{cbor}");
            }
        }
    }

    #[test]
    fn a_digest_of_the_binary_form_matches_only_the_same_value() {
        let value = |port| {
            let socket = SocketAddr::from(([1, 2, 3, 4], port));
            (socket, socket.ip(), None::<u8>, "text")
        };
        let binary = Payload::identity(&value(1)).unwrap();
        for stored in [Digest::of(&binary), Digest::of_any_language(&binary)] {
            let matches =
                [1, 2].map(|port| stored.is_earlier_form_of(&Payload::new(&value(port)).unwrap()));
            assert_eq!(matches, [true, false]);
        }
    }

    #[test]
    fn the_canonical_form_is_stable() {
        let form = b"[+\0\0\0\0\0\0\0\x01\x1et\0\0\0\0\0\0\0\x02ab]";
        assert_eq!(of("82181e626162"), Digest(Sha256::digest(form).into()));
    }
}

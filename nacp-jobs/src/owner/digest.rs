//! A digest under which equal values are equal, however they are encoded (specification, 15.3.3).
//!
//! Digests are stored with outcomes, so the canonical form is part of the record format.

use ciborium_ll::{Decoder, Header, simple, tag};
use nacp_proto::Payload;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The tag with which JavaScript encoders mark a `Uint8Array`.
const UINT8_ARRAY: u64 = 64;

/// SHA-256 of the canonical form of an argument.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digest([u8; 32]);

impl Digest {
    pub(crate) fn of(payload: &Payload) -> Self {
        let mut hash = Sha256::new();
        // A payload is well-formed and at most 128 levels deep, which bounds the recursion.
        if Input(payload.as_cbor()).item(&mut hash).is_none() {
            hash = Sha256::new_with_prefix(b"?").chain_update(payload.as_cbor());
        }
        Self(hash.finalize().into())
    }

    /// Returns its first 128 bits.
    pub(crate) fn prefix(self) -> u128 {
        u128::from_be_bytes(std::array::from_fn(|index| self.0[index]))
    }
}

struct Input<'a>(&'a [u8]);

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
            entries.insert(self.digest()?, self.digest()?);
        }
        field(hash, b'{', &(entries.len() as u64).to_be_bytes());
        for (key, value) in entries {
            hash.update(key);
            hash.update(value);
        }
        Some(())
    }

    fn digest(&mut self) -> Option<[u8; 32]> {
        let mut hash = Sha256::new();
        self.item(&mut hash)?;
        Some(hash.finalize().into())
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
    fn the_canonical_form_is_stable() {
        let form = b"[+\0\0\0\0\0\0\0\x01\x1et\0\0\0\0\0\0\0\x02ab]";
        assert_eq!(of("82181e626162"), Digest(Sha256::digest(form).into()));
    }
}

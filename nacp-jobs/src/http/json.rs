//! Converts between JSON and payloads. It builds no tree, which could take thirty times the memory of its text.

mod literals;

use std::hash::{DefaultHasher, Hasher as _};
use std::{fmt, io};

use ciborium_ll::{Decoder, Encoder, Header, simple};
use hashbrown::HashSet;
use nacp_proto::{Draft, Payload};
use serde::Deserializer;
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};

use super::Problem;
use crate::decimal;
use literals::Literals;

/// A message and the mark of a resubmission take the other two levels.
const MAX_DEPTH: u8 = 126;

/// The bytes that a conversion may write before it asks for more.
const STEP: usize = 64 << 10;

/// Is asked before an output grows to so many bytes, and again after each 64 KiB. Its refusal ends the conversion.
pub type Reserve<'a> = &'a mut dyn FnMut(u64) -> Result<(), Problem>;

/// Converts a request's body. An empty one stands for no argument.
///
/// # Errors
///
/// Fails unless it is JSON of at most 126 levels without a repeated field, its integers fit an `i128` or a `u128`, floats
/// [carry](decimal::carries) its other numbers, and `reserve` allows the result.
pub fn read(body: &[u8], reserve: Reserve<'_>) -> Result<Payload, Problem> {
    // Windows programs write a byte order mark, which a parser may ignore (RFC 8259, section 8.1).
    let body = body.trim_prefix("\u{feff}".as_bytes());
    if body.is_empty() {
        return Ok(Payload::empty());
    }
    let invalid = |why: &dyn fmt::Display| Problem::malformed(format!("invalid JSON: {why}"));
    let mut json = serde_json::Deserializer::from_slice(body);
    let mut output = Output::new(reserve, body.len());
    let writer = CborWriter {
        cbor: &mut output,
        literals: &mut Literals::new(body),
        depth: 0,
    };
    let written = writer.deserialize(&mut json).and_then(|()| json.end());
    let cbor = output.finish(written.map_err(|why| invalid(&why)))?;
    Payload::from_cbor(cbor).map_err(|why| invalid(&why))
}

/// Converts a result, a progress update or an error's value.
///
/// # Errors
///
/// Fails if it has a float that is not finite, a CBOR tag or a map key that cannot be text, or if `reserve` does not allow the result.
pub fn write(payload: &Payload, reserve: Reserve<'_>) -> Result<Vec<u8>, Problem> {
    if let Some(float) = non_finite(payload.as_cbor()) {
        return Err(Problem::answer_lost(format!("JSON has no {float}")));
    }
    let mut output = Output::new(reserve, payload.len());
    let written = payload.decode_seed(JsonWriter(&mut output));
    output.finish(written.map_err(Problem::answer_lost))
}

/// Returns the first float that `serde_json` would write as `null`.
fn non_finite(mut cbor: &[u8]) -> Option<f64> {
    loop {
        let header = Decoder::from(&mut cbor).pull().ok()?;
        if let Header::Float(float) = header
            && !float.is_finite()
        {
            return Some(float);
        }
        if let Header::Bytes(Some(length)) | Header::Text(Some(length)) = header {
            cbor = cbor.get(length..)?;
        }
    }
}

/// A buffer that grows only with permission. Either form of a value can be several times as long as the other.
struct Output<'a> {
    bytes: Vec<u8>,
    allowed: usize,
    reserve: Reserve<'a>,
    refusal: Option<Problem>,
}

impl<'a> Output<'a> {
    fn new(reserve: Reserve<'a>, expected: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(expected.min(STEP)),
            allowed: STEP,
            reserve,
            refusal: None,
        }
    }

    fn finish(self, written: Result<(), Problem>) -> Result<Vec<u8>, Problem> {
        self.refusal.map_or(written, Err).map(|()| self.bytes)
    }
}

impl io::Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let total = self.bytes.len() + bytes.len();
        if total > self.allowed {
            if let Err(refusal) = (self.reserve)(total as u64) {
                self.refusal = Some(refusal);
                return Err(io::ErrorKind::OutOfMemory.into());
            }
            self.allowed = total + STEP;
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Appends any value as JSON.
struct JsonWriter<W>(W);

impl<'de, W: io::Write> DeserializeSeed<'de> for JsonWriter<W> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        serde_transcode::transcode(deserializer, &mut serde_json::Serializer::new(self.0))
            .map_err(de::Error::custom)
    }
}

/// Appends the value that it visits. `serde_transcode` cannot do this: ciborium would quote an error again at each level, which
/// doubles its size.
struct CborWriter<'a, 'j, W> {
    cbor: &'a mut W,
    literals: &'a mut Literals<'j>,
    depth: u8,
}

impl<'j, W: io::Write> CborWriter<'_, 'j, W> {
    fn push<E: de::Error>(&mut self, header: Header) -> Result<(), E> {
        let mut encoder = Encoder::from(&mut *self.cbor);
        encoder.push(header).map_err(E::custom)
    }

    fn open<E: de::Error>(&mut self, header: Header) -> Result<(), E> {
        if self.depth == MAX_DEPTH {
            return Err(E::custom("it is nested more than 126 levels deep"));
        }
        self.push(header)
    }

    /// Appends an integer that needs more than 64 bits with its sign.
    fn push_wide<E: de::Error>(&mut self, digits: &str) -> Result<(), E> {
        let draft = match (digits.parse::<i128>(), digits.parse::<u128>()) {
            (Ok(integer), _) => Draft::new(&integer),
            (_, Ok(integer)) => Draft::new(&integer),
            _ => {
                let error = "an integer exceeds 128 bits (a float needs a point or an exponent)";
                return Err(E::custom(error));
            }
        };
        let draft = draft.map_err(E::custom)?;
        self.cbor.write_all(draft.as_cbor()).map_err(E::custom)
    }

    const fn child(&mut self) -> CborWriter<'_, 'j, W> {
        CborWriter {
            cbor: self.cbor,
            literals: self.literals,
            depth: self.depth + 1,
        }
    }
}

impl<'de, W: io::Write> DeserializeSeed<'de> for CborWriter<'_, '_, W> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de, W: io::Write> Visitor<'de> for CborWriter<'_, '_, W> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON")
    }

    fn visit_unit<E: de::Error>(mut self) -> Result<(), E> {
        self.push(Header::Simple(simple::NULL))
    }

    fn visit_bool<E: de::Error>(mut self, value: bool) -> Result<(), E> {
        let value = if value { simple::TRUE } else { simple::FALSE };
        self.push(Header::Simple(value))
    }

    fn visit_u64<E: de::Error>(mut self, value: u64) -> Result<(), E> {
        self.literals.count();
        self.push(Header::Positive(value))
    }

    fn visit_i64<E: de::Error>(mut self, value: i64) -> Result<(), E> {
        self.literals.count();
        let negative = Header::Negative(!value as u64);
        self.push(u64::try_from(value).map_or(negative, Header::Positive))
    }

    fn visit_f64<E: de::Error>(mut self, value: f64) -> Result<(), E> {
        self.literals.count();
        match self.literals.latest() {
            // `serde_json` passes an integer beyond 64 bits as a float.
            Some(text) if decimal::is_integer(text) => self.push_wide(text),
            Some(text) if !decimal::carries(value, text) => Err(E::custom(format_args!(
                "a float would round {text:.64} to {value:?} (shorten it, or send a string)"
            ))),
            _ => self.push(Header::Float(value)),
        }
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<(), E> {
        let mut encoder = Encoder::from(self.cbor);
        encoder.text(value, None).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        self.open(Header::Array(None))?;
        while items.next_element_seed(self.child())?.is_some() {}
        self.push(Header::Break)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
        self.open(Header::Map(None))?;
        // The names themselves would take several times the memory of the body.
        let mut hashes = HashSet::new();
        while let Some(name) = entries.next_key::<String>()? {
            let mut hasher = DefaultHasher::new();
            hasher.write(name.as_bytes());
            if !hashes.insert(hasher.finish()) {
                let error = format!("the field `{name:.64}` appears twice");
                return Err(de::Error::custom(error));
            }
            self.child().visit_str::<A::Error>(&name)?;
            entries.next_value_seed(self.child())?;
        }
        self.push(Header::Break)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_at_the_deepest_level_stays_short() {
        let json = "[".repeat(126) + "x";
        let detail = "invalid JSON: expected value at line 1 column 127";
        assert_eq!(
            read(json.as_bytes(), &mut |_| Ok(())),
            Err(Problem::malformed(detail))
        );

        let tagged = [[0x81; 120].as_slice(), &[0xd8, 99, 0]].concat();
        let problem = write(&Payload::from_cbor(tagged).unwrap(), &mut |_| Ok(())).unwrap_err();
        assert_eq!(problem.status, 500);
        assert!(problem.detail.len() < 200, "{}", problem.detail);
    }

    #[test]
    fn an_output_grows_only_with_permission() {
        let mut asked = Vec::new();
        let mut reserve = |bytes| {
            asked.push(bytes);
            match bytes < 150_000 {
                true => Ok(()),
                false => Err(Problem::unavailable("full")),
            }
        };
        let floats = format!("[{}0]", "0.1,".repeat(30_000));
        let refusal = Problem::unavailable("full");
        assert_eq!(read(floats.as_bytes(), &mut reserve), Err(refusal.clone()));
        let escaped = Payload::new(&"\0".repeat(40_000)).unwrap();
        assert_eq!(write(&escaped, &mut reserve), Err(refusal));
        assert_eq!(asked, [65_539, 131_077, 196_615, 65_539, 131_077, 196_615]);
    }
}

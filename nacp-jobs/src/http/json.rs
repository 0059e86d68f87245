//! Converts between JSON and payloads, within a budget of memory.

use std::{fmt, io};

use ciborium_ll::{Decoder, Header};
use nacp_proto::Payload;
use serde::Deserializer;
use serde::de::{self, DeserializeSeed};

use super::Problem;
use crate::json::{Bounds, MAX_DEPTH, to_cbor};

const BOUNDS: Bounds = Bounds {
    depth: MAX_DEPTH,
    wide_integer: |_| None,
};

/// The bytes that a conversion may write before it asks for more.
const STEP: usize = 64 << 10;

/// Is asked before an output grows to so many bytes, and again after each 64 KiB. Its refusal ends the conversion.
pub type Reserve<'a> = &'a mut dyn FnMut(u64) -> Result<(), Problem>;

/// Converts a request's body. An empty one stands for no argument.
///
/// # Errors
///
/// Fails unless it is JSON of at most 126 levels without a repeated field, its integers fit an `i128` or a `u128`, floats
/// carry its other numbers, and `reserve` allows the result.
pub fn read(body: &[u8], reserve: Reserve<'_>) -> Result<Payload, Problem> {
    // Windows programs write a byte order mark, which a parser may ignore (RFC 8259, section 8.1).
    let body = body.trim_prefix("\u{feff}".as_bytes());
    if body.is_empty() {
        return Ok(Payload::empty());
    }
    let invalid = |why: &dyn fmt::Display| Problem::malformed(format!("invalid JSON: {why}"));
    let json = str::from_utf8(body).map_err(|why| invalid(&why))?;
    let mut output = Output::new(reserve, body.len());
    let written = to_cbor(json, BOUNDS, &mut output);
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

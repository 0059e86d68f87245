//! Converts checkpoints between a program's text and the value that any other worker reads.

use bytes::Bytes;
use ciborium::Value;
use ciborium::tag::Required;
use nacp::proto::{Payload, PayloadError};

use super::non_finite;
use crate::value::{self, Json};

/// The registered CBOR tag for JSON text in a byte string. Version 0.2.1 stored every checkpoint under it.
const EMBEDDED_JSON: u64 = 262;

/// The text of a checkpoint, which may contain the words of [`non_finite`].
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Checkpoint(Bytes);

impl Checkpoint {
    pub(super) fn new(json: impl Into<Bytes>) -> Self {
        Self(json.into())
    }

    /// Reads a stored checkpoint, which a library worker may also have written. Without one, it is `null`.
    pub(super) fn restore(stored: Option<Payload>) -> Self {
        let stored = stored.unwrap_or_else(Payload::null);
        if let Ok(Value::Tag(EMBEDDED_JSON, inner)) = stored.to_value()
            && let Value::Bytes(json) = *inner
        {
            return Self::new(json);
        }
        Self::new(non_finite::untag(&Json::new(&stored).to_string()))
    }

    /// Returns the value to store. A text that has no value is embedded, so that a command can still resume from it.
    pub(super) fn to_payload(&self) -> Result<Payload, PayloadError> {
        let text = String::from_utf8_lossy(&self.0);
        match value::payload(&non_finite::tag(&text)) {
            // A program that writes `$float` may be unable to read the bare word that it would get back.
            Ok(payload) if !text.contains(r#""$float""#) => Ok(payload),
            Ok(_) | Err(_) => Payload::new(&Required::<_, EMBEDDED_JSON>(&self.0)),
        }
    }

    pub(super) fn json(&self) -> &[u8] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_restored_as_written() {
        for json in [
            "null",
            "[NaN,Infinity]",
            "-Infinity",
            r#"{"z":1.0,"a":340282366920938463463374607431768211455}"#,
            r#"{"$bytes":1}"#,
            r#"{"$bytes":"00ff"}"#,
            r#"{"$bytes":"no digits"}"#,
            r#"{"$float":"inf"}"#,
            r#"{"a":3.14159265358979323846}"#,
            r#"{"a":1,"a":2}"#,
            r#"[1e999,"\udc80"]"#,
        ] {
            let stored = Payload::new(&Checkpoint::new(json).to_payload().unwrap()).unwrap();
            let restored = Checkpoint::restore(Some(stored.decode().unwrap()));
            assert_eq!(restored, Checkpoint::new(json));
        }
    }

    #[test]
    fn library_workers_and_commands_share_plain_values() {
        let stored = Payload::new(&(1, "a", 2.0)).unwrap();
        let text = Checkpoint::new(r#"[1,"a",2.0]"#);
        assert_eq!(text.to_payload().unwrap(), stored);
        assert_eq!(Checkpoint::restore(Some(stored)), text);
        assert_eq!(Checkpoint::restore(None).json(), b"null");
    }

    #[test]
    fn a_checkpoint_of_0_2_1_is_restored_byte_for_byte() {
        let stored = Payload::from_cbor(&b"\xd9\x01\x06\x49[1.50, 2]"[..]).unwrap();
        assert_eq!(Checkpoint::restore(Some(stored)).json(), b"[1.50, 2]");
    }
}

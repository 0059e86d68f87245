use std::any::type_name;

use ciborium::tag::Required;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::read;

/// The name of the newtype by which the payload's serializer recognises a date.
pub(super) const NAME: &str = "$nacp::EpochMillis";

/// A Unix timestamp in milliseconds, which corresponds to a JavaScript `Date`.
///
/// In a payload it is CBOR tag 1, with seconds as an integer or a float. Decoding rounds to the
/// nearest millisecond. Human-readable formats use the plain number.
///
/// ```
/// use nacp_proto::{EpochMillis, Payload};
///
/// let payload = Payload::new(&EpochMillis(1_700_000_000_123))?;
/// assert_eq!(payload.decode::<EpochMillis>()?, EpochMillis(1_700_000_000_123));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// Beyond ±4.3 × 10^15 ms (about 139 000 years) a float of seconds can lose a millisecond. A payload then has the plain number, and
/// other binary formats fail. Deserializing fails for an invalid `Date`, and if the value overflows an `i64`.
#[doc(alias("Date", "timestamp"))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(clippy::exhaustive_structs, reason = "a number with a unit")]
pub struct EpochMillis(pub i64);

impl EpochMillis {
    /// Returns the content of the tag, if that can hold this moment.
    pub(super) fn seconds(self) -> Option<impl Serialize + use<>> {
        // The reference reads an integer of 64 bits as a BigInt, of which it makes no Date.
        if self.0 % 1000 == 0 && u32::try_from(self.0 / 1000).is_ok() {
            return Some(Seconds::Whole(self.0 / 1000));
        }
        let seconds = self.0 as f64 / 1000.0;
        (Self::from_seconds(seconds)? == self).then_some(Seconds::Float(seconds))
    }

    /// Rounds to the nearest millisecond. Returns `None` for NaN, and if that overflows.
    pub fn from_seconds(seconds: f64) -> Option<Self> {
        const TWO_TO_63: f64 = 9_223_372_036_854_775_808.0;
        let millis = (seconds * 1000.0).round();
        (-TWO_TO_63..TWO_TO_63)
            .contains(&millis)
            .then_some(Self(millis as i64))
    }
}

impl Serialize for EpochMillis {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.serialize_newtype_struct(NAME, &self.0);
        }
        match self.seconds() {
            Some(seconds) => Required::<_, 1>(seconds).serialize(serializer),
            None => Err(ser::Error::custom("the date is too far from 1970")),
        }
    }
}

impl<'de> Deserialize<'de> for EpochMillis {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The buffer of `serde_with` repeats what a payload says at a tag, but holds the number.
        if deserializer.is_human_readable() || type_name::<D>().starts_with("serde_with::") {
            let millis = i64::deserialize(deserializer)?;
            read::count_millis();
            return Ok(Self(millis));
        }
        let Required(seconds) = Required::<Seconds, 1>::deserialize(deserializer)?;
        let millis = match seconds {
            Seconds::Whole(seconds) => seconds.checked_mul(1000).map(Self),
            Seconds::Float(seconds) => Self::from_seconds(seconds),
        };
        millis.ok_or_else(|| de::Error::custom("the date is invalid or out of range"))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Seconds {
    Whole(i64),
    Float(f64),
}

//! The ways in which a value may have been written.

use ciborium::Value;
use nacp_proto::{EpochMillis, Payload, PayloadError};
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Current,
    /// The default of 0.2.7. `the_binary_form_is_that_of_the_recording` compares the two.
    Binary,
    /// The readable form of 0.2.7, with the keys and dates of JSON.
    Quoted,
}

impl Form {
    pub(crate) const ALL: [Self; 3] = [Self::Current, Self::Binary, Self::Quoted];

    pub(crate) fn encode(self, value: &impl Serialize) -> Result<Payload, PayloadError> {
        let current = Payload::new(value)?;
        match self {
            Self::Current => Ok(current),
            Self::Binary => Payload::identity(value).map_or_else(|| Self::Quoted.encode(value), Ok),
            Self::Quoted => Payload::new(&quoted(current.to_value().unwrap())),
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all others stay")]
fn quoted(value: Value) -> Value {
    let key = |key| match quoted(key) {
        Value::Integer(integer) => i128::from(integer).to_string().into(),
        Value::Bool(boolean) => boolean.to_string().into(),
        other => other,
    };
    match value {
        Value::Tag(1, _) => {
            let date: EpochMillis = Payload::new(&value).unwrap().decode().unwrap();
            date.0.into()
        }
        Value::Array(items) => Value::Array(items.into_iter().map(quoted).collect()),
        Value::Map(entries) => Value::Map(
            entries
                .into_iter()
                .map(|it| (key(it.0), quoted(it.1)))
                .collect(),
        ),
        other => other,
    }
}

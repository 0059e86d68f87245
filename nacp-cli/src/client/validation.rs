//! Validates an argument against the JSON Schema that its handler declares.

use nacp::Payload;
use nacp::monitor::Entry;
use serde_json::Value;

use super::offers::{read, shape};
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;

/// Whether a peer that says what it takes would take this.
pub(crate) fn check(entry: &Entry, argument: &Payload) -> Result<(), Failure> {
    let Some(schema) = read(entry.argument.as_deref()) else {
        return Ok(());
    };
    // What JSON lacks no schema describes, and what is wrong with the schema the peer has to know.
    let Ok(given) = argument.decode::<Value>() else {
        return Ok(());
    };
    let Ok(validator) = jsonschema::validator_for(&schema) else {
        return Ok(());
    };
    // An empty map stands for nothing, too.
    let is_nothing = given.as_object().is_some_and(serde_json::Map::is_empty);
    if is_nothing && validator.is_valid(&Value::Null) {
        return Ok(());
    }
    let Err(error) = validator.validate(&given) else {
        return Ok(());
    };
    let place = error.instance_path().to_string();
    let at = if place.is_empty() {
        String::new()
    } else {
        format!(" at {place}")
    };
    let message = format!("the argument does not match the schema{at}: {error}");
    let takes = format!("{} takes {}", entry.name, shape(&schema));
    let failure = Failure::new(Exit::SaidNo, "call", "processor-rejected", escaped(message));
    Err(failure.hint(escaped(takes)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_argument_is_checked_as_far_as_the_peer_says_what_it_takes() {
        let schema =
            json!({"type": "object", "properties": {"a": {"type": "number"}}, "required": ["a"]});
        let entry = |schema: &str| Entry {
            name: "add".into(),
            argument: Some(schema.into()),
            ..Entry::default()
        };
        let add = entry(&schema.to_string());
        let argument = |value| Payload::new(&value).unwrap();
        assert!(check(&add, &argument(json!({"a": 1}))).is_ok());
        let wrong = check(&add, &argument(json!({"a": "x"}))).unwrap_err();
        assert!(wrong.message.contains("at /a"), "{}", wrong.message);
        assert_eq!(wrong.hint.as_deref(), Some("add takes {a: number}"));
        assert!(check(&entry(r#"{"type":"null"}"#), &Payload::empty()).is_ok());
        assert!(check(&entry("no schema"), &Payload::empty()).is_ok());
        assert!(check(&Entry::default(), &Payload::empty()).is_ok());
    }
}

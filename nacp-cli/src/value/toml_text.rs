//! Reads the text of a configuration file.

use nacp::Payload;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{ValueError, payload};
use crate::error::password::mask;

/// Parses TOML. An error gives the line and the key but not the line's text, which may hold a password.
pub(crate) fn from_toml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let mut message = error.message().trim_end().to_owned();
        if message.starts_with("invalid type: string")
            && let Some((_, expected)) = message.rsplit_once(", expected ")
        {
            message = format!("found a string, expected {expected}");
        }
        let value = error.span().and_then(|span| text.get(span)?.parse().ok());
        let values = match value {
            Some(toml::Value::Array(values)) => values,
            value => Vec::from_iter(value),
        };
        for value in values.iter().filter_map(toml::Value::as_str) {
            message = mask(&message, value);
        }
        let Some(before) = error.span().and_then(|span| text.get(..span.start)) else {
            return message;
        };
        let number = before.split('\n').count();
        let line = before.rsplit('\n').next().unwrap_or_default();
        if text
            .lines()
            .nth(number - 1)
            .is_some_and(|line| line.contains(['\u{a0}', '“', '”']))
        {
            message.push_str("; the line contains a no-break space or a curly quote");
        }
        match line.split_once('=').filter(|(key, _)| !key.contains(':')) {
            Some((key, _)) => format!("line {number}: `{}`: {message}", key.trim()),
            None => format!("line {number}: {message}"),
        }
    })
}

/// Converts a value as `call` would its JSON equivalent. Dates and times become RFC 3339 strings.
pub(crate) fn to_payload(value: toml::Value) -> Result<Payload, ValueError> {
    payload(&to_json(value).to_string())
}

fn to_json(value: toml::Value) -> serde_json::Value {
    match value {
        toml::Value::String(text) => text.into(),
        toml::Value::Integer(number) => number.into(),
        toml::Value::Float(number) if number.is_finite() => number.into(),
        toml::Value::Float(number) => json!({"$float": number.to_string()}),
        toml::Value::Boolean(flag) => flag.into(),
        toml::Value::Datetime(time) => time.to_string().into(),
        toml::Value::Array(items) => items.into_iter().map(to_json).collect(),
        toml::Value::Table(table) => {
            let entries = table.into_iter();
            entries.map(|(key, value)| (key, to_json(value))).collect()
        }
    }
}

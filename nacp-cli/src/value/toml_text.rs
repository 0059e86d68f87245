//! Reads the text of a configuration file.

use serde::de::DeserializeOwned;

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

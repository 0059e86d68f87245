//! Splits a URL into parameters, by libpq's grammar.

use std::collections::HashMap;

use percent_encoding::percent_decode_str;

use crate::postgres::error::{Fault, invalid};

/// Decoded values by parameter name. A password need not be UTF-8.
pub(super) type Values = HashMap<&'static str, Vec<u8>>;

/// Parses `postgres://USER:PASSWORD@HOST:PORT,…/DATABASE?NAME=VALUE&…`, in which each part is optional and a later value replaces
/// an earlier one. `known` looks up a parameter's name.
pub(super) fn parse(url: &str, known: fn(&str) -> Option<&'static str>) -> Result<Values, Fault> {
    let Some(("postgres" | "postgresql", rest)) = url.split_once("://") else {
        return Err(invalid("the URL must start with postgres://"));
    };
    let (base, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (credentials, location) = base.rsplit_once('@').unwrap_or(("", base));
    // Part of the password would be taken for a host name, which is resolved and logged.
    let is_value = |part: &str| {
        base.contains('/')
            && part
                .split_once('=')
                .and_then(|(name, _)| known(name))
                .is_some()
    };
    if credentials.contains(['@', '/'])
        || query
            .split('&')
            .any(|part| part.contains('@') && !is_value(part))
    {
        return Err(invalid(
            "the URL is ambiguous: in credentials and parameters, write @ as %40, / as %2F and ? as %3F",
        ));
    }
    // It would become part of a database or user name, which errors show.
    let mut parts = query
        .split('&')
        .filter(|part| !part.starts_with("password=") && !part.starts_with("sslpassword="))
        .chain([location]);
    if parts.any(|part| part.to_ascii_lowercase().contains("password=")) {
        return Err(invalid(
            "the URL is invalid: write its password as ?password=… or &password=…",
        ));
    }

    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (servers, database) = location.split_once('/').unwrap_or((location, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) =
        servers.split(',').map(server).collect::<Result<_, _>>()?;
    let mut values = Values::new();
    for (name, value) in [
        ("user", user),
        ("password", password),
        ("host", &hosts.join(",")),
        ("port", &ports.join(",")),
        ("dbname", database),
    ] {
        if !value.is_empty() {
            values.insert(name, decode(name, value)?);
        }
    }
    add_query(&mut values, query, known)?;
    Ok(values)
}

/// Splits `HOST:PORT` or `[ADDRESS]:PORT`.
fn server(text: &str) -> Result<(&str, &str), Fault> {
    let Some(bracketed) = text.strip_prefix('[') else {
        return Ok(text.split_once(':').unwrap_or((text, "")));
    };
    bracketed
        .split_once("]:")
        .or_else(|| Some((bracketed.strip_suffix(']')?, "")))
        .ok_or_else(|| invalid("invalid value for `host`: write an IPv6 address as [ADDRESS]:PORT"))
}

fn add_query(
    values: &mut Values,
    query: &str,
    known: fn(&str) -> Option<&'static str>,
) -> Result<(), Fault> {
    let mut follows_password = false;
    for part in query.split('&').filter(|part| !part.is_empty()) {
        let (name, value) = part.split_once('=').unzip();
        let name = percent_decode_str(name.unwrap_or(part)).decode_utf8_lossy();
        let (name, value) = match (known(&name), &*name, value) {
            // libpq refuses an empty mode. It must at least not hide an earlier one, or `PGSSLMODE`.
            (Some("sslmode"), _, Some("")) => continue,
            (Some(name), _, Some(value)) => (name, value),
            // These two older spellings must not cancel a request for verification.
            (None, "ssl", Some("true")) | (None, "requiressl", Some("1")) => {
                if values
                    .get("sslmode")
                    .is_some_and(|mode| mode.starts_with(b"verify"))
                {
                    continue;
                }
                ("sslmode", "require")
            }
            (None, "requiressl", Some("0")) => continue,
            // The offending parameter may be the rest of the password.
            _ if follows_password => {
                return Err(invalid(
                    "the URL is invalid: check the parameters after its password, and write & in a password as %26",
                ));
            }
            (None, "ssl" | "requiressl", _) => {
                return Err(invalid(format!("invalid value for `{name}`: use sslmode")));
            }
            (Some(name), _, None) => return Err(invalid(format!("`{name}` needs a value"))),
            (None, _, Some(_)) => return Err(invalid(format!("unknown parameter `{name}`"))),
            (None, _, None) => return Err(invalid("write each parameter as NAME=VALUE")),
        };
        follows_password |= name.ends_with("password");
        values.insert(name, decode(name, value)?);
    }
    Ok(())
}

/// Unlike libpq, this keeps a `%` that starts no escape.
fn decode(name: &str, value: &str) -> Result<Vec<u8>, Fault> {
    let value: Vec<u8> = percent_decode_str(value).collect();
    if value.contains(&0) {
        return Err(invalid(format!("`{name}` must not contain %00")));
    }
    Ok(value)
}

//! Parses the values of the configuration file, with the parsers that flags use.

use std::fmt::Display;
use std::time::Duration;

use hyper::Uri;
use nacp::AppId;
use nacp::connection::OverflowPolicy;
use nacp::hub::Rate;
use nacp::net::IpRange;
use nacp::transport::Address;
use serde::{Deserialize, Deserializer, de};

use crate::client::target::{Place, address_to_listen_on};
use crate::client::tls::TlsArgs;
use crate::value;

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or a whole number")]
enum Scalar {
    Text(String),
    Number(i64),
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
enum List {
    One(String),
    Many(Vec<String>),
}

pub(super) fn scalar<'de, D: Deserializer<'de>, T, E: Display>(
    source: D,
    parse: fn(&str) -> Result<T, E>,
) -> Result<Option<T>, D::Error> {
    let text = match Scalar::deserialize(source)? {
        Scalar::Text(text) => text,
        Scalar::Number(number) => number.to_string(),
    };
    parse(&text).map(Some).map_err(de::Error::custom)
}

pub(super) fn strings<'de, D: Deserializer<'de>>(source: D) -> Result<Vec<String>, D::Error> {
    Ok(match List::deserialize(source)? {
        List::One(text) => vec![text],
        List::Many(texts) => texts,
    })
}

fn list<'de, D: Deserializer<'de>, T, E: Display>(
    source: D,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<Vec<T>, D::Error> {
    let items = strings(source)?.into_iter();
    items
        .map(|text| parse(&text).map_err(de::Error::custom))
        .collect()
}

pub(super) fn name<'de, D: Deserializer<'de>>(source: D) -> Result<Option<AppId>, D::Error> {
    scalar(source, str::parse)
}

pub(super) fn size<'de, D: Deserializer<'de>>(source: D) -> Result<Option<u64>, D::Error> {
    scalar(source, value::size::size)
}

pub(super) fn duration<'de, D: Deserializer<'de>>(source: D) -> Result<Option<Duration>, D::Error> {
    scalar(source, value::duration::duration)
}

pub(super) fn rate<'de, D: Deserializer<'de>>(source: D) -> Result<Option<Rate>, D::Error> {
    scalar(source, str::parse)
}

pub(super) fn overflow<'de, D: Deserializer<'de>>(
    source: D,
) -> Result<Option<OverflowPolicy>, D::Error> {
    scalar(source, value::overflow::overflow)
}

pub(super) fn address<'de, D: Deserializer<'de>>(source: D) -> Result<Option<Address>, D::Error> {
    scalar(source, |text| {
        address_to_listen_on(text.trim_prefix("http://"))
    })
}

pub(super) fn listeners<'de, D: Deserializer<'de>>(source: D) -> Result<Vec<Place>, D::Error> {
    list(source, Place::to_listen_on)
}

pub(super) fn ranges<'de, D: Deserializer<'de>>(source: D) -> Result<Vec<IpRange>, D::Error> {
    list(source, str::parse)
}

pub(super) fn origins<'de, D: Deserializer<'de>>(source: D) -> Result<Vec<String>, D::Error> {
    list(source, |text| {
        let is_origin =
            |uri: Uri| uri.scheme().is_some() && uri.path() == "/" && !text.contains('*');
        (text == "*" || text.parse().is_ok_and(is_origin))
            .then(|| text.to_owned())
            .ok_or("expected `*` or an origin such as https://example.org")
    })
}

/// Returns whether a name has no `*`, except as in a service's job `api/*:export`.
pub(super) fn is_exact(name: &str) -> bool {
    name.matches('*').count() == usize::from(nacp::internal::split_service(name).is_some())
}

/// A list of job or ability names. `train*` is refused because it would silently match nothing.
pub(super) fn names<'de, D: Deserializer<'de>>(source: D) -> Result<Option<Vec<String>>, D::Error> {
    permissions(source, is_exact)
}

/// As [`names`], but a service is offered by its prefix, not job by job.
pub(super) fn offers<'de, D: Deserializer<'de>>(
    source: D,
) -> Result<Option<Vec<String>>, D::Error> {
    permissions(source, |text| !text.trim_end_matches("/*").contains('*'))
}

fn permissions<'de, D: Deserializer<'de>>(
    source: D,
    is_valid: fn(&str) -> bool,
) -> Result<Option<Vec<String>>, D::Error> {
    let names = list(source, |text| {
        (text == "*" || is_valid(text))
            .then(|| text.to_owned())
            .ok_or("expected exact names, or `*` for all")
    });
    names.map(Some)
}

pub(super) fn tls<'de, D: Deserializer<'de>>(source: D) -> Result<TlsArgs, D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Section {
        #[serde(flatten)]
        tls: TlsArgs,
    }
    Section::deserialize(source).map(|section| section.tls)
}

/// Resets a setting to its `running` value, and returns whether it differed.
pub(super) fn keep<T: Clone + PartialEq>(new: &mut T, running: &T) -> bool {
    std::mem::replace(new, running.clone()) != *running
}

//! A stored call and its encoding (specification, 19.5.3).

use std::fmt;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use nacp::service::DetachedCall;
use nacp::{AppId, Headers, Payload};
use uuid::Uuid;

/// The header in which every attempt carries its [`CallId`]. A server can read it without this crate.
pub const ID_HEADER: &str = "spool-id";

const TO_ANY: u8 = 1;
const HAS_TIMEOUT: u8 = 2;
const HAS_HEADERS: u8 = 4;
const HAS_ERROR: u8 = 8;
const WAS_MOVED: u8 = 16;

/// The id of a spooled call, which is the same in every attempt. It displays as a UUID.
///
/// Its 122 random bits come from the operating system when the record is stored, so cloned and restored devices do not repeat ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(Uuid);

impl CallId {
    pub(crate) const fn new(random: [u8; 16]) -> Self {
        Self(uuid::Builder::from_random_bytes(random).into_uuid())
    }

    /// Puts the id into an encoded record.
    pub(crate) fn stamp(self, body: &mut [u8]) {
        body[..16].copy_from_slice(self.0.as_bytes());
    }

    /// Reads the id from a request's headers. Returns `None` if the call was not spooled, or came through a NASDK app.
    pub fn of(headers: &Headers) -> Option<Self> {
        Uuid::try_parse(headers.get(ID_HEADER)?).ok().map(Self)
    }
}

impl fmt::Display for CallId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for CallId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Where calls go. Each destination has its own files, caps, window and order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Destination {
    /// A named app.
    App(AppId),
    /// Any app that has an ability.
    #[non_exhaustive]
    Any {
        /// The ability.
        name: String,
        /// The app or name prefix to which the choice is confined.
        among: Option<AppId>,
    },
}

impl Destination {
    pub(crate) fn of(call: &DetachedCall) -> Self {
        let any = || Self::Any {
            name: call.name.to_string(),
            among: call.among.clone(),
        };
        call.to.clone().map_or_else(any, Self::App)
    }

    /// Returns the app, if it names one.
    pub const fn app(&self) -> Option<&AppId> {
        match self {
            Self::App(app) => Some(app),
            Self::Any { .. } => None,
        }
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::App(app) => app.fmt(f),
            Self::Any { name, among: None } => write!(f, "any app with {name}"),
            Self::Any {
                name,
                among: Some(among),
            } => write!(f, "any of {among} with {name}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Record {
    pub(crate) id: CallId,
    pub(crate) call: DetachedCall,
    /// Why it is a dead letter.
    pub(crate) error: Option<String>,
    /// Whether it keeps failing, and was moved to the end of its queue to free a segment.
    pub(crate) was_moved: bool,
}

impl Record {
    pub(crate) const fn new(id: CallId, call: DetachedCall) -> Self {
        Self {
            id,
            call,
            error: None,
            was_moved: false,
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let call = &self.call;
        let flags = [
            (call.to.is_none(), TO_ANY),
            (call.timeout.is_some(), HAS_TIMEOUT),
            (!call.headers.is_empty(), HAS_HEADERS),
            (self.error.is_some(), HAS_ERROR),
            (self.was_moved, WAS_MOVED),
        ];
        let mut body = Vec::with_capacity(64 + call.argument.as_cbor().len());
        body.put_slice(self.id.0.as_bytes());
        body.put_u8(flags.iter().filter(|it| it.0).map(|it| it.1).sum());
        let app = call.to.as_ref().or(call.among.as_ref());
        put_text(&mut body, app.map_or("", AppId::as_str));
        put_text(&mut body, &call.name);
        if let Some(timeout) = call.timeout {
            let millis = timeout.as_nanos().div_ceil(1_000_000);
            put_number(&mut body, millis.try_into().unwrap_or(u64::MAX));
        }
        if !call.headers.is_empty() {
            put_number(&mut body, call.headers.len() as u64);
            for (name, value) in &call.headers {
                put_text(&mut body, name);
                put_text(&mut body, value);
            }
        }
        if let Some(error) = &self.error {
            put_text(&mut body, error);
        }
        body.put_slice(call.argument.as_cbor());
        body
    }

    /// Returns the bytes that its error takes, which the caps do not count.
    pub(crate) fn error_len(&self) -> u32 {
        let mut text = Vec::new();
        self.error
            .iter()
            .for_each(|error| put_text(&mut text, error));
        text.len() as u32
    }

    /// As [`error_len`](Self::error_len), for an encoded record.
    pub(crate) fn error_len_of(body: &[u8]) -> u32 {
        let has_error = body.get(16).is_some_and(|flags| flags & HAS_ERROR != 0);
        let record = has_error.then(|| Self::decode(body)).flatten();
        record.map_or(0, |it| it.error_len())
    }

    pub(crate) fn decode(mut body: &[u8]) -> Option<Self> {
        let body = &mut body;
        let id = CallId(Uuid::from_u128(body.try_get_u128().ok()?));
        let flags = body.try_get_u8().ok()?;
        let app = match take_text(body)? {
            "" => None,
            app => Some(AppId::new(app).ok()?),
        };
        let mut call = DetachedCall::new(None, take_text(body)?, Payload::empty());
        match flags & TO_ANY {
            0 => call.to = Some(app?),
            _ => call.among = app,
        }
        if flags & HAS_TIMEOUT != 0 {
            call.timeout = Some(Duration::from_millis(take_number(body)?));
        }
        if flags & HAS_HEADERS != 0 {
            for _ in 0..take_number(body)? {
                let (name, value) = (take_text(body)?, take_text(body)?);
                call.headers.insert(name.to_owned(), value.to_owned());
            }
        }
        let error = match flags & HAS_ERROR {
            0 => None,
            _ => Some(take_text(body)?.to_owned()),
        };
        call.argument = Payload::from_received(Bytes::copy_from_slice(body)).ok()?;
        Some(Self {
            id,
            call,
            error,
            was_moved: flags & WAS_MOVED != 0,
        })
    }
}

/// Writes unsigned LEB128.
fn put_number(body: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        body.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    body.put_u8(number as u8);
}

fn take_number(body: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = body.try_get_u8().ok()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn put_text(body: &mut Vec<u8>, text: &str) {
    put_number(body, text.len() as u64);
    body.put_slice(text.as_bytes());
}

fn take_text<'a>(body: &mut &'a [u8]) -> Option<&'a str> {
    let len = usize::try_from(take_number(body)?).ok()?;
    str::from_utf8(body.split_off(..len)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn full_record() -> Record {
        let mut call = DetachedCall::new(None, "ré", Payload::new(&7).unwrap());
        call.among = Some(AppId::new("w/*").unwrap());
        call.timeout = Some(Duration::from_millis(300));
        call.headers.insert("k".into(), "v".into());
        let mut record = Record::new(CallId::new([0; 16]), call);
        (record.error, record.was_moved) = (Some("no".into()), true);
        record
    }

    #[test]
    fn a_record_with_every_field_has_the_specified_bytes() {
        let expected = b"\0\0\0\0\0\0\x40\0\x80\0\0\0\0\0\0\0\x1f\x03w/*\x03r\xc3\xa9\xac\x02\x01\x01k\x01v\x02no\x07";
        assert_eq!(full_record().encode(), expected);
        assert_eq!(Record::decode(expected), Some(full_record()));
    }

    #[test]
    fn no_prefix_of_a_record_decodes() {
        let body = full_record().encode();
        assert!((0..body.len()).all(|len| Record::decode(&body[..len]).is_none()));
    }

    #[test]
    fn a_timeout_is_rounded_up_to_a_millisecond_and_saturates() {
        let stored = |timeout| {
            let mut record = full_record();
            record.call.timeout = Some(timeout);
            Record::decode(&record.encode()).unwrap().call.timeout
        };
        let expected = [1, u64::MAX].map(|millis| Some(Duration::from_millis(millis)));
        assert_eq!(
            [Duration::from_nanos(1), Duration::MAX].map(stored),
            expected
        );
    }
}

//! Tells an app's current messages from late ones: copies of requests that may have moved, and the ACKs and responses of another
//! instance (specification, 9.2.13 and 9.2.14).

use nacp_proto::{Body, Decoded, EnvelopeRef, Instance, MessageId, MessageType, Payload};
use serde::{Deserialize, Serialize};

use crate::extra_keys::extend;
use crate::farewell::ENVELOPE;
use crate::out::{self, Tag};
use crate::peer::RECEIPT;
use crate::record::Record;

/// The app keeps the list for the whole session.
const MAX_OPEN: usize = 256;
/// The encoded size of one of our ids, rounded up.
const ID_BYTES: u64 = 40;
/// The most that a received id takes, with the longest text.
const ID_COST: u64 = (size_of::<MessageId>() + MessageId::MAX_BYTES) as u64;

/// What the app's introductions and its responses to ours have said. Each stays true for the rest of its session.
#[derive(Debug)]
pub(crate) struct CurrentMessages {
    since: f64,
    listed: Option<Listed>,
    /// `None` if the app does not tag its ids.
    tag: Option<Tag>,
    /// Whether the app's link belongs to another user than ours does (20.3.10).
    is_of_other_user: bool,
}

/// The app no longer sends a request whose `t` is lower.
#[derive(Serialize, Deserialize)]
struct Since {
    since: f64,
}

/// Of the requests whose `t` is below `until`, the app sends only those in `open`.
#[derive(Debug, Serialize, Deserialize)]
struct Listed {
    until: f64,
    open: Vec<MessageId>,
}

impl CurrentMessages {
    pub(super) const ALL: Self = Self {
        since: f64::NEG_INFINITY,
        listed: None,
        tag: None,
        is_of_other_user: false,
    };

    /// Adds the requests of an outbox to an introduction or its response, whose message may have `max_bytes`.
    pub(crate) fn describe<'a>(
        payload: &Payload,
        requests: impl Iterator<Item = &'a Record>,
        now: f64,
        max_bytes: u64,
    ) -> Option<Payload> {
        let time_of =
            |request: Option<&Record>| request.map_or(Some(now), |it| out::read(&it.encoded)?.time);
        let mut requests = requests.peekable();
        let since = time_of(requests.peek().copied())?;
        let payload = extend(payload, &Since { since })?;
        let room = max_bytes.saturating_sub((payload.len() + ENVELOPE) as u64);
        let count = (room / ID_BYTES).min(MAX_OPEN as u64) as usize;
        let open: Vec<_> = requests
            .by_ref()
            .take(count)
            .map(|it| it.id.clone())
            .collect();
        if open.is_empty() {
            return Some(payload);
        }
        let until = time_of(requests.next())?;
        extend(&payload, &Listed { until, open })
    }

    pub(super) fn read(&mut self, instance: Instance, id: &MessageId, response: &Payload) {
        self.tag = Some(Tag::of(instance)).filter(|tag| tag.is_in(id));
        self.read_requests(response);
    }

    pub(super) fn read_requests(&mut self, payload: &Payload) {
        if let Ok(Since { since }) = payload.decode() {
            self.since = self.since.max(since);
        }
        if let Ok(listed) = payload.decode::<Listed>()
            && listed.open.len() <= MAX_OPEN
            && self
                .listed
                .as_ref()
                .is_none_or(|it| it.until < listed.until)
        {
            self.listed = Some(listed);
        }
    }

    pub(super) const fn mark_previous_user(&mut self) {
        self.is_of_other_user = true;
    }

    /// `is_about_route` marks a `no-route` and the response to an introduction, which need not come from this instance.
    pub(crate) fn is_late(&self, decoded: &Decoded, is_about_route: bool) -> bool {
        let EnvelopeRef { id, time, .. } = decoded.envelope();
        // A predecessor would settle a replay that is lost, or that its successor starts.
        let is_answer = match decoded.body() {
            Some(Body::Ack { parent_id, .. }) => *parent_id != RECEIPT,
            Some(Body::Response(_)) => !is_about_route && !out::is_aside(id),
            Some(_) | None => false,
        };
        if is_answer {
            return id.sequence().is_some() && self.tag.is_some_and(|tag| !tag.is_in(id));
        }
        let is_unlisted = |time| {
            self.listed
                .as_ref()
                .is_some_and(|it| time < it.until && !it.open.contains(id))
        };
        let kind = decoded.message_type();
        if kind == Some(MessageType::Subscribe) {
            return self.is_of_other_user;
        }
        let is_old = time.is_some_and(|time| time < self.since || is_unlisted(time));
        (is_old || self.is_of_other_user)
            && kind == Some(MessageType::Request)
            && !out::is_aside(id)
    }

    pub(super) fn cost(&self) -> u64 {
        self.listed
            .as_ref()
            .map_or(0, |it| it.open.len() as u64 * ID_COST)
    }
}

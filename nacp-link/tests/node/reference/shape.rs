//! The message fields that must match the recording.

use std::collections::HashMap;

use bytes::Bytes;
use nacp_proto::{Body, Message, Payload, PeerInfo};

use super::recording::Conn;

pub(crate) fn show((link, number): &Conn) -> String {
    format!("{link} {number}")
}

pub(crate) fn decode(bytes: &Bytes) -> Option<Message> {
    Message::decode(bytes).ok()?.into_message()
}

pub(crate) fn is_beat(message: &Message) -> bool {
    matches!(&message.body, Body::Request { target, .. } if target.as_deref() == Some("NApp.heartbeat"))
}

/// What a node asks of itself, since the reference does not tell what it needs to know: whether it is
/// known after a return, and who is behind a gateway (specification, sections 9 and 11).
pub(crate) fn is_question(message: &Message, ids: &HashMap<String, String>) -> bool {
    let ours = message.id.to_text();
    let is_known = ids.values().any(|known| *known == ours.as_str());
    match &message.body {
        Body::Subscribe { target_sub_name } => target_sub_name.starts_with("nacp:sentinel"),
        Body::Unsubscribe { target_sub_id } => {
            let target = target_sub_id.to_text();
            !is_known && !ids.values().any(|known| *known == target.as_str())
        }
        Body::Request { target, .. } => !is_known && target.as_deref() == Some("NApp.introduce"),
        _ => false,
    }
}

pub(crate) fn replace(bytes: &mut [u8], from: &[u8], to: &[u8]) {
    let mut at = 0;
    while at + from.len() <= bytes.len() {
        if &bytes[at..at + from.len()] == from {
            bytes[at..at + from.len()].copy_from_slice(to);
            at += from.len();
        } else {
            at += 1;
        }
    }
}

/// Everything of a message that must be as recorded: not its own id, its time, and our own keys.
pub(crate) fn shape(message: &Message) -> String {
    let way = format!("{} > {}", message.from, message.to);
    let what = match &message.body {
        Body::Register(register) => format!("register gateway {}", register.info.is_gateway),
        Body::Unregister => "unregister".to_owned(),
        Body::Subscribe { target_sub_name } => format!("subscribe {target_sub_name}"),
        Body::Unsubscribe { target_sub_id } => format!("unsubscribe {target_sub_id}"),
        Body::Request {
            kind,
            target,
            payload,
            ..
        } => {
            format!("request {kind} {target:?} {}", value(payload))
        }
        Body::Response(response) => {
            let payload = &response.payload;
            let payload = match PeerInfo::from_payload(payload) {
                Ok(info) => format!("gateway {}", info.is_gateway),
                Err(_) if PeerInfo::from_introduction(payload).is_ok() => "declarations".to_owned(),
                Err(_) => value(payload),
            };
            format!(
                "response {} {:?} {:?} {payload}",
                response.parent_id, response.outcome, response.kind
            )
        }
        Body::Signal { parent_id, signal } => {
            let payload = message.body.payload().map(value).unwrap_or_default();
            format!("signal {parent_id} {} {payload}", signal.kind())
        }
        Body::Notify {
            parent_id,
            target_sub_name,
            hit_sub_name,
            payload,
            ..
        } => format!(
            "notify {parent_id} {target_sub_name} {hit_sub_name} {}",
            value(payload)
        ),
        Body::Ack { parent_id, .. } => format!("ack {parent_id}"),
    };
    format!("{way} {what}")
}

/// The value of a payload; its bytes if nobody can read it.
pub(crate) fn value(payload: &Payload) -> String {
    payload.to_value::<ciborium::Value>().map_or_else(
        |_| format!("{:02x?}", payload.as_cbor()),
        |value| format!("{value:?}"),
    )
}

//! Conversion of reports to event payloads (specification, section 13).

use ciborium::Value;
use nacp_bus::EventBus;
use nacp_link::{Interest, MessageReport, PeerId, Report, Subject};
use nacp_proto::{MessageType, Payload};

const MESSAGE_REPORTS: [MessageReport; 13] = [
    MessageReport::RouteError,
    MessageReport::AckWarning,
    MessageReport::AckError,
    MessageReport::ResponseError,
    MessageReport::NotifyError,
    MessageReport::BacklogWarning,
    MessageReport::RequestError,
    MessageReport::SignalError,
    MessageReport::SubscribeError,
    MessageReport::MessageError,
    MessageReport::InboundError,
    MessageReport::GatewaySuccess,
    MessageReport::GatewayError,
];

/// Returns the set of reports that have a listener.
pub(crate) fn interest<T: 'static>(bus: &EventBus<T>) -> Interest {
    let mut interest = Interest::NONE;
    let mut want = |name: &str, kind: Interest| {
        if bus.has_listener(name) {
            interest = interest.union(kind);
        }
    };
    want(Report::PEER_CONNECT, Interest::PEERS);
    want(Report::PEER_DISCONNECT, Interest::PEERS);
    want(Report::PEER_ERROR, Interest::PEERS);
    want(Report::APP, Interest::APPS);
    want(Report::REGISTER_ERROR, Interest::REGISTERS);
    want(Report::REGISTER_WARNING, Interest::REGISTERS);
    for kind in MESSAGE_REPORTS {
        want(kind.as_str(), Interest::message(kind));
    }
    for kind in MessageType::ALL {
        let (inbound, outbound) = (Interest::inbound(Some(kind)), Interest::outbound(kind));
        want(&format!("nacp:inbound:{kind}"), inbound);
        want(&format!("nacp:outbound:{kind}"), outbound);
    }
    // The names of unknown types are not known beforehand; one stands for all.
    want("nacp:inbound:unknown", Interest::inbound(None));
    interest
}

/// The payload of a report.
pub(crate) fn to_payload(report: &Report) -> Payload {
    Payload::new(&map(fields(report))).unwrap_or_default()
}

/// Its keys, each with its value if there is one.
fn fields(report: &Report) -> Vec<(&'static str, Option<Value>)> {
    match report {
        Report::PeerConnect { peer } | Report::PeerDisconnect { peer } => {
            vec![("peerId", id(Some(peer)))]
        }
        Report::PeerError { peer, reason } => {
            vec![("peerId", id(Some(peer))), ("reason", text(reason))]
        }
        Report::Inbound { peer, subject } => {
            vec![("fromPeerId", id(Some(peer))), ("msg", head(subject))]
        }
        Report::Outbound { peer, subject } => {
            vec![("toPeerId", id(peer.as_ref())), ("msg", head(subject))]
        }
        Report::App {
            app,
            reason,
            cause,
            is_gateway,
            resumed,
        } => vec![
            ("appId", text(app.as_str())),
            ("reason", text(reason.as_str())),
            ("cause", text(&format!("{cause:?}"))),
            ("isGateway", Some((*is_gateway).into())),
            ("resumed", resumed.map(Value::from)),
        ],
        Report::RegisterError { peer, from, reason } => vec![
            ("fromPeerId", id(peer.as_ref())),
            ("from", from.as_ref().and_then(|from| text(from.as_str()))),
            ("reason", text(reason.as_str())),
        ],
        Report::RegisterWarning { app, reason } => {
            vec![
                ("appId", text(app.as_str())),
                ("reason", text(reason.as_str())),
            ]
        }
        Report::Message {
            peer,
            subject,
            reason,
            ..
        } => vec![
            ("toPeerId", id(peer.as_ref())),
            ("msg", head(subject)),
            ("reason", text(reason.as_str())),
        ],
        _ => Vec::new(),
    }
}

fn text(text: &str) -> Option<Value> {
    Some(text.into())
}

fn id(peer: Option<&PeerId>) -> Option<Value> {
    Some(format!("{:?}", peer?).into())
}

/// The head of a message: its payload is not repeated.
fn head(subject: &Subject) -> Option<Value> {
    let envelope = &subject.envelope;
    let fields = [
        ("type", text(&subject.type_name)),
        ("id", text(&envelope.id.to_text())),
        ("from", text(envelope.from.as_str())),
        ("to", text(envelope.to.as_str())),
        ("t", envelope.time.map(Value::from)),
    ];
    Some(map(fields))
}

fn map(fields: impl IntoIterator<Item = (&'static str, Option<Value>)>) -> Value {
    let fields = fields.into_iter();
    let entries = fields.filter_map(|(name, value)| Some((name.into(), value?)));
    Value::Map(entries.collect())
}

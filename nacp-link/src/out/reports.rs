//! Counters, log events and reports. A report is built only if the application has enabled it.

use std::time::Instant;

use nacp_proto::{AppId, Decoded, Encoded, Envelope, Message, MessageId, MessageType, Text};

use super::warnings::LOG;
use super::{Out, read};
use crate::report::{Interest, MessageReport, Reason, Report, Subject};
use crate::{DialError, Event, LinkChange, LinkState, PeerId};

impl Out {
    pub(crate) const fn set_interest(&mut self, interest: Interest) {
        self.interest = interest;
    }

    fn report(&mut self, report: Report) {
        self.tell(Event::Report(report));
    }

    /// Returns whether to log a warning about a refused or faulty peer.
    pub(crate) fn may_warn(&mut self) -> bool {
        self.warnings.admit(self.now)
    }

    fn report_peer(&mut self, report: Report) {
        if self.interest.contains(Interest::PEERS) {
            self.report(report);
        }
    }

    pub(crate) fn connected(&mut self, peer: PeerId) {
        tracing::debug!(target: LOG, ?peer, "{}", Report::PEER_CONNECT);
        self.report_peer(Report::PeerConnect { peer });
    }

    pub(crate) fn disconnected(&mut self, peer: PeerId) {
        tracing::debug!(target: LOG, ?peer, "{}", Report::PEER_DISCONNECT);
        self.report_peer(Report::PeerDisconnect { peer });
    }

    pub(crate) fn peer_error(&mut self, peer: PeerId, reason: &'static str) {
        if self.may_warn() {
            tracing::warn!(target: LOG, ?peer, reason, "{}", Report::PEER_ERROR);
        }
        self.report_peer(Report::PeerError { peer, reason });
    }

    /// As [`peer_error`](Self::peer_error), without a warning: a load balancer resets such a connection every few seconds.
    pub(crate) fn port_check(&mut self, peer: PeerId, reason: &'static str) {
        tracing::debug!(target: LOG, ?peer, reason, "{}", Report::PEER_ERROR);
        self.report_peer(Report::PeerError { peer, reason });
    }

    #[inline]
    pub(crate) fn inbound(&mut self, peer: PeerId, decoded: &Decoded) {
        let message_type = decoded.message_type();
        tracing::debug!(target: LOG, ?peer, ?message_type, id = %decoded.envelope().id, from = %decoded.envelope().from, "inbound");
        self.totals.received(message_type);
        if self.interest.contains(Interest::inbound(message_type)) {
            let subject = Box::new(decoded.into());
            self.report(Report::Inbound { peer, subject });
        }
    }

    pub(crate) fn outbound(&mut self, peer: Option<PeerId>, message: &Message) {
        let message_type = message.message_type();
        tracing::debug!(target: LOG, ?peer, %message_type, id = %message.id, to = %message.to, "outbound");
        if self.interest.contains(Interest::outbound(message_type)) {
            let subject = Box::new(message.into());
            self.report(Report::Outbound { peer, subject });
        }
    }

    /// Reports an encoded message, decoding it only if the report is enabled.
    #[inline]
    pub(crate) fn outbound_encoded(&mut self, peer: PeerId, encoded: &Encoded) {
        let is_wanted =
            self.interest.any_outbound() || tracing::enabled!(target: LOG, tracing::Level::DEBUG);
        if is_wanted {
            self.decode_outbound(peer, encoded);
        }
    }

    fn decode_outbound(&mut self, peer: PeerId, encoded: &Encoded) {
        if let Some(message) = read(encoded) {
            self.outbound(Some(peer), &message);
        }
    }

    /// Records the latency of an ACK.
    pub(crate) fn acknowledged(&mut self, sent: Instant) {
        let took = self.now().saturating_duration_since(sent);
        self.totals.ack_times.add(took);
    }

    pub(crate) fn register_error(
        &mut self,
        peer: Option<PeerId>,
        from: Option<&AppId>,
        reason: DialError,
    ) {
        let shown = from.map(tracing::field::display);
        if self.may_warn() {
            tracing::warn!(target: LOG, ?peer, from = shown, reason = reason.as_str(), "{}", Report::REGISTER_ERROR);
        }
        if self.interest.contains(Interest::REGISTERS) {
            let from = from.cloned();
            self.report(Report::RegisterError { peer, from, reason });
        }
    }

    pub(crate) fn register_warning(&mut self, app: &AppId, reason: Reason) {
        tracing::warn!(target: LOG, %app, %reason, "{}", Report::REGISTER_WARNING);
        if self.interest.contains(Interest::REGISTERS) {
            let app = app.clone();
            self.report(Report::RegisterWarning { app, reason });
        }
    }

    /// Counts a reason, and returns whether its report is enabled.
    fn count(&mut self, kind: MessageReport, reason: Reason) -> bool {
        self.totals.count(reason);
        self.interest.contains(Interest::message(kind)) || is_traced(kind)
    }

    /// Describes an outgoing message whose body is not available.
    pub(crate) fn subject(&self, id: MessageId, to: &AppId, of: MessageType) -> Subject {
        Subject {
            envelope: Envelope {
                id,
                from: self.own_id_at(to).clone(),
                to: to.clone(),
                time: None,
            },
            type_name: Text::from_static(of.as_str()),
            body: None,
        }
    }

    pub(crate) fn report_message(
        &mut self,
        kind: MessageReport,
        peer: Option<PeerId>,
        reason: Reason,
        subject: impl Into<Subject>,
    ) {
        if self.count(kind, reason) {
            self.emit_message_report(kind, peer, reason, subject.into());
        }
    }

    fn emit_message_report(
        &mut self,
        kind: MessageReport,
        peer: Option<PeerId>,
        reason: Reason,
        subject: Subject,
    ) {
        if !blames_sender(kind) || self.may_warn() {
            trace(kind, &subject.envelope, reason);
        }
        if self.interest.contains(Interest::message(kind)) {
            let subject = Box::new(subject);
            self.report(Report::Message {
                kind,
                peer,
                subject,
                reason,
            });
        }
    }

    /// Reports a problem with an encoded message, decoding it only if the report is enabled.
    pub(crate) fn report_encoded(
        &mut self,
        kind: MessageReport,
        encoded: &Encoded,
        reason: Reason,
    ) {
        let message = self.count(kind, reason).then(|| read(encoded)).flatten();
        if let Some(message) = message {
            self.emit_message_report(kind, None, reason, (&message).into());
        }
    }

    pub(crate) fn route_error(&mut self, message: &Message, reason: Reason) {
        self.outbound(None, message);
        self.report_message(MessageReport::RouteError, None, reason, message);
    }

    pub(crate) fn link_changed(&mut self, change: LinkChange) {
        let reason = match change.state {
            LinkState::Online => Reason::Bound,
            LinkState::Offline => Reason::Offline,
            LinkState::Dropped => Reason::Dropped,
        };
        let report = Report::App {
            app: change.app.clone(),
            reason,
            cause: change.cause,
            is_gateway: change.is_gateway,
            resumed: change.resumed,
        };
        tracing::info!(target: LOG, ?report, "{}", Report::APP);
        if self.interest.contains(Interest::APPS) {
            self.report(report);
        }
        self.tell(Event::Link(change));
    }
}

/// A response without a consumer follows every timeout and dropped call, which the caller knows of.
fn is_routine(kind: MessageReport) -> bool {
    [MessageReport::GatewaySuccess, MessageReport::ResponseError].contains(&kind)
}

/// Returns whether a peer can cause this warning with each message. Behind a gateway, it may be one that the policy has refused.
const fn blames_sender(kind: MessageReport) -> bool {
    matches!(
        kind,
        MessageReport::InboundError
            | MessageReport::MessageError
            | MessageReport::AckError
            | MessageReport::RequestError
            | MessageReport::SignalError
            | MessageReport::SubscribeError
            | MessageReport::NotifyError
    )
}

fn is_traced(kind: MessageReport) -> bool {
    if is_routine(kind) {
        tracing::enabled!(target: LOG, tracing::Level::DEBUG)
    } else {
        tracing::enabled!(target: LOG, tracing::Level::WARN)
    }
}

fn trace(kind: MessageReport, envelope: &Envelope, reason: Reason) {
    let Envelope { id, from, to, .. } = envelope;
    if is_routine(kind) {
        tracing::debug!(target: LOG, %id, %from, %to, %reason, "{}", kind.as_str());
    } else {
        tracing::warn!(target: LOG, %id, %from, %to, %reason, "{}", kind.as_str());
    }
}

use nacp_proto::{
    AppId, MessageId, Payload, PeerInfo, RequestKind, RequestOptions, Response, Signal, Text,
};

use crate::change::LinkChange;
use crate::dial_error::DialError;
use crate::report::Report;
use crate::retained::ArgumentCharge;
use crate::{
    AuthorizeId, DialId, PeerId, RunningId, StreamId, SubscriptionId, Tell, Token, Undelivered,
};

/// An event for the driver, returned by [`Node::poll_event`](crate::Node::poll_event).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// Make a connection for this attempt, then call
    /// [`Node::handle_connected`](crate::Node::handle_connected) or
    /// [`Node::handle_dial_failed`](crate::Node::handle_dial_failed). An attempt may want several, one
    /// after another.
    Dial(DialId),
    /// A send or call has completed. This is the last event with its token.
    Settled {
        /// The token given with the call.
        token: Token,
        /// How it ended.
        settlement: Settlement,
    },
    /// A link's backlog has capacity again, after a send was refused as full.
    Room(AppId),
    /// The policy must admit or refuse an app. Call [`Node::handle_authorized`](crate::Node::handle_authorized) with
    /// its verdict.
    Authorize(Box<Authorize>),
    /// A request for a handler, already acknowledged. Call [`Node::respond`](crate::Node::respond)
    /// exactly once.
    Request(Requested),
    /// A signal for a job.
    Signal {
        /// The request that started the job.
        running: RunningId,
        /// The caller.
        from: AppId,
        /// The signal.
        signal: Signal,
    },
    /// A handler is cancelled because its link was dropped, its caller lost the session, or the node terminated. No
    /// response is needed.
    Cancelled {
        /// The request.
        running: RunningId,
        /// The reason.
        reason: Undelivered,
    },
    /// The caller of an ability or a job has stopped waiting. The request stays open until [`Node::respond`](crate::Node::respond).
    #[non_exhaustive]
    Abandoned {
        /// The request.
        running: RunningId,
    },
    /// A progress update of a job that we requested.
    Process {
        /// The request.
        request: MessageId,
        /// The token given with the request.
        token: Token,
        /// The item.
        payload: Payload,
        /// How many items before it did not arrive; `None` if that cannot be known.
        missed: Option<u64>,
    },
    /// A partial result or the status of a job that we requested. The worker waits until
    /// [`Node::respond`](crate::Node::respond) confirms that it was consumed.
    Told {
        /// The handle to respond with.
        running: RunningId,
        /// The token given with the job's request.
        token: Token,
        /// Whether it is a partial result or a status.
        what: Tell,
        /// The partial result or status.
        payload: Payload,
    },
    /// An event that matches one of our subscriptions.
    Notified {
        /// The subscription.
        stream: StreamId,
        /// The app that emitted it.
        from: AppId,
        /// The event's name.
        hit_sub_name: Text,
        /// The event's value.
        payload: Payload,
        /// How many events were lost before this one; `None` if unknown.
        missed: Option<u64>,
    },
    /// One of our subscriptions ended without an unsubscribe.
    StreamEnded {
        /// The subscription.
        stream: StreamId,
        /// The reason.
        reason: StreamEnd,
    },
    /// A remote app subscribed to our bus.
    Subscribed {
        /// The handle to pass to [`Node::notify`](crate::Node::notify) with each matching event.
        subscription: SubscriptionId,
        /// The app.
        app: AppId,
        /// The pattern.
        pattern: Text,
    },
    /// A remote app's subscription ended.
    Unsubscribed {
        /// Its subscription.
        subscription: SubscriptionId,
    },
    /// A link has changed its state.
    Link(LinkChange),
    /// An app connected, disconnected or changed at another gateway of the [fabric](crate::Config::has_fabric).
    /// [`Apps::member`](crate::internal::Apps::member) returns its current declarations.
    Elsewhere(AppId),
    /// A diagnostic report that the driver has enabled (specification, section 13).
    Report(Report),
    /// The node has terminated. This is the last event.
    Terminated,
    /// An app has sent a [segment](crate::internal::Jobs::send_segment) of a stream.
    #[non_exhaustive]
    Segment {
        /// The app.
        from: AppId,
        /// The segment.
        payload: Payload,
    },
}

/// How a send or call ended.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Settlement {
    /// The message was acknowledged, or a notify was accepted for sending.
    Delivered,
    /// The message or request was never acknowledged. It may or may not have arrived.
    Undelivered(Undelivered),
    /// A call was acknowledged but got no response.
    Unanswered(Undelivered),
    /// A response arrived, with success or failure.
    Answered(Answered),
    /// An attempt ended with the app online.
    Connected(AppId),
    /// An attempt failed.
    DialFailed(DialError),
    /// A request or a signal has ended as the inner settlement says, and has provably not started. Only after
    /// [`Calling::report_evidence`](crate::internal::Calling::report_evidence).
    #[doc(hidden)]
    WithEvidence(Evidence, Box<Self>),
}

/// What proves that a request has not started and never will, so that it may be sent again to any app (specification, 4.9).
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a request is transmitted or not")]
pub enum Evidence {
    /// Nothing: it may have started.
    None,
    /// The app has refused it or given it back, or its timeout has withdrawn it.
    Unstarted,
    /// It was discarded before any transport saw it.
    Unsent,
}

impl Settlement {
    /// Returns why no ACK or response arrived.
    pub const fn undelivered(&self) -> Option<Undelivered> {
        match self {
            Self::Undelivered(reason) | Self::Unanswered(reason) => Some(*reason),
            Self::WithEvidence(_, settlement) => settlement.undelivered(),
            Self::Delivered | Self::Answered(_) | Self::Connected(_) | Self::DialFailed(_) => None,
        }
    }

    /// Returns the evidence, and leaves the settlement that it was about.
    #[doc(hidden)]
    #[inline]
    pub fn take_evidence(&mut self) -> Evidence {
        let Self::WithEvidence(evidence, settlement) = self else {
            return Evidence::None;
        };
        let evidence = *evidence;
        *self = std::mem::replace(settlement, Self::Delivered);
        evidence
    }
}

/// The response to a call.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Answered {
    /// The response as received.
    pub response: Response,
    /// For a job, the number of progress updates lost; `None` if unknown.
    pub missed: Option<u64>,
}

/// Why a subscription of ours ended.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum StreamEnd {
    /// Its link ended.
    Undelivered(Undelivered),
    /// The peer refused the resubscription.
    Refused {
        /// `whyNotOk`, if it was given.
        why: Option<Text>,
    },
}

/// The details that a policy uses to authenticate an app.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Authorize {
    /// The handle to pass back with the verdict.
    pub id: AuthorizeId,
    /// The connection on which it arrived.
    pub peer: PeerId,
    /// The gateway that it came through, if it did.
    pub gateway: Option<AppId>,
    /// The name that the app claims.
    pub app: AppId,
    /// Its declarations and capabilities.
    pub info: PeerInfo,
    /// Its credential.
    pub auth: Option<Payload>,
}

/// A policy's decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Verdict {
    /// Refuse the app.
    Refuse,
    /// The policy cannot decide now; the app should retry.
    Later,
    /// Admit the app under the name that it claims.
    Admit,
    /// Admit the app and, if it is a gateway, accept the messages that it relays.
    AdmitAsGateway,
}

/// An incoming request.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Requested {
    /// The handle to respond with.
    pub running: RunningId,
    /// The caller.
    pub from: AppId,
    /// The request's message id.
    pub id: MessageId,
    /// Ability or event.
    pub kind: RequestKind,
    /// The name of the ability or job.
    pub target: Option<Text>,
    /// The argument.
    pub payload: Payload,
    /// The timeout, key and headers that a native caller sent.
    pub options: Option<Box<RequestOptions>>,
    #[doc(hidden)]
    pub charge: Option<ArgumentCharge>,
}

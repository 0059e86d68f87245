use nacp_proto::{
    AppId, MessageId, Payload, PeerInfo, RequestKind, RequestOptions, Response, Signal, Text,
};

use crate::change::LinkChange;
use crate::dial_error::DialError;
use crate::report::Report;
use crate::{
    AuthorizeId, DialId, PeerId, RunningId, StreamId, SubscriptionId, Tell, Token, Undelivered,
};

/// What the node tells its driver, from [`Node::poll_event`](crate::Node::poll_event).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// Make a connection for this attempt, then call
    /// [`Node::handle_connected`](crate::Node::handle_connected) or
    /// [`Node::handle_dial_failed`](crate::Node::handle_dial_failed). An attempt may want several, one
    /// after another.
    Dial(DialId),
    /// A send or call has ended; the last that is heard of its token.
    Settled {
        /// The token given with the call.
        token: Token,
        /// How it ended.
        settlement: Settlement,
    },
    /// A link's backlog has room again, after a send to its app was refused for want of it.
    Room(AppId),
    /// The policy must say whether an app may come in: answer with
    /// [`Node::handle_authorized`](crate::Node::handle_authorized).
    Authorize(Box<Authorize>),
    /// A request for a handler. It has been acknowledged; answer it with
    /// [`Node::respond`](crate::Node::respond), exactly once.
    Request(Requested),
    /// A signal for a job.
    Signal {
        /// The request that started the job.
        running: RunningId,
        /// The app that asked for it.
        from: AppId,
        /// What it is told.
        signal: Signal,
    },
    /// The handler of a request is no longer wanted: its link is dropped, its app has forgotten it, or
    /// the node ends. Nothing is to be answered.
    Cancelled {
        /// The request.
        running: RunningId,
        /// Why.
        reason: Undelivered,
    },
    /// One process item of a job of ours.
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
    /// A job of ours tells us a part of its result, or how it stands, and waits: answer it with
    /// [`Node::respond`](crate::Node::respond) when the user has taken it.
    Told {
        /// Names it in the answer.
        running: RunningId,
        /// The token given with the job's request.
        token: Token,
        /// Which of the two.
        what: Tell,
        /// The part, or the state.
        payload: Payload,
    },
    /// One hit of a subscription of ours.
    Notified {
        /// The subscription.
        stream: StreamId,
        /// The app that it is held at.
        from: AppId,
        /// The name that hit the pattern.
        hit_sub_name: Text,
        /// The event's value.
        payload: Payload,
        /// How many hits before it did not arrive; `None` if that cannot be known.
        missed: Option<u64>,
    },
    /// A subscription of ours has ended, and was not asked to.
    StreamEnded {
        /// The subscription.
        stream: StreamId,
        /// Why.
        reason: StreamEnd,
    },
    /// A remote app listens on our bus from now on.
    Subscribed {
        /// Its subscription, to be given with each hit to [`Node::notify`](crate::Node::notify).
        subscription: SubscriptionId,
        /// The app.
        app: AppId,
        /// What it listens for.
        pattern: Text,
    },
    /// A remote app no longer listens.
    Unsubscribed {
        /// Its subscription.
        subscription: SubscriptionId,
    },
    /// A link has changed its state.
    Link(LinkChange),
    /// An app has come, has gone or is another at a gateway of the [fabric](crate::Config::has_fabric):
    /// [`Node::member`](crate::Node::member) tells what is known of it now.
    Elsewhere(AppId),
    /// Something to report, of those that were asked for (specification, section 13).
    Report(Report),
    /// The node has ended: nothing follows.
    Terminated,
    /// A request or signal was discarded before any transport saw it, so it cannot have been handled. Precedes its
    /// [`Settled`](Self::Settled). Emitted only after [`Node::report_unsent`](crate::Node::report_unsent), and not when a
    /// call's own timeout expires.
    Unsent(Token),
}

/// How a send or call ended.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Settlement {
    /// A send reached the other side; a notify was taken.
    Delivered,
    /// A send did not, or the request of a call was never acknowledged: it may not have arrived.
    Undelivered(Undelivered),
    /// A call was acknowledged, and ended without an answer.
    Unanswered(Undelivered),
    /// A call was answered, well or not.
    Answered(Answered),
    /// An attempt ended with the app online.
    Connected(AppId),
    /// An attempt failed.
    DialFailed(DialError),
}

impl Settlement {
    /// Why there was no ACK, or no answer.
    pub const fn undelivered(&self) -> Option<Undelivered> {
        match self {
            Self::Undelivered(reason) | Self::Unanswered(reason) => Some(*reason),
            Self::Delivered | Self::Answered(_) | Self::Connected(_) | Self::DialFailed(_) => None,
        }
    }
}

/// The answer to a call.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Answered {
    /// The response as it came.
    pub response: Response,
    /// For a job: how many process items did not arrive; `None` if that cannot be known.
    pub missed: Option<u64>,
}

/// Why a subscription of ours ended.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum StreamEnd {
    /// Its link ended.
    Undelivered(Undelivered),
    /// The other side refused to make it again.
    Refused {
        /// `whyNotOk`, if it was given.
        why: Option<Text>,
    },
}

/// What a policy gets to see of an app that wants to come in.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Authorize {
    /// Names the question in the answer.
    pub id: AuthorizeId,
    /// The connection it came by.
    pub peer: PeerId,
    /// The gateway that it came through, if it did.
    pub gateway: Option<AppId>,
    /// Who wants to come in.
    pub app: AppId,
    /// What it tells of itself.
    pub info: PeerInfo,
    /// Its credential.
    pub auth: Option<Payload>,
}

/// A policy's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Verdict {
    /// It may not come in.
    Refuse,
    /// That cannot be told now: it is to try again later.
    Later,
    /// It is who it says it is.
    Admit,
    /// The same, and it may speak for apps that have no connection here, if it is a gateway.
    AdmitAsGateway,
    /// Admits the app after dropping the link of an earlier instance, with everything queued for it.
    #[doc(hidden)]
    #[deprecated(note = "use `Admit`, and disconnect the app to discard its backlog")]
    AdmitAnew,
}

/// A request for a handler of ours.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Requested {
    /// Names it in every later call.
    pub running: RunningId,
    /// Who asks.
    pub from: AppId,
    /// The request's message id.
    pub id: MessageId,
    /// Ability or event.
    pub kind: RequestKind,
    /// The name asked for.
    pub target: Option<Text>,
    /// The argument.
    pub payload: Payload,
    /// What a native app adds.
    pub options: Option<Box<RequestOptions>>,
}

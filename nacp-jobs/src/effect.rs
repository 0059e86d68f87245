//! What an endpoint requires of its driver.

pub(crate) mod mailbox;

use std::fmt;
use std::time::Instant;

use nacp_link::{
    Answer, ArgumentCharge, Event, PolicyValue, RunningId, Token, Undelivered, UserId,
};
use nacp_proto::{AppId, Charge, Headers, MessageId, Payload, Signal, Text};

use crate::ids::{CallId, HandlerId, RunId, StreamOwner};
use crate::wire::Opening;
use crate::wire::status::JobState;
use mailbox::{Interrupted, Mailbox};

/// A store key with its new value, or `None` to delete it.
pub type Change = (Vec<u8>, Option<Payload>);

/// An output of [`Endpoint::poll_effect`](crate::Endpoint::poll_effect).
#[derive(Debug)]
#[non_exhaustive]
pub enum Effect {
    /// An event of the node that is the driver's to handle, including requests for abilities and for unknown jobs. The
    /// tokens passed to the endpoint's commands settle this way too.
    Node(Event),
    /// The node may have more to transmit.
    Transmit,
    /// Write these changes atomically, then call [`handle_written`](crate::Endpoint::handle_written). At most one
    /// write is outstanding.
    Write(Vec<Change>),
    /// Write these changes atomically to the hub's store, then call `handle_hub_written`.
    /// At most one is outstanding.
    HubWrite(Vec<Change>),
    /// Read these keys from the hub's store, then call `handle_hub_read`. At most one is
    /// outstanding; it may overlap a write of other keys.
    HubRead(Vec<Vec<u8>>),
    /// The hub's store has lost a write that it had confirmed. The hub uses it no more: call
    /// [`Node::terminate_now`](nacp_link::Node::terminate_now), and start a new hub from the store.
    HubRewound,
    /// A new job of this caller will start once it is committed. The driver may hold its place in the start order.
    Starting(AppId),
    /// Start a handler, and call [`handle_returned`](crate::Endpoint::handle_returned) when it returns.
    Start(Box<Start>),
    /// A job has received a signal.
    Signal {
        /// The request that started the job.
        request: MessageId,
        /// The run to deliver it to. `None` if the job has not started: the signal will be in [`Start::mailbox`].
        run: Option<RunId>,
        /// The signal.
        signal: Signal,
        /// To be held until the handler has read the signal.
        charge: Option<Charge>,
    },
    /// A handler should stop.
    Interrupt {
        /// Its run.
        run: RunId,
        /// The reason.
        reason: Interrupted,
    },
    /// A job has ended before its handler started.
    Skipped {
        /// The request that started the job.
        request: MessageId,
        /// The response to it.
        answer: Answer,
    },
    /// A removed handler has no more jobs, and can be dropped.
    HandlerReleased(HandlerId),
    /// The outcome of [`control`](crate::Endpoint::control).
    Controlled {
        /// The token given with the command.
        token: Token,
        /// The response that a remote operator would have received.
        answer: Answer,
    },
    /// A call has been sent to a worker under a new request id.
    Sent {
        /// The call.
        call: CallId,
        /// The worker.
        worker: AppId,
        /// The request id.
        request: MessageId,
    },
    /// The status of an unfinished call has changed.
    Status {
        /// The call.
        call: CallId,
        /// Its status.
        state: JobState,
        /// Whether a worker has accepted the job, now or earlier.
        is_accepted: bool,
    },
    /// A progress update has arrived.
    Progress {
        /// The call.
        call: CallId,
        /// The update.
        payload: Payload,
        /// How many updates before it were dropped, if that is known.
        missed: Option<u64>,
    },
    /// A partial result has arrived.
    Part {
        /// The call.
        call: CallId,
        /// The part.
        part: Part,
        /// To be passed to [`consume_part`](crate::Endpoint::consume_part); the handler waits until then.
        receipt: RunningId,
    },
    /// A call has finished. Nothing more is reported about it.
    Finished {
        /// The call.
        call: CallId,
        /// Its outcome.
        outcome: Outcome,
    },
    /// The [`Directory`](crate::Directory) has changed.
    MembersChanged,
    /// Sends that [wait for a route](crate::Endpoint::awaits_routes) should be tried again.
    RoutesChanged,
    /// A worker has said whether a call started its job. It precedes the call's acceptance and its outcome.
    Created {
        /// The call.
        call: CallId,
        /// `false` if the call has joined the job of another, or read its outcome.
        is_created: bool,
    },
    /// The writer of a stream should poll again.
    Writable(StreamOwner),
    /// The reader of a stream should poll again.
    Readable(StreamOwner),
}

/// What a job handler starts with.
#[non_exhaustive]
pub struct Start {
    /// Identifies this execution.
    pub run: RunId,
    /// The handler to call.
    pub handler: HandlerId,
    /// The name of the job.
    pub name: Text,
    /// Its idempotency key.
    pub key: Option<Text>,
    /// The number of the attempt if a hub owns the job, otherwise 1.
    pub attempt: u32,
    /// The caller that started it.
    pub from: AppId,
    /// The request that started it.
    pub request: MessageId,
    /// The headers of that request.
    pub headers: Headers,
    /// When the caller of a job without a key stops waiting.
    pub deadline: Option<Instant>,
    /// The argument.
    pub argument: Payload,
    /// The checkpoint to resume from.
    pub checkpoint: Option<Payload>,
    /// The signals that arrived before the start.
    pub mailbox: Mailbox,
    /// The value with which that caller was admitted. `None` for a restored job, and for a hub's.
    pub policy_value: Option<PolicyValue>,
    /// The verified user whose job it is. `None` for a hub's job, unless it was submitted to this app's service.
    pub user: Option<UserId>,
    /// Internal to this workspace.
    #[doc(hidden)]
    pub charge: Option<ArgumentCharge>,
    pub(crate) opening: Option<Box<Opening>>,
}

/// Omits the values of headers, which may be credentials.
impl fmt::Debug for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start")
            .field("run", &self.run)
            .field("handler", &self.handler)
            .field("name", &self.name)
            .field("key", &self.key)
            .field("attempt", &self.attempt)
            .field("from", &self.from)
            .field("request", &self.request)
            .field("deadline", &self.deadline)
            .field("argument", &self.argument)
            .field("checkpoint", &self.checkpoint)
            .field("headers", &self.headers.keys())
            .finish_non_exhaustive()
    }
}

/// A partial result, with its position in the stream.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Part {
    /// The value.
    pub payload: Payload,
    /// Its number, from 0. `None` if the worker does not number parts.
    pub number: Option<u64>,
    /// How many parts directly before it this reader did not receive, if that is known.
    pub missed: Option<u64>,
    /// Whether the stream had already passed this number before the job restarted.
    pub is_repeat: bool,
}

/// How a call ended.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Outcome {
    /// With a result or an error response.
    #[non_exhaustive]
    Response {
        /// Whether it succeeded.
        outcome: nacp_proto::Outcome,
        /// The result, or the details of the error.
        payload: Payload,
        /// Whether a keyed job existed before the last request for it.
        is_joined: Option<bool>,
        /// How many progress updates were dropped, if that is known.
        missed: Option<u64>,
        /// How many parts this reader did not receive, if that is known.
        missed_parts: Option<u64>,
    },
    /// Without a response. The work may have run.
    Unanswered(Undelivered),
    /// No worker was available, and the caller chose not to wait.
    NoWorker,
    /// A dispatched call has timed out, and this was its last refusal. A later attempt may have run.
    TimedOutAfterRefusal(Box<Answer>),
    /// It was held for an app that did not come online in time, and this attempt has not started. The text says why.
    Unreachable(Text),
}

impl Outcome {
    /// Returns an error response that no worker has sent.
    pub(crate) fn local_error(answer: Answer) -> Self {
        Self::Response {
            outcome: nacp_proto::Outcome::NotOk {
                why: answer.why().map(Text::new),
            },
            payload: answer.into_payload(),
            is_joined: None,
            missed: None,
            missed_parts: None,
        }
    }
}

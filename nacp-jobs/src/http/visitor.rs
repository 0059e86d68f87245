//! The client of the link that carries one HTTP request (specification, 21.1 and 21.2).

use std::collections::VecDeque;

use nacp_link::{Answer, Tell};
use nacp_proto::{
    AppId, AppIdError, Body, Charge, Decl, Headers, Instance, LinkId, MAX_HEADERS, Message,
    MessageId, Native, Outcome, Payload, PeerInfo, Register, RequestKind, RequestOptions, Response,
    Text, UnknownFields, Version, headers_len,
};

use super::{Action, Errand, Problem, Reply};
use crate::failure::Failure;
use crate::wire::{self, Mode, Resubmit, Status, encode};

/// Registers, sends one request, and answers whatever the node asks meanwhile.
#[derive(Debug)]
pub struct Visitor {
    app: AppId,
    server: AppId,
    /// Makes the ids of its messages unique, since that of a request also names its job.
    salt: u64,
    sent: u64,
    outgoing: VecDeque<Message>,
    /// The register or the request that has no response yet.
    pending: Option<(MessageId, Goal)>,
    is_dismissed: bool,
    /// Whether its request has a key, once that is queued.
    has_key: Option<bool>,
}

/// What completes a pending message, unless an error does.
#[derive(Debug)]
enum Goal {
    Admission,
    Outcome,
    Acceptance,
    CommittedAbort,
}

impl Visitor {
    /// Creates a visitor with a random id, and queues its register. It accepts responses of up to `max_message_bytes`.
    ///
    /// # Errors
    ///
    /// Fails if the generated id is invalid, which would be a bug.
    pub fn new(server: AppId, random: u128, max_message_bytes: u64) -> Result<Self, AppIdError> {
        let mut visitor = Self {
            app: AppId::new(format!("http/{:016x}", random >> 64))?,
            server,
            salt: random as u64,
            sent: 0,
            outgoing: VecDeque::new(),
            pending: None,
            is_dismissed: false,
            has_key: None,
        };
        let native = Native {
            instance: Instance(random.to_be_bytes()),
            link: LinkId(random.to_le_bytes()),
            wire: Native::MIN_WIRE,
            max_message_bytes,
        };
        let id = visitor.send(Body::Register(Box::new(Register {
            version: Version::CURRENT,
            info: PeerInfo::new(false, Decl::default(), Some(native)),
            auth: None,
        })));
        visitor.pending = Some((id, Goal::Admission));
        Ok(visitor)
    }

    /// Returns its id.
    pub const fn app(&self) -> &AppId {
        &self.app
    }

    /// Returns the next message for the node.
    pub fn poll_transmit(&mut self) -> Option<Message> {
        self.outgoing.pop_front()
    }

    /// Queues the request, which holds the `charge` for its argument until it is sent.
    ///
    /// # Errors
    ///
    /// Fails if the headers are too large.
    pub fn request(
        &mut self,
        Errand { name, action }: Errand,
        argument: Payload,
        charge: Charge,
        mut headers: Headers,
    ) -> Result<(), Problem> {
        UnknownFields::Refuse.set_in(&mut headers);
        let (mut kind, mut key) = (RequestKind::Event, None);
        let (target, payload, goal) = match action {
            Action::Call => {
                kind = RequestKind::Ability;
                (name, argument, Goal::Outcome)
            }
            Action::Run => (name, argument, Goal::Outcome),
            Action::Submit {
                key: given,
                is_async,
            } => {
                key = Some(given);
                headers.insert(wire::PARTS.into(), wire::OPTIONAL.into());
                let (mode, id, retry) = (Mode::Once, self.next_id(), 0);
                let mark = encode(&Resubmit {
                    name,
                    mode,
                    id,
                    retry,
                });
                let goal = match is_async {
                    true => Goal::Acceptance,
                    false => Goal::Outcome,
                };
                let target = Text::from_static(wire::RESUBMIT);
                (target, Payload::array(&[mark, argument]), goal)
            }
            Action::AwaitAbort { key: given } => {
                key = Some(given);
                (
                    Text::from_static(wire::JOIN),
                    encode(&name),
                    Goal::CommittedAbort,
                )
            }
        };
        if headers_len(&headers) > MAX_HEADERS {
            let detail = "the headers that handlers receive must not exceed 8 KiB";
            return Err(Problem::new(431, "too-large", detail));
        }
        self.has_key = Some(key.is_some());
        let id = self.send(Body::Request {
            kind,
            target: Some(target),
            payload: payload.with_guard(charge),
            options: Some(Box::new(RequestOptions {
                key,
                headers,
                ..RequestOptions::default()
            })),
        });
        self.pending = Some((id, goal));
        Ok(())
    }

    /// Handles a message of the node. Returns the outcome of the register or the request, if this is it. That of the register is
    /// [`Reply::Accepted`].
    pub fn handle(&mut self, Message { id, body, .. }: Message) -> Option<Result<Reply, Problem>> {
        match body {
            Body::Response(response) => return self.handle_response(id, response),
            Body::Request {
                kind,
                target,
                payload,
                ..
            } => {
                let tell = Tell::of(target.as_deref());
                let is_known = tell.is_some() || target.as_deref() == Some(wire::HEARTBEAT);
                let response = match is_known {
                    true => Response::ok(id.clone(), encode(&true)),
                    false => Response::not_ok(id.clone(), "no-processor"),
                };
                let kind = Some(kind);
                self.respond(id, Response { kind, ..response });
                if tell == Some(Tell::State) {
                    return self.handle_status(payload.decode().ok()?);
                }
            }
            Body::Unregister => {
                self.is_dismissed = true;
                self.respond(id.clone(), Response::ok(id, Payload::empty()));
            }
            Body::Subscribe { .. } | Body::Unsubscribe { .. } => {
                self.respond(id.clone(), Response::not_ok(id, "forbidden"));
            }
            Body::Ack { .. } | Body::Register(_) | Body::Signal { .. } | Body::Notify { .. } => {}
        }
        None
    }

    /// Returns whether the node has unregistered, as it does at a shutdown. The link then ends, but not for lack of memory.
    pub const fn is_dismissed(&self) -> bool {
        self.is_dismissed
    }

    /// Returns whether the client can repeat its HTTP request without running a handler twice.
    pub const fn is_repeatable(&self) -> bool {
        !matches!(self.has_key, Some(false))
    }

    /// Returns whether it has queued its request.
    pub const fn has_requested(&self) -> bool {
        self.has_key.is_some()
    }

    /// Returns the response for a link that has ended.
    pub fn lost(&self) -> Problem {
        let cause = "the server has stopped or is at a limit, or the admission has ended";
        if self.is_repeatable() {
            return Problem::new(503, "peer-gone", cause);
        }
        let detail = format!("{cause}; the request may have been handled");
        Problem::new(500, "peer-gone", detail)
    }

    fn handle_response(
        &mut self,
        id: MessageId,
        response: Response,
    ) -> Option<Result<Reply, Problem>> {
        let is_ours = |(pending, _): &mut (MessageId, Goal)| *pending == response.parent_id;
        let (_, goal) = self.pending.take_if(is_ours)?;
        // The ACK marks a failure as reported, so it is only for one that the client receives.
        if matches!(goal, Goal::Admission | Goal::Outcome) {
            self.acknowledge(id);
        }
        let answer = match response.outcome {
            Outcome::Ok => Answer::ok(response.payload),
            Outcome::NotOk { why } => Answer::not_ok(why.unwrap_or_default(), response.payload),
        };
        let problem = answer
            .why()
            .map(|_| Problem::of(&answer, self.is_repeatable()));
        let is_outcome =
            response.is_joined.is_some() && !problem.as_ref().is_some_and(Problem::is_temporary);
        Some(match (goal, problem) {
            (Goal::Admission, None) => Ok(Reply::Accepted),
            (Goal::Admission, Some(problem)) if problem.reason == "unauthorized" => Err(
                Problem::new(401, "unauthorized", "the credential is missing or invalid"),
            ),
            (Goal::Admission, Some(_)) => Err(Problem::unavailable(
                "the server is at a limit, or cannot check the credential now",
            )),
            (Goal::Outcome, None) => Ok(Reply::Result(answer.into_payload())),
            (Goal::Outcome, Some(problem)) => Err(problem),
            (_, Some(problem)) if !is_outcome => Err(problem),
            (Goal::Acceptance, _) => Ok(Reply::Accepted),
            (_, Some(problem)) if problem.reason == Failure::ABORTED => Ok(Reply::Accepted),
            _ => Err(Problem::finished()),
        })
    }

    fn handle_status(&mut self, status: Status) -> Option<Result<Reply, Problem>> {
        let reached = self.pending.take_if(|(_, goal)| match goal {
            Goal::Acceptance => status.is_accepted,
            Goal::CommittedAbort => status.is_aborted,
            Goal::Admission | Goal::Outcome => false,
        });
        reached.map(|_| Ok(Reply::Accepted))
    }

    fn respond(&mut self, id: MessageId, response: Response) {
        self.acknowledge(id);
        self.send(Body::Response(response));
    }

    fn acknowledge(&mut self, parent_id: MessageId) {
        let more = Vec::new();
        self.send(Body::Ack { parent_id, more });
    }

    fn send(&mut self, body: Body) -> MessageId {
        let id = self.next_id();
        let message = Message::new(id.clone(), self.app.clone(), self.server.clone(), body);
        self.outgoing.push_back(message);
        id
    }

    const fn next_id(&mut self) -> MessageId {
        self.sent += 1;
        MessageId::sequenced(self.sent, self.salt)
    }
}

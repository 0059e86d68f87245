//! The client of the link that carries a user's HTTP requests (specification, 21.1 and 21.2).

use std::collections::VecDeque;

use hashbrown::HashMap;
use nacp_link::internal::SEGMENT;
use nacp_link::{OPEN_STREAMS, Tell};
use nacp_proto::{
    AppId, Body, Decl, Headers, Instance, LinkId, MAX_HEADERS, Message, MessageId, Native, Payload,
    PeerInfo, Register, RequestKind, RequestOptions, Response, Signal, Text, UnknownFields,
    Version, headers_len,
};

use super::exchange::Exchange;
use super::{Action, Errand, Form, Problem, Update};
use crate::stream::Input;
use crate::wire::{self, Mode, Opening, Resubmit, encode};

/// Sends the requests, keeps what arrives for each, and answers whatever the node asks meanwhile.
#[derive(Debug)]
pub struct Visitor {
    app: AppId,
    server: AppId,
    /// Makes the ids of its messages unique, since that of a request also names its job.
    random: u128,
    /// The node's limit on an item.
    max_item_bytes: u64,
    sent: u64,
    steps: VecDeque<Step>,
    exchanges: HashMap<MessageId, Exchange>,
    is_dismissed: bool,
}

/// What the driver must do at the node.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "internal")]
pub enum Step {
    /// Pass it a message.
    Send(Message),
    /// [Withdraw](nacp_link::internal::Visits::withdraw) a message.
    Withdraw(MessageId),
}

impl Visitor {
    /// Creates a visitor for a node whose largest message has `max_item_bytes`.
    pub fn new(app: AppId, server: AppId, random: u128, max_item_bytes: u64) -> Self {
        Self {
            app,
            server,
            random,
            max_item_bytes,
            sent: 0,
            steps: VecDeque::new(),
            exchanges: HashMap::new(),
            is_dismissed: false,
        }
    }

    /// Returns what opens its link. It accepts responses of up to `max_message_bytes`.
    pub fn register(&self, max_message_bytes: u64) -> Register {
        let native = Native {
            instance: Instance(self.random.to_be_bytes()),
            link: LinkId(self.random.to_le_bytes()),
            wire: Native::MIN_WIRE,
            max_message_bytes,
        };
        Register {
            version: Version::CURRENT,
            info: PeerInfo::new(false, Decl::default(), Some(native)),
            auth: None,
        }
    }

    /// Returns the next step. Take all of them after each other method.
    pub fn poll_step(&mut self) -> Option<Step> {
        self.steps.pop_front()
    }

    /// Begins an exchange, and returns its request, whose id names it until it is [left](Self::leave).
    ///
    /// # Errors
    ///
    /// Fails if the headers are too large.
    pub fn request(
        &mut self,
        errand: Errand,
        argument: Payload,
        mut headers: Headers,
    ) -> Result<Message, Problem> {
        let (id, name) = (self.next_id(), errand.name);
        UnknownFields::Refuse.set_in(&mut headers);
        let (mut kind, mut key, mut input) = (RequestKind::Event, None, None);
        let (target, payload) = match &errand.action {
            Action::Call(_) | Action::List => {
                kind = RequestKind::Ability;
                (name, argument)
            }
            Action::Run => (name, argument),
            Action::Upload => {
                let pair = self.first_pair() + self.sent;
                input = Some(Input::new(pair, self.max_item_bytes));
                let opening = encode(&Opening {
                    name,
                    id: pair,
                    credit: 0,
                    awaits_start: false,
                });
                let target = Text::from_static(OPEN_STREAMS);
                (target, Payload::array(&[opening, argument]))
            }
            Action::Submit(given) => {
                key = Some(given.clone());
                headers.insert(wire::PARTS.into(), wire::OPTIONAL.into());
                let (mode, id, retry) = (Mode::Once, id.clone(), 0);
                let mark = encode(&Resubmit {
                    name,
                    mode,
                    id,
                    retry,
                    age_ms: None,
                });
                let target = Text::from_static(wire::RESUBMIT);
                (target, Payload::array(&[mark, argument]))
            }
            Action::Join(given) | Action::AwaitAbort(given) | Action::Abort(given) => {
                key = Some(given.clone());
                if errand.form == Form::Progress {
                    headers.insert(wire::REOPENS.into(), "true".into());
                }
                (Text::from_static(wire::JOIN), encode(&name))
            }
        };
        if headers_len(&headers) > MAX_HEADERS {
            let detail = "the headers that handlers receive must not exceed 8 KiB";
            return Err(Problem::new(431, "too-large", detail));
        }
        let mut exchange = Exchange::new(&errand.action, errand.form, input);
        // Now, so that not even a retained outcome comes first.
        if errand.wait.is_some_and(|wait| wait.is_zero()) {
            exchange.stop_waiting();
        }
        self.exchanges.insert(id.clone(), exchange);
        let body = Body::Request {
            kind,
            target: Some(target),
            payload,
            options: Some(Box::new(RequestOptions {
                key,
                headers,
                ..RequestOptions::default()
            })),
        };
        Ok(Message::new(
            id,
            self.app.clone(),
            self.server.clone(),
            body,
        ))
    }

    /// Returns the next update of an exchange. Taking an item lets the handler send the next.
    pub fn poll(&mut self, request: &MessageId) -> Option<Update> {
        let exchange = self.exchanges.get_mut(request)?;
        let Some((id, item)) = exchange.take_item() else {
            return exchange.poll();
        };
        self.answer(id, Ok(()));
        Some(Update::Item(item))
    }

    /// Lets a submission end as soon as its job is accepted, and a join with the job's state.
    pub fn stop_waiting(&mut self, request: &MessageId) {
        if let Some(exchange) = self.exchanges.get_mut(request) {
            exchange.stop_waiting();
        }
    }

    /// Sends the next bytes of an upload, or else its end, after [`Update::Writable`].
    pub fn write(&mut self, request: &MessageId, bytes: Option<&[u8]>) {
        self.change_input(request, |input| input.write(bytes));
    }

    /// Ends an exchange. A request without a response is cancelled, which abandons what has no key.
    pub fn leave(&mut self, request: &MessageId) {
        let Some(mut exchange) = self.exchanges.remove(request) else {
            return;
        };
        if !exchange.has_response() {
            self.steps.push_back(Step::Withdraw(request.clone()));
        }
        while let Some((id, _)) = exchange.take_item() {
            self.answer(id, Err("has-no-consumer"));
        }
    }

    /// Handles a message of the node. Returns the exchange that may have an update.
    pub fn handle(&mut self, Message { id, body, .. }: Message) -> Option<MessageId> {
        match body {
            Body::Response(response) => {
                let request = response.parent_id.clone();
                let exchange = self.exchanges.get_mut(&request);
                // An ACK would mark a failure as reported.
                match exchange.is_some_and(|it| it.handle_response(response)) {
                    true => self.acknowledge(id),
                    false => self.steps.push_back(Step::Withdraw(id)),
                }
                Some(request)
            }
            Body::Request {
                target,
                payload,
                options,
                ..
            } => {
                self.acknowledge(id.clone());
                let request = options.and_then(|options| options.parent_id);
                self.handle_request(id, target.as_deref(), request.as_ref(), payload);
                request
            }
            Body::Notify {
                parent_id, payload, ..
            } => {
                self.exchanges.get_mut(&parent_id)?.handle_progress(payload);
                Some(parent_id)
            }
            Body::Signal { parent_id, signal } => {
                self.acknowledge(id);
                let (true, Signal::Normal(payload)) = (parent_id == SEGMENT, signal) else {
                    return None;
                };
                let segment = payload.as_byte_string()?;
                let request = self.id(Input::id_of(&segment)?.checked_sub(self.first_pair())?);
                self.change_input(&request, |input| input.handle_segment(&segment));
                Some(request)
            }
            Body::Unregister => {
                self.is_dismissed = true;
                self.respond(Response::ok(id, Payload::empty()));
                None
            }
            Body::Subscribe { .. } | Body::Unsubscribe { .. } => {
                self.respond(Response::not_ok(id, "forbidden"));
                None
            }
            Body::Ack { .. } | Body::Register(_) => None,
        }
    }

    /// Returns whether the node has unregistered, as it does at a shutdown. The link then ends, but not for lack of memory.
    pub const fn is_dismissed(&self) -> bool {
        self.is_dismissed
    }

    /// Returns whether the client of an exchange can repeat its HTTP request without harm.
    pub fn is_repeatable(&self, request: &MessageId) -> bool {
        (self.exchanges.get(request)).is_none_or(Exchange::is_repeatable)
    }

    fn handle_request(
        &mut self,
        id: MessageId,
        target: Option<&str>,
        request: Option<&MessageId>,
        payload: Payload,
    ) {
        let exchange = request.and_then(|request| self.exchanges.get_mut(request));
        let answer = match (Tell::of(target), exchange) {
            (Some(Tell::Part), Some(exchange)) => match exchange.handle_part(&id, payload) {
                true => return,
                false => Ok(()),
            },
            (Some(_), Some(exchange)) => {
                if exchange.handle_status(payload.decode().unwrap_or_default())
                    && let Some(parent_id) = request.cloned()
                {
                    let signal = Signal::Abort;
                    self.send(Body::Signal { parent_id, signal });
                }
                Ok(())
            }
            (Some(_), None) => Err("has-no-consumer"),
            (None, _) if target == Some(wire::HEARTBEAT) => Ok(()),
            (None, _) => Err("no-processor"),
        };
        self.answer(id, answer);
    }

    fn change_input(&mut self, request: &MessageId, change: impl FnOnce(&mut Input)) {
        let exchange = self.exchanges.get_mut(request);
        let Some(input) = exchange.and_then(|it| it.input.as_mut()) else {
            return;
        };
        change(input);
        for segment in Vec::from_iter(std::iter::from_fn(|| input.next_segment())) {
            let (parent_id, signal) = (SEGMENT, Signal::Normal(segment));
            self.send(Body::Signal { parent_id, signal });
        }
    }

    /// Responds to an ability's request that has been acknowledged.
    fn answer(&mut self, id: MessageId, answer: Result<(), &'static str>) {
        let response = match answer {
            Ok(()) => Response::ok(id, encode(&true)),
            Err(why) => Response::not_ok(id, why),
        };
        let kind = Some(RequestKind::Ability);
        self.send(Body::Response(Response { kind, ..response }));
    }

    fn respond(&mut self, response: Response) {
        self.acknowledge(response.parent_id.clone());
        self.send(Body::Response(response));
    }

    fn acknowledge(&mut self, parent_id: MessageId) {
        let more = Vec::new();
        self.send(Body::Ack { parent_id, more });
    }

    fn send(&mut self, body: Body) {
        let message = Message::new(self.next_id(), self.app.clone(), self.server.clone(), body);
        self.steps.push_back(Step::Send(message));
    }

    /// A handler may outlast its link, and the next link has the same app id (specification, 17.1.1).
    const fn first_pair(&self) -> u64 {
        (self.random >> 76) as u64
    }

    const fn next_id(&mut self) -> MessageId {
        self.sent += 1;
        self.id(self.sent)
    }

    /// A job gets the id of its request, of which operators see only the end. So an odd factor makes that differ too.
    const fn id(&self, number: u64) -> MessageId {
        let spread = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        MessageId::sequenced(number, self.random as u64 ^ spread)
    }
}

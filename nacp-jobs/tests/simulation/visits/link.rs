//! The client's end of a user's link.

use std::collections::VecDeque;
use std::time::Instant;

use nacp_jobs::http::{Step, Visitor};
use nacp_link::internal::Guest;
use nacp_link::{Node, PeerId, Reason, Source, Terms};
use nacp_proto::{Accepted, AppId, Inbound, Lane, Message, Text};

const MAX_MESSAGE: u64 = 1 << 20;

pub(super) struct Link {
    pub(super) user: u64,
    pub(super) peer: PeerId,
    pub(super) app: AppId,
    pub(super) visitor: Visitor,
    pub(super) inbox: VecDeque<(Lane, Message)>,
    accepted: Accepted,
    pub(super) is_closed: bool,
}

impl Link {
    /// Returns `None` if the node refuses it.
    pub(super) fn open(node: &mut Node, now: Instant, user: u64, random: u128) -> Option<Self> {
        let app = AppId::new(format!("http/{user}")).unwrap();
        let visitor = Visitor::new(app.clone(), node.app_id().clone(), random, MAX_MESSAGE);
        let mut terms = Terms::default();
        terms.principal = Some(Text::new(user.to_string()));
        let guest = Guest {
            app: app.clone(),
            register: visitor.register(MAX_MESSAGE),
            source: Source::Unknown,
            is_local: false,
            terms: Some(terms),
        };
        let opened = node.visits().open(now, guest);
        Some(Self {
            user,
            peer: opened
                .inspect_err(|it| assert_eq!(*it, Reason::LimitReached))
                .ok()?,
            app,
            visitor,
            inbox: VecDeque::new(),
            accepted: Accepted::default(),
            is_closed: false,
        })
    }

    /// Lets the visitor handle what has arrived.
    pub(super) fn read(&mut self, node: &mut Node, now: Instant) {
        while let Some((lane, message)) = self.inbox.pop_front() {
            self.accepted.count(lane);
            self.visitor.handle(message);
        }
        node.handle_accepted(now, self.peer, self.accepted);
        self.write(node, now);
    }

    /// Carries out the visitor's steps.
    pub(super) fn write(&mut self, node: &mut Node, now: Instant) {
        while let Some(step) = self.visitor.poll_step() {
            match step {
                Step::Send(message) => node.handle_message(now, self.peer, inbound(&message)),
                Step::Withdraw(id) => node.visits().withdraw(now, self.peer, &id),
            }
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.is_closed && self.inbox.is_empty()
    }
}

pub(super) fn inbound(message: &Message) -> Inbound {
    let bytes = message.encode().to_bytes();
    let decoded = Message::decode(&bytes).unwrap();
    Inbound { bytes, decoded }
}

//! Against a model of the TypeScript implementation (specification, sections 5 and 11).

use std::collections::HashSet;

use nacp_link::{Config, LinkState, Token};
use nacp_proto::{Body, Message, MessageId, Payload, RequestKind, Response};
use nacp_queue::Received;
use nacp_test_support::link::{Hand, World, ack, app, ms, quiet, secs};

/// An app that answers abilities at once, never finishes a job, and announces no restart.
struct Model {
    hand: Hand,
    read: usize,
    /// One window for all its peers and all reliable messages.
    received: Received<MessageId>,
    subscriptions: HashSet<MessageId>,
    handlers: usize,
}

impl Model {
    fn start(world: &World, hand: Hand) -> Self {
        Self {
            hand,
            read: world.mark(),
            received: Received::new(1024),
            subscriptions: HashSet::new(),
            handlers: 0,
        }
    }

    fn connect(world: &mut World, site: usize) -> Self {
        let hand = world.foreign(site, "ts");
        Self {
            read: 0,
            ..Self::start(world, hand)
        }
    }

    /// Handles the next message. Returns its description.
    fn step(&mut self, world: &mut World) -> Option<String> {
        world.run();
        loop {
            let sent = world.log.get(self.read)?.clone();
            self.read += 1;
            if sent.wire == self.hand.wire && sent.from != self.hand.end {
                self.handle(world, sent.message());
                return Some(sent.line);
            }
        }
    }

    fn run(&mut self, world: &mut World) {
        while self.step(world).is_some() {}
    }

    fn run_to(&mut self, world: &mut World, second: u64) {
        self.run(world);
        while world.at() < secs(second) {
            world.advance(ms(500));
            self.run(world);
        }
    }

    fn handle(&mut self, world: &mut World, message: &Message) {
        if !message.message_type().is_reliable() {
            return;
        }
        let response = self
            .received
            .insert(message.id.clone())
            .then(|| self.respond(message))
            .flatten();
        for body in [Some(ack(message.id.clone())), response.map(Body::Response)]
            .into_iter()
            .flatten()
        {
            let id = world.fresh_id();
            self.hand
                .say_as(world, id, &message.to, &message.from, body);
        }
    }

    fn respond(&mut self, message: &Message) -> Option<Response> {
        let id = message.id.clone();
        match &message.body {
            Body::Request {
                kind: RequestKind::Ability,
                target,
                ..
            } => {
                self.handlers += usize::from(target.as_deref() == Some("work"));
            }
            Body::Subscribe { target_sub_name } => {
                assert!(
                    !triggers_itself(target_sub_name),
                    "`{target_sub_name}` freezes the app"
                );
                self.subscriptions.insert(id.clone());
            }
            Body::Unsubscribe { target_sub_id } => {
                if !self.subscriptions.remove(target_sub_id) {
                    return Some(Response::not_ok(id, "unknown-subscription"));
                }
            }
            _ => return None,
        }
        Some(Response::ok(id, Payload::empty()))
    }
}

/// Its bus has no recursion guard, and every notify that it sends emits `nacp:outbound:notify`.
fn triggers_itself(pattern: &str) -> bool {
    matches!(
        pattern.split(':').collect::<Vec<_>>()[..],
        ["nacp" | "*", "outbound" | "*", "notify" | "*"]
    )
}

#[test]
fn lost_acks_and_a_reconnect_run_no_handler_twice() {
    let mut world = World::with([quiet("a")]);
    let mut model = Model::connect(&mut world, 0);
    model.run(&mut world);
    world.hold(model.hand.wire, model.hand.end);
    for _ in 0..1021 {
        world.request(0, "ts", "r");
    }
    model.run(&mut world);
    let window = model.handlers;
    // Traffic of its other peers.
    for _ in 0..900 {
        model.received.insert(world.fresh_id());
    }
    world.cut(model.hand.wire);
    model.hand = world.foreign(0, "ts");
    model.run(&mut world);
    assert_eq!((window, model.handlers), (32, 1021));
}

/// `a` has a job and a subscription at the model, through a gateway that sends no presence notices.
fn behind_gateway() -> (World, Model, Token) {
    let mut world = World::with([Config::new(app("a"))]);
    let hand = Hand {
        app: app("ts"),
        ..world.chosen(0, "g", true)
    };
    let mut model = Model {
        read: 0,
        ..Model::start(&world, hand)
    };
    let (job, _) = world.start(0, "ts", "e1");
    world.subscribe(0, "ts", "x");
    model.run_to(&mut world, 30);
    (world, model, job)
}

#[test]
fn a_restart_behind_a_gateway_is_noticed_at_the_next_heartbeat() {
    let (mut world, mut model, job) = behind_gateway();
    model.hand.subscribe(&mut world, "before");
    model.run_to(&mut world, 200);
    assert_eq!(model.subscriptions.len(), 2, "`x` and one sentinel");
    let (mark, mut model) = (world.mark(), Model::start(&world, model.hand));
    model.hand.subscribe(&mut world, "after");
    model.run_to(&mut world, 400);
    assert_eq!(world.outcome(0, job), "session-lost");
    assert_eq!(world.register_warnings(0), [(240_000, "session-lost")]);
    assert!(
        model
            .hand
            .heard_since(&world, mark)
            .contains(&"subscribe x")
    );
    let served = world.sites[0]
        .listeners
        .iter()
        .map(|(_, pattern)| pattern.as_str());
    assert_eq!(served.collect::<Vec<_>>(), ["after"]);
}

#[test]
fn a_restart_in_the_middle_of_a_check_is_noticed() {
    for last in ["subscribe nacp:sentinel", "unsubscribe nacp:sentinel"] {
        let (mut world, mut model, job) = behind_gateway();
        world.advance_to(secs(60));
        while !model.step(&mut world).unwrap().starts_with(last) {}
        // What was on its way to the old process is lost.
        world.run();
        Model::start(&world, model.hand).run_to(&mut world, 120);
        assert_eq!(world.outcome(0, job), "session-lost", "{last}");
    }
}

#[test]
fn silence_during_a_check_does_not_lose_the_session() {
    let (mut world, mut model, job) = behind_gateway();
    world.advance_to(secs(60));
    while !model
        .step(&mut world)
        .unwrap()
        .starts_with("subscribe nacp:sentinel")
    {}
    world.advance_to(secs(100));
    model.run_to(&mut world, 300);
    assert_eq!(world.state(0, "ts"), Some(LinkState::Online));
    assert_eq!(world.outcome(0, job), "pending");
}

#[test]
fn a_restart_behind_our_gateway_is_noticed_at_once() {
    let mut world = World::with([quiet("a"), quiet("g").is_gateway(true)]);
    world.link(0, 1);
    let mut model = Model::connect(&mut world, 1);
    let (job, _) = world.start(0, "ts", "e1");
    model.run(&mut world);
    model.hand.node = app("a");
    model.hand.subscribe(&mut world, "before");
    model.run(&mut world);
    world.cut(model.hand.wire);
    world.advance(ms(500));
    let mut model = Model::connect(&mut world, 1);
    model.hand.node = app("a");
    model.hand.subscribe(&mut world, "after");
    model.run(&mut world);
    assert_eq!(world.outcome(0, job), "session-lost");
    let served = world.sites[0]
        .listeners
        .iter()
        .map(|(_, pattern)| pattern.as_str());
    assert_eq!(served.collect::<Vec<_>>(), ["after"]);
}

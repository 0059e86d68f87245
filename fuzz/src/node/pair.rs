//! Two apps that talk to each other.

use std::time::Duration;

use nacp_link::{Answer, Config, Event, RunningId, Token};
use nacp_proto::AppId;
use nacp_test_support::link::{World, app, payload, secs, text_of};

/// The places of the nodes in the world.
const ONE: usize = 0;
const OTHER: usize = 1;
pub(super) const GATEWAY: usize = 2;

/// The names of the nodes.
pub(super) const NAMES: [&str; 3] = ["one", "other", "gateway"];

/// What one app may have running, and subscribed, at another.
const MAX_REQUESTS: usize = 16;
const MAX_SUBSCRIPTIONS: usize = 4;

#[derive(Debug)]
pub(super) struct Pair {
    /// Who dials whom.
    dials: Vec<(usize, usize)>,
    /// The next step of their story.
    step: u32,
    /// Their calls, by what they are about.
    calls: Vec<(Token, &'static str)>,
}

impl Pair {
    /// From one step to the next.
    const PACE: Duration = secs(5);

    /// How long their story takes.
    pub(super) const LASTS: Duration = secs(50);

    pub(super) fn meet(is_behind: bool) -> (World, Self) {
        let configs = NAMES.map(|name| {
            Config::new(app(name))
                .is_gateway(name == NAMES[GATEWAY])
                .heartbeat_interval(Some(secs(25)))
                .reconnect_grace(secs(20))
                .queue_max_count(16)
                .max_requests(MAX_REQUESTS)
                .max_subscriptions(MAX_SUBSCRIPTIONS)
        });
        let mut world = World::with(configs);
        world.is_described = false;
        let dials = if is_behind {
            vec![(ONE, GATEWAY), (OTHER, GATEWAY)]
        } else {
            vec![(ONE, OTHER)]
        };
        for (from, to) in &dials {
            world.link(*from, *to);
        }
        let pair = Self {
            dials,
            step: 1,
            calls: Vec::new(),
        };
        (world, pair)
    }

    /// Advances time while the two apps continue their exchange.
    pub(super) fn advance(&mut self, world: &mut World, by: Duration) {
        let end = world.at() + by;
        while self.step * Self::PACE <= end {
            world.advance_to(self.step * Self::PACE);
            self.go_on(world);
            world.run();
            self.step += 1;
        }
        world.advance_to(end);
    }

    fn go_on(&mut self, world: &mut World) {
        let [one, other, _] = NAMES;
        let mut calls = |token, about| self.calls.push((token, about));
        match self.step {
            1 => {
                calls(world.subscribe(ONE, other, "news").0, "news");
                calls(world.start(ONE, other, "job").0, "job");
            }
            2 => say(world, "first"),
            // What is said now waits until they are connected again.
            3 => {
                for (from, to) in &self.dials {
                    for wire in world.between(*from, *to) {
                        world.cut(wire);
                    }
                }
                say(world, "second");
                calls(world.request(ONE, other, "call"), "call");
                calls(world.signal(OTHER, one, "signal"), "signal");
            }
            4 => {
                for (from, to) in &self.dials {
                    world.link(*from, *to);
                }
            }
            5 => {
                say(world, "third");
                answer(world, "call");
            }
            6 => answer(world, "job"),
            7 => {
                let streams = &world.sites[ONE].streams;
                let news = streams[&self.calls[0].0];
                self.calls
                    .push((world.unsubscribe(ONE, news), "no more news"));
            }
            8 => drop(world.emit(OTHER, "news", "too late")),
            _ => {}
        }
    }

    /// Returns the timestamped events that the two apps observed about each other.
    pub(super) fn told(&self, world: &World) -> Vec<String> {
        let mut lines = Vec::new();
        for (place, site) in world.sites.iter().enumerate() {
            let name = NAMES[place];
            let mut tell =
                |at: &Duration, what: String| lines.push(format!("{at:?} {name}: {what}"));
            for token in &site.order {
                if let Some((_, call)) = self.calls.iter().find(|(call, _)| call == token) {
                    let outcome = world.outcome(place, *token);
                    // The answer to a subscribe is an id, and those are random.
                    let outcome = outcome.split(" [").next().unwrap();
                    tell(&site.settled[token].0, format!("{call} ends {outcome}"));
                }
            }
            for (at, event) in &site.events {
                match event {
                    Event::Request(asked) if is_ours(&asked.from) => {
                        tell(at, format!("asked for {}", text_of(&asked.payload)));
                    }
                    Event::Notified {
                        from,
                        payload,
                        missed,
                        ..
                    } if is_ours(from) => {
                        tell(at, format!("hears {}, {missed:?}", text_of(payload)));
                    }
                    Event::Process {
                        token,
                        payload,
                        missed,
                        ..
                    } if self.calls.iter().any(|(call, _)| call == token) => {
                        tell(at, format!("gets {}, {missed:?}", text_of(payload)));
                    }
                    Event::Link(change) if is_ours(&change.app) => {
                        tell(at, format!("{change:?}"));
                    }
                    _ => {}
                }
            }
        }
        lines
    }
}

/// Whether one of the three goes by this name.
pub(super) fn is_ours(name: &AppId) -> bool {
    NAMES.contains(&name.as_str())
}

/// An event, and a process item of the job.
fn say(world: &mut World, label: &str) {
    world.emit(OTHER, "news", label);
    let job = asked(world, "job");
    world.process_for(OTHER, &app(NAMES[ONE]), job, label);
}

fn answer(world: &mut World, label: &str) {
    let (now, running) = (world.now(), asked(world, label));
    let answer = Answer::ok(payload("done"));
    world.node(OTHER).respond(now, &running, answer, None);
}

/// Finds a request between the two apps, ignoring identical ones from hostile peers.
fn asked(world: &World, label: &str) -> RunningId {
    let events = world.sites[OTHER].events.iter();
    let mut asked = events.filter_map(|(_, event)| match event {
        Event::Request(asked) if is_ours(&asked.from) => Some(asked),
        _ => None,
    });
    let asked = asked.find(|asked| text_of(&asked.payload) == label);
    asked.unwrap().running.clone()
}

/// Whatever an app does, it costs no more than it may.
pub(super) fn assert_limits(world: &World) {
    for link in world.sites.iter().flat_map(|site| site.node.links()) {
        let is_within = link.running <= MAX_REQUESTS && link.subscriptions <= MAX_SUBSCRIPTIONS;
        assert!(is_within, "{link:?}");
    }
}

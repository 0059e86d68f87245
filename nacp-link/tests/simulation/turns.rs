//! One app's backlog on a slow connection to or from a gateway does not hold up the others (specification, 7.1, 4.8.8 and 20.4).

use std::collections::VecDeque;
use std::time::Duration;

use nacp_link::{Admittance, Config, Event, MessageReport, Role, Token, Verdict};
use nacp_proto::{AppId, Body, Lane};
use nacp_test_support::link::{ACCEPTOR, Bottleneck, DIALLER, Dice, Serve, World, app, ms, secs};
use nacp_test_support::seeds::Sweep;
use serde::Deserialize;

const FULL_SEEDS: u64 = 60;

const GATEWAY: usize = 0;
/// The app with the slow connection.
const DEVICE: usize = 1;
/// The other end of the backlog. The remaining apps only call or are called.
const BUSY: usize = 2;

/// What a transport is given at once.
const AHEAD: u64 = 128 << 10;

/// How many notices a receiver remembers.
const NOTICES: usize = 8;

fn name(site: usize) -> String {
    match site {
        GATEWAY => "g".to_owned(),
        _ => format!("app{site}"),
    }
}

struct Call {
    from: usize,
    token: Token,
    deadline: Duration,
}

struct Run {
    world: World,
    dice: Dice,
    wire: usize,
    /// Whether the backlog is the device's own.
    is_upload: bool,
    /// The longest time from the send of another app's message to its arrival.
    longest_wait: Duration,
    /// The backlog's labels, in order.
    sent: Vec<String>,
    calls: Vec<Call>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut dice = Dice::new(seed);
        let sites = BUSY + 1 + dice.pick(&[1, 3, 2 * NOTICES]);
        let config = |site| match site {
            GATEWAY => Config::new(app("g"))
                .is_gateway(true)
                .admittance(Admittance::Ask),
            _ => Config::new(app(&name(site))),
        };
        let mut world = World::with((0..sites).map(config));
        world.is_described = false;
        world.sites[GATEWAY].verdict = Some(Verdict::Admit);
        let wires = Vec::from_iter((DEVICE..sites).map(|site| world.link(site, GATEWAY)));
        world.sites.iter_mut().for_each(|it| it.serve = Serve::Echo);
        world.set_delay(wires[0], ms(dice.pick(&[0, 50, 300])));
        Self {
            world,
            wire: wires[0],
            is_upload: dice.one_in(3),
            dice,
            longest_wait: Duration::ZERO,
            sent: Vec::new(),
            calls: Vec::new(),
        }
    }

    /// Returns the sender and the receiver of what crosses the slow connection between the device and an app.
    const fn ends(&self, site: usize) -> (usize, usize) {
        if self.is_upload {
            (DEVICE, site)
        } else {
            (site, DEVICE)
        }
    }

    /// Queues signals or events for several minutes of the connection's time. The gateway is an app too.
    fn flood(&mut self, busy: usize) -> Duration {
        let (from, to) = self.ends(busy);
        self.world.subscribe(to, &name(from), "news");
        self.world.advance(secs(5));
        let rate = self.dice.pick(&[8_000, 16_000]);
        let buffer = rate * self.dice.pick(&[1, 8, 16]);
        let end = if self.is_upload { DIALLER } else { ACCEPTOR };
        self.world.wires[self.wire].ways[end].bottleneck = Some(Bottleneck {
            bytes_per_second: rate,
            buffer,
        });
        let (size, is_event) = (self.dice.pick(&[3_000, 30_000]), self.dice.one_in(2));
        // Its policy allows no subscription to the gateway.
        let is_event = is_event && from != GATEWAY;
        for number in 0..180 * rate / size {
            let label = format!("{number:.<0$}", size as usize);
            if is_event {
                self.world.emit(from, "news", &label);
            } else {
                self.world.signal(from, &name(to), &label);
            }
            self.sent.push(label);
        }
        // The buffer and the transport can each exceed their limit by a message, and the backlog has a turn.
        let bytes = buffer + AHEAD + 3 * size.max(16 << 10);
        self.longest_wait = secs(bytes / rate + 3);
        secs(240)
    }

    /// Calls across the slow connection. A link that opens during the backlog also waits for introductions and replays.
    fn call(&mut self, site: usize) {
        let (from, to) = self.ends(site);
        let changes = self.world.changes(from, &name(to));
        let is_linked = changes.first().is_some_and(|(at, _)| *at < 5_000);
        let deadline = self.world.at() + self.longest_wait * if is_linked { 1 } else { 3 };
        let token = self.world.request(from, &name(to), "call");
        self.calls.push(Call {
            from,
            token,
            deadline,
        });
    }

    fn check_calls(&self) {
        for Call {
            from,
            token,
            deadline,
        } in &self.calls
        {
            assert_eq!(
                self.world.outcome(*from, *token),
                "ok call",
                "a call is answered"
            );
            let at = self.world.settled_at(*from, *token).unwrap();
            assert!(
                at <= *deadline,
                "a call waits for one turn: {at:?}, not {deadline:?}"
            );
        }
    }

    fn check_order(&self, busy: usize) {
        let site = &self.world.sites[self.ends(busy).1];
        let events = site.hits.iter().map(|(_, label)| label);
        let arrived = site.handled.iter().filter(|it| *it != "call").chain(events);
        assert!(arrived.eq(&self.sent), "a sender keeps its order");
    }

    fn check_links(&self) {
        for (site, state) in self.world.sites.iter().enumerate() {
            for (_, event) in &state.events {
                if let Event::Link(change) = event {
                    let changes = self.world.changes(site, change.app.as_str());
                    assert_eq!(
                        changes.len(),
                        1,
                        "a waiting link stays online: {site}, {change:?}"
                    );
                    let role = state
                        .node
                        .users()
                        .user_of(&change.app)
                        .map(|user| user.role());
                    let is_relayed = site != GATEWAY && change.app != app("g");
                    assert!(
                        !is_relayed || role == Some(Role::Verified),
                        "a sender keeps its user"
                    );
                }
            }
        }
    }

    fn check_errors(&self) {
        for site in 0..self.world.sites.len() {
            for kind in [MessageReport::AckError, MessageReport::ResponseError] {
                let errors = self.world.reported(site, kind);
                assert_eq!(errors, [], "a queue causes no error: {kind:?}");
            }
        }
    }

    /// Follows the notices in the order of the wire. Returns how many introductions and responses to them have needed one.
    fn check_notices(&self) -> usize {
        #[derive(Deserialize)]
        struct Notice {
            app: AppId,
        }
        let (mut remembered, mut named) = (VecDeque::new(), 0);
        let crossings = self.world.crossings_since(0, self.wire, ACCEPTOR);
        for message in crossings
            .filter(|it| it.lane == Lane::Bulk)
            .map(|it| it.message())
        {
            let is_introduction = match &message.body {
                Body::Notify {
                    hit_sub_name,
                    payload,
                    ..
                } if hit_sub_name == "NApp.sender" => {
                    remembered.push_front(payload.decode::<Notice>().unwrap().app);
                    remembered.truncate(NOTICES);
                    false
                }
                Body::Request { target, .. } => target.as_deref() == Some("NApp.introduce"),
                Body::Response(it) => it.parent_id.to_text().starts_with("ffffffff-ffff-8ff"),
                _ => false,
            };
            if is_introduction {
                let is_named = remembered.contains(&message.from);
                assert!(is_named, "a notice precedes its message: {}", message.from);
                named += 1;
            }
        }
        named
    }
}

#[test]
fn every_seed_answers_the_others_during_a_backlog() {
    let mut sweep = Sweep::new(FULL_SEEDS, &[35]);
    for seed in sweep.seeds() {
        sweep.run(seed, || {
            let mut run = Run::new(seed);
            let others = BUSY + 1..run.world.sites.len();
            run.longest_wait = secs(2);
            let are_linked = run.dice.one_in(2);
            for site in others.clone() {
                if are_linked || run.dice.one_in(2) {
                    run.call(site);
                }
            }
            let busy = if run.dice.one_in(5) { GATEWAY } else { BUSY };
            let duration = run.flood(busy);
            for _ in 0..3 {
                run.world.advance(ms(run.dice.next() % 40_000));
                others.clone().for_each(|site| run.call(site));
            }
            run.world.advance(duration);
            run.check_calls();
            run.check_order(busy);
            run.check_links();
            // The retry of an introduction that has waited long causes a replay, and so a second ACK (9.2.1).
            if are_linked {
                run.check_errors();
            }
            assert!(run.check_notices() >= others.len());
        });
    }
    sweep.assert_passed();
}

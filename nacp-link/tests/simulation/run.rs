//! Runs a plan: users, handlers, policies and faults, on nodes in virtual time.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use nacp_link::{
    Authorize, DialId, Event, Interest, LinkState, MessageReport, PeerId, Refused, Request,
    Requested, RunningId, Settlement, SubscriptionId, Token, Verdict,
};
use nacp_proto::{AppId, Headers, Payload, RequestKind, Text};
use nacp_test_support::link::{
    CLOSES, DIALLER, Dice, Intake, KILLS, World, app, ms, payload, secs, text_of,
};

use super::checks::{Checks, Kind, Life, Sent, Stream};
use super::neighbour::Neighbour;
use super::plan::{Host, MAX_REQUESTS, MAX_SUBSCRIPTIONS, Plan, Step, name};
use super::policy::Access;

/// Something that is to happen.
#[derive(Debug)]
enum Due {
    Step(usize),
    Boot(Host),
    /// A process goes on that was stopped for a while.
    Wake(Host),
    /// A user wants a link to an app that it chose.
    Connect(Host, Host),
    /// An operating system makes a connection.
    Dial(Host, Host, Life, DialId),
    Unreachable(Host, Life, DialId),
    Cut(usize),
    /// The admission of a connection has expired.
    Expired(Host, Life, PeerId),
    /// The way between two hosts may be open again.
    Open(Host, Host),
    /// A handler sends an item, or answers if none is left.
    Work(Work),
    /// The fabric repeats the gateways' control messages from this one on, the latest first.
    Repeat(usize),
    Neighbour,
}

#[derive(Debug, Clone)]
struct Work {
    host: Host,
    life: Life,
    from: AppId,
    running: RunningId,
    label: String,
    items: u64,
    done: u64,
    /// The latest item.
    item: Option<Token>,
    pause: Duration,
}

/// How the way from one host to another is at present.
#[derive(Debug, Clone, Copy, Default)]
struct Weather {
    silent_until: Duration,
    slow_until: Duration,
}

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) plan: Plan,
    pub(crate) world: World,
    pub(crate) checks: Checks,
    /// What is told besides the messages.
    pub(crate) notes: Vec<(Duration, String)>,
    /// Whether a new connection accepts and delivers nothing by itself.
    pub(super) is_stepped: bool,
    pub(super) lives: Vec<Life>,
    /// How often each host has started. Unlike its life, this does not depend on the neighbour.
    pub(super) boots: Vec<u64>,
    due: BTreeMap<(Duration, u64), Due>,
    count: u64,
    /// How much of what each node told has been looked at: events, what was handled, settlements.
    seen: Vec<[usize; 3]>,
    /// Where each attempt dials. `None` is an address that its app has left.
    attempts: HashMap<(Host, DialId), Option<Host>>,
    connects: HashMap<Token, (Host, Host)>,
    /// The unnamed connects that have not settled.
    pub(super) unnamed: HashMap<Token, Host>,
    /// Processes that do not run, and are to be started or woken.
    down: HashSet<Host>,
    weather: HashMap<(Host, Host), Weather>,
    /// Ways that nothing passes any more.
    pub(super) dead: HashSet<(usize, usize)>,
    pub(super) flaps: HashMap<(Host, Host), u32>,
    /// The name and the next number of each remote subscription.
    hits: HashMap<SubscriptionId, (usize, u64)>,
    /// The number of each request that reached a handler.
    served: HashMap<(Life, RunningId), usize>,
    /// The principal whose requests each link has carried.
    pub(super) principals: HashMap<(Life, AppId), u64>,
    pub(super) access: HashMap<(Life, Host), Access>,
    neighbour: Option<Neighbour>,
}

impl Run {
    pub(crate) fn new(plan: Plan, is_told: bool) -> Self {
        let mut world = World::with(plan.hosts.clone());
        world.is_logged = is_told;
        let hosts = plan.hosts.len();
        let mut run = Self {
            world,
            checks: Checks::default(),
            notes: Vec::new(),
            is_stepped: false,
            lives: vec![0; hosts],
            boots: vec![0; hosts],
            due: BTreeMap::new(),
            count: 0,
            seen: vec![[0; 3]; hosts],
            attempts: HashMap::new(),
            connects: HashMap::new(),
            unnamed: HashMap::new(),
            down: HashSet::new(),
            weather: HashMap::new(),
            dead: HashSet::new(),
            flaps: HashMap::new(),
            hits: HashMap::new(),
            served: HashMap::new(),
            principals: HashMap::new(),
            access: HashMap::new(),
            neighbour: plan
                .neighbour
                .map(|visits| Neighbour::new(plan.seed, visits)),
            plan,
        };
        (0..hosts).for_each(|host| run.boot(host));
        for index in 0..run.plan.steps.len() {
            run.after(run.plan.steps[index].0, Due::Step(index));
        }
        run.after(secs(1), Due::Neighbour);
        run
    }

    pub(crate) fn note(&mut self, text: impl FnOnce() -> String) {
        if self.world.is_logged {
            self.notes.push((self.world.at(), text()));
        }
    }

    fn after(&mut self, pause: Duration, due: Due) {
        self.count += 1;
        self.due.insert((self.world.at() + pause, self.count), due);
    }

    /// A number that depends on nothing but the seed, the time and what it is for.
    fn random(&self, salt: usize, sides: u64) -> Duration {
        let moment = u64::try_from(self.world.at().as_micros()).unwrap();
        let mut dice = Dice::new(self.plan.seed ^ moment << 20 ^ (salt as u64) << 8);
        ms(dice.next() % sides)
    }

    pub(crate) fn run_until(&mut self, end: Duration) {
        while self.checks.failure.is_none() && self.world.at() < end {
            let next = self.due.first_key_value().map_or(end, |((at, _), _)| *at);
            self.world.tick_to(next.min(end));
            self.run_due();
        }
    }

    /// Reacts to the nodes' events, and runs what is due at this instant.
    pub(super) fn run_due(&mut self) {
        self.look();
        while let Some(entry) = self.due.first_entry()
            && entry.key().0 <= self.world.at()
            && self.checks.failure.is_none()
        {
            let due = entry.remove();
            self.happen(due);
            self.world.run();
            self.look();
        }
    }

    // ---- what the nodes tell

    fn look(&mut self) {
        for host in 0..self.lives.len() {
            while let Some((_, event)) = self.world.sites[host].events.get(self.seen[host][0]) {
                let event = event.clone();
                self.seen[host][0] += 1;
                self.react(host, event);
            }
            while let Some(label) = self.world.sites[host].handled.get(self.seen[host][1]) {
                self.seen[host][1] += 1;
                if let Some(number) = number_of(label) {
                    self.checks.handled(self.lives[host], number);
                }
            }
        }
        // Without a delay, a settlement and its cause at another host fall in the same instant.
        for host in 0..self.lives.len() {
            while let Some(token) = self.world.sites[host]
                .order
                .get(self.seen[host][2])
                .copied()
            {
                self.seen[host][2] += 1;
                self.settled(host, token);
            }
            if self.world.sites[host].is_dead && self.down.insert(host) {
                self.note(|| format!("{} dies of what it read", name(host)));
                self.checks.ended(self.lives[host]);
                self.after(ms(300), Due::Boot(host));
            }
        }
    }

    fn react(&mut self, host: Host, event: Event) {
        let life = self.lives[host];
        match event {
            Event::Dial(dial) => match self.attempts[&(host, dial)] {
                Some(to) => self.after(self.plan.line.delay, Due::Dial(host, to, life, dial)),
                None => self.after(self.random(host, 1000), Due::Unreachable(host, life, dial)),
            },
            Event::Authorize(asked) => {
                let now = self.world.now();
                let verdict = self.verdict(host, &asked);
                self.record_verdict(host, &asked, verdict);
                if self.plan.has_terms() {
                    let terms = self.terms(host, &asked);
                    self.world
                        .node(host)
                        .handle_admitted(now, asked.id, verdict, terms);
                    if let Some(lifetime) = self.lifetime().filter(|_| asked.gateway.is_none()) {
                        // An unregister takes a second.
                        self.after(lifetime + ms(1001), Due::Expired(host, life, asked.peer));
                    }
                } else {
                    self.world
                        .node(host)
                        .handle_authorized(now, asked.id, verdict);
                }
                self.world.run();
            }
            Event::Request(requested) => {
                self.check_limits(host, &requested.from);
                self.check_principal(host, &requested);
                self.serve(host, requested);
            }
            Event::Abandoned { running, .. } => {
                if let Some(number) = self.served.get(&(life, running)) {
                    self.checks.told_of_drop(*number);
                }
            }
            Event::Process {
                token,
                payload,
                missed,
                ..
            } => (self.checks).item(Stream::Event(token), &text_of(&payload), missed),
            Event::Notified {
                stream,
                payload,
                missed,
                ..
            } => (self.checks).item(
                Stream::Subscription(life, stream),
                &text_of(&payload),
                missed,
            ),
            Event::Subscribed {
                subscription, app, ..
            } => {
                self.check_limits(host, &app);
                let name = self.hits.len();
                self.hits.insert(subscription, (name, 0));
            }
            Event::StreamEnded { stream, .. } => {
                let streams = &mut self.world.sites[host].streams;
                streams.retain(|_, open| *open != stream);
            }
            Event::Link(change) => {
                if change.state == LinkState::Dropped {
                    self.principals.remove(&(life, change.app.clone()));
                }
                let app = change.app.as_str();
                self.note(|| {
                    format!(
                        "{}: {app} is {:?}, {:?}",
                        name(host),
                        change.state,
                        change.cause
                    )
                });
                let Some(other) = self.host_of(&change.app) else {
                    return;
                };
                if change.resumed == Some(true) {
                    self.checks.resumed(life, other);
                }
                let (at, state) = (self.world.at(), change.state);
                self.checks
                    .link(life, (host, other), (state, change.cause), at);
                if state == LinkState::Online {
                    self.check_admitted(host, other, self.seen[host][0]);
                } else {
                    self.connect_again(host, other);
                }
            }
            _ => {}
        }
    }

    /// Whoever uses the name of an honest app must know its secret, or come by an honest gateway.
    fn verdict(&self, host: Host, asked: &Authorize) -> Verdict {
        let is_proven = asked.gateway.is_some() || asked.auth == Some(secret(&asked.app));
        match self.host_of(&asked.app) {
            Some(_) if !is_proven || self.is_revoked(host, asked) => Verdict::Refuse,
            _ => Verdict::Admit,
        }
    }

    /// Whatever an app asks for, it costs no more than it may.
    fn check_limits(&mut self, host: Host, of: &AppId) {
        let Some(link) = self.world.sites[host].node.link(of) else {
            return;
        };
        if link.running > MAX_REQUESTS || link.subscriptions > MAX_SUBSCRIPTIONS {
            self.checks.fail("more than allowed", &format!("{link:?}"));
        }
    }

    pub(super) fn host_of(&self, app: &AppId) -> Option<Host> {
        (0..self.lives.len()).find(|host| name(*host) == app.as_str())
    }

    fn serve(&mut self, host: Host, requested: Requested) {
        let number = number_of(&text_of(&requested.payload));
        let (work, items) = match number.map(|number| self.checks.sent[number].kind) {
            Some(Kind::Request { work, items }) => (work, items),
            _ => (Duration::ZERO, 0),
        };
        if let Some(number) = number {
            let request = (self.lives[host], requested.running.clone());
            self.served.insert(request, number);
        }
        let pause = work / u32::try_from(items + 1).unwrap();
        let work = Work {
            host,
            life: self.lives[host],
            from: requested.from,
            running: requested.running,
            label: format!("{}/{}", number.unwrap_or(0), self.lives[host]),
            items,
            done: 0,
            item: None,
            pause,
        };
        self.after(pause, Due::Work(work));
    }

    fn settled(&mut self, host: Host, token: Token) {
        let (_, settlement) = self.world.sites[host].settled[&token].clone();
        self.unnamed.remove(&token);
        if let (Settlement::DialFailed(error), Some((host, to))) =
            (&settlement, self.connects.get(&token).copied())
        {
            self.note(|| format!("{} does not reach {}: {error}", name(host), name(to)));
            return self.connect_again(host, to);
        }
        self.checks.settled(token, &settlement);
    }

    fn connect_again(&mut self, host: Host, to: Host) {
        if self.plan.dials.contains(&(host, to)) {
            let pause = ms(20) + self.random(host * 8 + to, 1500);
            self.after(pause, Due::Connect(host, to));
        }
    }

    // ---- what happens

    fn happen(&mut self, due: Due) {
        match due {
            Due::Step(index) => {
                if self.plan.has_fabric {
                    let first = self.world.gossip.len();
                    self.after(self.random(index, 3_000), Due::Repeat(first));
                }
                self.step(self.plan.steps[index].1);
            }
            Due::Repeat(first) => {
                let since = first..self.world.gossip.len();
                self.world.deliver_late(since.rev());
            }
            Due::Boot(host) => {
                let config = self.plan.hosts[host].clone();
                // No start of a process is like another.
                let mut seed = [0xff; 32];
                seed[..8].copy_from_slice(&self.count.to_le_bytes());
                self.world.boot(host, config, seed);
                self.down.remove(&host);
                self.boot(host);
            }
            Due::Wake(host) => {
                if !self.world.sites[host].is_dead {
                    self.down.remove(&host);
                    self.world.sites[host].wake();
                }
            }
            Due::Connect(host, to) => self.connect(host, to),
            Due::Dial(host, to, life, dial) => self.dial(host, to, life, dial),
            Due::Unreachable(host, life, dial) => {
                if self.lives[host] == life {
                    let now = self.world.now();
                    self.world.node(host).handle_dial_failed(now, dial);
                }
            }
            Due::Expired(host, life, _) if self.lives[host] != life => {}
            Due::Expired(host, ..) if self.down.contains(&host) => self.after(secs(1), due),
            Due::Expired(host, _, peer) => self.check_closed(host, peer),
            Due::Cut(wire) => self.world.sever(wire),
            Due::Open(from, to) => self.open(from, to),
            Due::Work(work) => self.work(work),
            Due::Neighbour => self.visit(),
        }
    }

    fn boot(&mut self, host: Host) {
        self.boots[host] += 1;
        self.count += 1;
        self.lives[host] = usize::try_from(self.count).unwrap();
        let (hosts, at) = (self.lives.len(), self.world.at());
        self.checks.started(host, hosts, at);
        self.unnamed.retain(|_, owner| *owner != host);
        let wanted = Interest::message(MessageReport::SignalError)
            .union(Interest::message(MessageReport::BacklogWarning));
        self.world.node(host).set_interest(wanted);
        // Any restart may be an upgrade or a rollback.
        let is_older = self.plan.has_older && self.random(host, 4).is_zero();
        self.world.sites[host].is_older = is_older;
        if !is_older {
            self.world.node(host).enable_fast_path();
        }
        for to in 0..hosts {
            self.connect_again(host, to);
        }
    }

    fn visit(&mut self) {
        let Some(neighbour) = &mut self.neighbour else {
            return;
        };
        if self.world.at() < self.plan.healed() {
            let pause = neighbour.act(&mut self.world, self.lives.len());
            self.after(pause, Due::Neighbour);
        } else {
            neighbour.leave(&mut self.world);
        }
    }

    pub(super) fn connect(&mut self, host: Host, to: Host) {
        if self.down.contains(&host) {
            return self.after(secs(1), Due::Connect(host, to));
        }
        let (now, token) = (self.world.now(), self.world.token());
        let target = app(name(to));
        let auth = Some(secret(&app(name(host))));
        self.connects.insert(token, (host, to));
        let node = self.world.node(host);
        if let Some(dial) = node.connect(now, Some(target), auth.clone(), Some(token)) {
            // The unnamed attempt below must also settle if it has waited for a named one that fails.
            let is_stale = self.plan.connects_unnamed() && self.random(host * 8 + to, 2).is_zero();
            self.attempts
                .insert((host, dial), (!is_stale).then_some(to));
        }
        if self.plan.connects_unnamed() {
            let token = self.world.token();
            self.unnamed.insert(token, host);
            if let Some(dial) = self.world.node(host).connect(now, None, auth, Some(token)) {
                self.attempts.insert((host, dial), Some(to));
            }
        }
    }

    fn dial(&mut self, host: Host, to: Host, life: Life, dial: DialId) {
        if self.lives[host] != life {
            return;
        }
        let is_silent = |way| {
            let weather: Option<&Weather> = self.weather.get(&way);
            weather.is_some_and(|weather| weather.silent_until > self.world.at())
        };
        if is_silent((host, to)) || is_silent((to, host)) {
            return self.after(secs(1), Due::Dial(host, to, life, dial));
        }
        if self.world.sites[to].is_dead {
            let now = self.world.now();
            return self.world.node(host).handle_dial_failed(now, dial);
        }
        let wire = self.world.lay(host, dial, to);
        let line = self.plan.line;
        for (end, way) in self.world.wires[wire].ways.iter_mut().enumerate() {
            let salt = (host * 16 + to * 2 + end) as u64;
            way.jitter = Dice::new(self.plan.seed ^ salt << 32).next() | 1;
            (way.delay, way.room, way.speed) = (line.delay, line.room, line.speed);
            if self.is_stepped {
                (way.intake, way.passes) = (Intake::Stalled, 0);
            }
        }
        let flaps = self.flaps.entry((host.min(to), host.max(to))).or_default();
        if *flaps > 0 {
            *flaps -= 1;
            let sides = 8 * u64::try_from(line.delay.as_millis()).unwrap() + 10;
            self.after(self.random(host * 8 + to, sides), Due::Cut(wire));
        }
    }

    fn work(&mut self, mut work: Work) {
        if self.lives[work.host] != work.life || self.world.sites[work.host].is_dead {
            return;
        }
        if self.down.contains(&work.host) {
            return self.after(secs(1), Due::Work(work));
        }
        if (work.item).is_some_and(|item| self.world.is_waiting(work.host, item)) {
            return self.after(ms(50), Due::Work(work));
        }
        if work.done < work.items {
            let label = format!("{}.{}", work.label, work.done);
            let running = work.running.clone();
            if self.plan.seed.is_multiple_of(3) {
                self.progress(work.host, &work.from, &running, &label);
            } else {
                work.item = Some(
                    self.world
                        .process_for(work.host, &work.from, running, &label),
                );
            }
            work.done += 1;
            return self.after(work.pause, Due::Work(work));
        }
        self.respond(work.host, &work.from, &work.running);
    }

    // ---- users

    fn send(
        &mut self,
        from: Host,
        to: Host,
        kind: Kind,
        send: impl FnOnce(&mut World, String) -> Token,
    ) {
        if self.down.contains(&from) {
            return;
        }
        let number = self.checks.sent.len();
        self.note(|| format!("{} sends {}: #{number} {kind:?}", name(from), name(to)));
        let evicted = self.evictions(from);
        let token = send(&mut self.world, format!("#{number}"));
        self.check_evictions(from, evicted);
        let (life, at) = (self.lives[from], self.world.at());
        self.checks
            .sends(Sent::new((from, to), life, at, kind, token));
    }

    pub(crate) fn request(
        &mut self,
        (from, to): (Host, Host),
        (work, items): (Duration, u64),
        limit: Option<Duration>,
        target: &'static str,
        size: usize,
    ) {
        let kind = Kind::Request { work, items };
        // A header keeps a call out of the compact envelope.
        let has_header = self.checks.sent.len() % 4 == 3;
        let is_idempotent = !self.plan.is_at_most_once();
        self.checks.may_repeat = is_idempotent;
        self.send(from, to, kind, |world, label| {
            let request = Request {
                to: app(name(to)),
                kind: if items == 0 {
                    RequestKind::Ability
                } else {
                    RequestKind::Event
                },
                target: Text::from_static(target),
                payload: payload(&format!("{label} {}", "x".repeat(size))),
                limit,
                key: None,
                headers: Headers::from_iter(has_header.then(|| ("trace".into(), "1".into()))),
            };
            let token = world.call(from, request);
            if is_idempotent {
                world.set_idempotent(from, name(to), token);
            }
            token
        });
    }

    pub(super) fn step(&mut self, step: Step) {
        let at = self.world.at();
        self.note(|| format!("    {step:?}"));
        match step {
            Step::Request {
                from,
                to,
                work,
                items,
                limit,
                size,
            } => self.request((from, to), (work, items), limit, "work", size),
            Step::Poison { from, to, kills } => {
                let target = if kills { KILLS } else { CLOSES };
                self.request((from, to), (Duration::ZERO, 0), None, target, 0);
            }
            Step::Signal { from, to } => self.send(from, to, Kind::Signal, |world, label| {
                world.signal(from, name(to), &label)
            }),
            Step::Subscribe { from, to } => self.send(from, to, Kind::Subscribe, |world, _| {
                world.subscribe(from, name(to), "x").0
            }),
            Step::Unsubscribe { from, .. } if self.down.contains(&from) => {}
            Step::Unsubscribe { from, to } => {
                let streams = &mut self.world.sites[from].streams;
                let sent = self.checks.of(self.lives[from]);
                let mut there = sent.filter(|sent| sent.to == to);
                let stream = there.find_map(|sent| streams.remove(&sent.token));
                drop(there);
                if let Some(stream) = stream {
                    self.send(from, to, Kind::Unsubscribe, |world, _| {
                        world.unsubscribe(from, stream)
                    });
                }
            }
            Step::Emit { at } => self.emit(at),
            Step::Abandon { from } => self.abandon(from),
            Step::Disconnect { from, to } => {
                if !self.down.contains(&from) {
                    self.checks.left.insert((self.lives[from], to));
                    self.world.disconnect(from, name(to));
                }
            }
            Step::Cut { a, b } => {
                for wire in self.world.between(a, b) {
                    self.world.sever(wire);
                }
            }
            Step::Flap { a, b, times } => drop(self.flaps.insert((a.min(b), a.max(b)), times)),
            Step::Silence { from, to, lasts } => {
                let weather = self.weather.entry((from, to)).or_default();
                weather.silent_until = weather.silent_until.max(at + lasts);
                self.open(from, to);
                self.after(lasts, Due::Open(from, to));
            }
            Step::Slow { from, to, lasts } => {
                let weather = self.weather.entry((from, to)).or_default();
                weather.slow_until = weather.slow_until.max(at + lasts);
                self.open(from, to);
            }
            Step::Dead { from, to } => {
                for wire in self.world.between(from, to) {
                    let end = usize::from(!self.world.wires[wire].is_site(DIALLER, from));
                    self.dead.insert((wire, end));
                    self.world.hold(wire, end);
                }
            }
            Step::Restart { host, down, how } => {
                if !self.world.sites[host].is_dead {
                    self.world.stop(host, how);
                    self.checks.ended(self.lives[host]);
                    self.down.insert(host);
                    self.after(down, Due::Boot(host));
                }
            }
            Step::Pause { host, lasts } => {
                if self.down.insert(host) {
                    self.world.sites[host].is_running = false;
                    self.after(lasts, Due::Wake(host));
                }
            }
        }
    }

    /// Lets pass what may pass between two hosts.
    fn open(&mut self, from: Host, to: Host) {
        let (at, weather) = (self.world.at(), self.weather[&(from, to)]);
        let is_slow = weather.slow_until > at;
        if [from, to]
            .iter()
            .all(|host| self.plan.gateways.contains(host))
        {
            // What is between them loses what it is given.
            if weather.silent_until > at {
                self.world.cut_off.insert(from);
            } else {
                self.world.cut_off.remove(&from);
            }
        }
        for wire in self.world.between(from, to) {
            let end = usize::from(!self.world.wires[wire].is_site(DIALLER, from));
            self.world.hold(wire, end);
            if self.dead.contains(&(wire, end)) || weather.silent_until > at {
            } else if is_slow {
                self.world.release_some(wire, end, 1);
            } else {
                self.world.release(wire, end);
            }
        }
        if is_slow {
            self.after(SLOW, Due::Open(from, to));
        }
    }

    /// An event for everybody who listens at a host.
    fn emit(&mut self, host: Host) {
        if self.down.contains(&host) {
            return;
        }
        let now = self.world.now();
        for (subscription, _) in self.world.sites[host].listeners.clone() {
            let (name, next) = self.hits.get_mut(&subscription).unwrap();
            let label = payload(&format!("{name}.{next}"));
            *next += 1;
            let node = self.world.node(host);
            // Without room it is missed, and its reader is told how many are.
            let name = Text::from_static("x");
            if node.notify(now, &subscription, &name, &label, None) == Err(Refused::Full) {
                self.miss(host, &subscription);
            }
        }
    }

    pub(super) fn abandon(&mut self, from: Host) {
        let site = &mut self.world.sites[from];
        let life = self.lives[from];
        let mut open = self.checks.sent.iter_mut().filter(|sent| {
            let is_request = matches!(sent.kind, Kind::Request { .. });
            sent.life == life && is_request && sent.outcome.is_none()
        });
        if self.down.contains(&from) {
            return;
        }
        if let Some((sent, request)) = open.find_map(|sent| {
            site.requests
                .remove(&sent.token)
                .map(|request| (sent, request))
        }) {
            sent.outcome = Some("abandoned".to_owned());
            let (now, to) = (self.world.now(), app(name(sent.to)));
            self.world
                .node(from)
                .calling()
                .abandon_call(now, &to, &request);
        }
    }
}

/// How long a slow reader takes for a message. Much longer, and it misses every limit.
const SLOW: Duration = ms(200);

/// The number of a message that a user sent; `None` for what is nobody's but the neighbour's.
fn number_of(label: &str) -> Option<usize> {
    let number = label.strip_prefix('#')?.split(' ').next()?;
    number.parse().ok()
}

/// What an honest app proves itself by.
fn secret(of: &AppId) -> Payload {
    payload(&format!("the secret of {of}"))
}

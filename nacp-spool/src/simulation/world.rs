//! A sender with its spool, its servers, and the oracle that watches them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::iter;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nacp::internal::{KnownUser, Login};
use nacp::service::DetachedCall;
use nacp::{AppId, Payload};
use nacp_test_support::dice::Dice;

use super::medium::{Faults, Medium};
use super::node::Node;
use super::oracle::{MAIN_METHOD, Oracle};
use crate::config::Config;
use crate::dead_letter::DeadLetter;
use crate::effect::{Attempt, AttemptKey, Effect, Notice, Outcome, Ticket};
use crate::engine::Engine;
use crate::error::SendError;
use crate::owner::{Logins as _, Owner};
use crate::record::{CallId, Destination, Record};
use crate::schedule::{Queued, Verdict};
use crate::status::{Depth, Status};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Server {
    Up,
    /// There is no link, so calls fail at once.
    Away,
    /// The link is offline, so calls wait in its backlog until their timeout, or until it returns.
    Offline,
    NoHeaders,
    DatabaseDown,
    Silent,
    /// It is up, and runs one handler at a time, for so many milliseconds.
    Sequential(u64),
}

/// What a server that is up does with a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Good,
    FailsFor(u32),
    Poison,
    Hangs,
    Permanent,
    /// The server crashes, and stays away for a while.
    Crashes,
    /// The handler succeeds, and the first response is lost.
    ResponseLost,
    /// The record is for a method of its own, which the server lacks.
    MethodRemoved,
    /// The record is for a method of its own, which never responds.
    MethodHangs,
    /// Each connection ends before the record has crossed.
    TooLong,
}

/// How long a connection lasts under [`Fate::TooLong`].
pub(super) const LIFE: Duration = Duration::from_secs(1);

/// A link that all destinations share, with a buffer that takes everything.
#[derive(Debug, Clone, Copy)]
pub(super) struct Uplink {
    pub(super) bytes_per_second: u64,
    busy_until: Duration,
    pub(super) longest_queue: Duration,
}

impl Uplink {
    pub(super) const fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            busy_until: Duration::ZERO,
            longest_queue: Duration::ZERO,
        }
    }

    /// Returns how long the bytes take to leave.
    fn carry(&mut self, now: Duration, bytes: usize) -> Duration {
        let own = Duration::from_micros(bytes as u64 * 1_000_000 / self.bytes_per_second);
        self.busy_until = self.busy_until.max(now) + own;
        self.longest_queue = self.longest_queue.max(self.busy_until - now);
        self.busy_until - now
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    Close,
    Kill,
    PowerCut,
}

#[derive(Debug)]
pub(super) struct Pending(usize, Rc<Cell<bool>>);

impl Ticket for Pending {
    fn is_cancelled(&self) -> bool {
        self.1.get()
    }
}

pub(super) struct World {
    pub(super) config: Config,
    pub(super) medium: Medium,
    pub(super) node: Node,
    pub(super) oracle: Oracle,
    pub(super) dice: Dice,
    engine: Option<Engine<Pending>>,
    depth: Depth,
    epoch: Instant,
    pub(super) now: Duration,
    pub(super) latency: Duration,
    pub(super) uplink: Option<Uplink>,
    /// The text of every error, in place of its verdict.
    pub(super) error: Option<Arc<str>>,
    servers: BTreeMap<usize, Server>,
    busy_until: Duration,
    /// Each send's destination and fate.
    pub(super) sends: Vec<(usize, Fate)>,
    pub(super) unsettled: BTreeMap<usize, Rc<Cell<bool>>>,
    responses: BTreeMap<(Duration, AttemptKey), (usize, Verdict)>,
    backlog: Vec<(AttemptKey, usize)>,
    /// When the connection of each call that cannot cross next ends.
    cuts: BTreeMap<AttemptKey, Duration>,
    /// That of each send's latest attempt.
    timeouts: BTreeMap<usize, Duration>,
    /// What each send's latest attempt is bound to.
    bindings: BTreeMap<usize, Option<Login>>,
    /// When each crashed server returns.
    restarts: BTreeMap<usize, Duration>,
    /// Whether the files may hold records that the engine does not know, after a read error at the open or damage to a slot.
    pub(super) has_hidden_records: bool,
    /// What has happened, for the directed tests.
    pub(super) attempts: Vec<(Duration, usize)>,
    pub(super) delivered: Vec<usize>,
    pub(super) errors: Vec<(usize, SendError)>,
    pub(super) notices: Vec<Notice>,
}

fn app(destination: usize) -> AppId {
    AppId::new(format!("server-{destination}")).unwrap()
}

impl World {
    /// Returns a world whose sender has not started.
    pub(super) fn new(config: Config, medium: Medium, seed: u64) -> Self {
        Self {
            oracle: Oracle::new(config.clone()),
            config,
            medium,
            node: Node::new(),
            dice: Dice::new(seed),
            engine: None,
            depth: Depth::default(),
            epoch: tokio::time::Instant::now().into_std(),
            now: Duration::ZERO,
            latency: Duration::from_millis(10),
            uplink: None,
            error: None,
            servers: BTreeMap::new(),
            busy_until: Duration::ZERO,
            sends: Vec::new(),
            unsettled: BTreeMap::new(),
            responses: BTreeMap::new(),
            backlog: Vec::new(),
            cuts: BTreeMap::new(),
            timeouts: BTreeMap::new(),
            bindings: BTreeMap::new(),
            restarts: BTreeMap::new(),
            has_hidden_records: false,
            attempts: Vec::new(),
            delivered: Vec::new(),
            errors: Vec::new(),
            notices: Vec::new(),
        }
    }

    /// Copies a world whose sender has been killed, with another disk.
    pub(super) fn fork(&self, medium: Medium) -> Self {
        Self {
            oracle: self.oracle.clone(),
            sends: self.sends.clone(),
            now: self.now,
            ..Self::new(self.config.clone(), medium, 1)
        }
    }

    pub(super) const fn is_running(&self) -> bool {
        self.engine.is_some()
    }

    pub(super) fn status(&self) -> Status {
        self.engine.as_ref().unwrap().status()
    }

    pub(super) fn faults(&mut self, change: impl FnOnce(&mut Faults)) {
        let faults = &mut self.medium.state().faults;
        change(faults);
        self.oracle.has_had_read_fault |=
            faults.failing_reads > 0 || faults.forbidden.is_some() || faults.bad_byte.is_some();
        let refuses_writes = faults.capacity.is_some()
            || faults.is_read_only
            || faults.failing_syncs + faults.failing_writes > 0;
        self.oracle.has_had_disk_fault |= refuses_writes;
        self.oracle.may_have_lost_tally |= refuses_writes;
    }

    /// Opens the spool, which a faulty disk may prevent.
    pub(super) fn start(&mut self) {
        self.oracle.audit(&self.medium);

        let faults = self.medium.state().faults.clone();
        self.has_hidden_records = faults.failing_reads > 0 || faults.bad_byte.is_some();
        self.oracle.start(self.has_hidden_records);
        if let Some(bad_byte) = faults.bad_byte {
            self.oracle.check_marker(&self.medium, bad_byte);
        }
        let has_marker = self.medium.state().len_of("nacp-spool-2") == Some(8192);
        let (disk, seed) = (Box::new(self.medium.clone()), self.dice.next());
        let node = Box::new(self.node.clone());
        match Engine::open(self.epoch + self.now, disk, node, self.config.clone(), seed) {
            Ok(engine) => (self.engine, self.depth) = (Some(engine), Depth::default()),
            Err(error) => {
                // Neither a bad sector nor a full disk keeps an existing spool from opening, except in strict order.
                let is_faulty = faults.is_read_only
                    || faults.failing_syncs + faults.failing_writes + faults.failing_reads > 0
                    || (faults.capacity.is_some() && !has_marker)
                    || (faults.bad_byte.is_some() && self.config.is_ordered);
                let is_dead = self.medium.state().is_dead();
                assert!(
                    is_faulty || is_dead,
                    "19.6.1 the spool does not open: {error}"
                );
            }
        }
        self.turn();
    }

    /// Returns whether a close has succeeded.
    pub(super) fn stop(&mut self, how: Stop) -> bool {
        let mut is_closed = false;
        if let Some(engine) = self.engine.as_mut().filter(|_| how == Stop::Close) {
            is_closed = engine.close().is_ok();
            let status = engine.status();
            self.apply_effects();
            if is_closed && !self.oracle.has_had_disk_fault {
                let stored = self.oracle.clone().audit(&self.medium).len() as u64;
                assert!(
                    stored <= status.records,
                    "19.2.3 a close leaves removals unsaved: {stored}"
                );
            }
        }
        self.engine = None;
        self.node.state().begin_login(true);
        self.responses.clear();
        self.backlog.clear();
        self.cuts.clear();
        self.unsettled.clear();
        self.medium.state().fatal_operation = None;
        self.oracle.stop(how == Stop::PowerCut);
        if how == Stop::PowerCut {
            let odds = self.dice.pick(&[1, 2, 2, 8, usize::MAX]);
            self.medium.state().cut_power(|| self.dice.one_in(odds));
        }
        is_closed
    }

    pub(super) fn restart(&mut self, how: Stop) {
        self.stop(how);
        self.start();
    }

    /// Hands a record to the engine, for its next turn. Its argument has at least `len` bytes.
    pub(super) fn offer(&mut self, destination: usize, fate: Fate, len: usize) {
        let mut argument = format!("<{}>", self.sends.len()).into_bytes();
        argument.resize(argument.len().max(len + 3), b'.');
        self.offer_bytes(destination, fate, argument);
    }

    pub(super) fn offer_bytes(&mut self, destination: usize, fate: Fate, argument: Vec<u8>) {
        let Some(engine) = &mut self.engine else {
            return;
        };
        let number = self.sends.len();
        let mut call = DetachedCall::new(
            Some(app(destination)),
            match fate {
                Fate::MethodRemoved => "traces",
                Fate::MethodHangs => "upload",
                Fate::Good
                | Fate::FailsFor(_)
                | Fate::Poison
                | Fate::Hangs
                | Fate::Permanent
                | Fate::Crashes
                | Fate::ResponseLost
                | Fate::TooLong => MAIN_METHOD,
            },
            Payload::byte_string(argument),
        );
        // On a slow link, the spool chooses the timeout.
        call.timeout = self.uplink.is_none().then_some(self.config.timeout);
        let record = Record::new(CallId::new((number as u128).to_le_bytes()), call);
        let ticket = Pending(number, Rc::default());
        self.unsettled.insert(number, Rc::clone(&ticket.1));
        self.sends.push((destination, fate));
        let to = Destination::of(&record.call);
        let login = self.node.current();
        let owner = Owner::of(&self.node, &to, login);
        let node = self.node.state();
        let is_named = node.user_at(&to, login).is_some();
        engine.handle_send(self.epoch + self.now, (to, owner), record.encode(), ticket);
        self.oracle.send(record, (login, node.user), is_named);
    }

    /// Sends records concurrently.
    pub(super) fn send(&mut self, destination: usize, fate: Fate, count: usize) {
        (0..count).for_each(|_| self.offer(destination, fate, 20));
        self.turn();
    }

    pub(super) fn cancel(&mut self, number: usize) {
        if let Some(is_cancelled) = self.unsettled.remove(&number) {
            is_cancelled.set(true);
            self.engine.iter_mut().for_each(Engine::handle_cancelled);
        }
    }

    pub(super) fn set_server(&mut self, destination: usize, server: Server) {
        let is_away = |server| matches!(server, Server::Away | Server::Offline);
        self.restarts.remove(&destination);
        let was_away = self
            .servers
            .insert(destination, server)
            .is_some_and(is_away);
        if let Some(engine) = self
            .engine
            .as_mut()
            .filter(|_| was_away && !is_away(server))
        {
            engine.handle_online(&app(destination), false);
            self.confirm(destination);
            let own = self
                .backlog
                .extract_if(.., |(_, number)| self.sends[*number].0 == destination);
            for (key, number) in Vec::from_iter(own) {
                self.responses.retain(|(_, other), _| *other != key);
                self.serve(key, number);
            }
            self.turn();
        }
    }

    /// Reauthenticates. Every server is offline until it is set up again, and the calls in flight wait for that.
    pub(super) fn log_in(&mut self, user: KnownUser, destinations: usize) {
        let mut node = self.node.state();
        node.user = user;
        node.begin_login(false);
        drop(node);
        self.oracle.log_in();
        (0..destinations).for_each(|it| self.set_server(it, Server::Offline));
        for ((_, key), (number, _)) in Vec::from_iter(self.responses.clone()) {
            self.responses.retain(|(_, other), _| *other != key);
            self.backlog.retain(|(other, _)| *other != key);
            self.cuts.remove(&key);
            self.serve(key, number);
        }
    }

    fn confirm(&mut self, destination: usize) {
        let (to, mut node) = (Destination::App(app(destination)), self.node.state());
        if node.confirm(to.clone()) {
            self.oracle.confirm(&to, node.login);
        }
    }

    pub(super) fn connect_gateway(&mut self) {
        let gateway = AppId::new("gateway").unwrap();
        self.engine
            .iter_mut()
            .for_each(|engine| engine.handle_online(&gateway, true));
        self.turn();
    }

    /// Moves or deletes all that is stored for a destination, and returns how many that was.
    pub(super) fn hand_over(&mut self, from: usize, to: Option<usize>) -> u64 {
        self.run(self.latency);
        let (source, target) = (Destination::App(app(from)), to.map(app));
        self.oracle.hand_over(&source, target.as_ref());
        for (destination, _) in self.sends.iter_mut().filter(|it| it.0 == from) {
            *destination = to.unwrap_or(from);
        }
        let (engine, now) = (self.engine.as_mut().unwrap(), self.epoch + self.now);
        let total = match &target {
            Some(to) => {
                let steps = iter::repeat_with(|| engine.redirect(now, &source, to).unwrap().0);
                steps.take_while(|count| *count > 0).sum()
            }
            None => engine.purge(now, &source, false).unwrap(),
        };
        self.turn();
        total
    }

    /// Deletes a segment between a close and the next open, which must count exactly its records.
    pub(super) fn delete_segment(&mut self) {
        let stored = self
            .engine
            .as_ref()
            .map(Engine::status)
            .map_or(0, |it| it.records + it.dead_letters);
        let is_closed = self.stop(Stop::Close);
        let mut names = self.medium.state().names();
        names.retain(|name| name.ends_with(".calls") || name.ends_with(".dead"));
        let before = self.oracle.read(&self.medium).concat();
        if let Some(name) = names.get(self.dice.roll(names.len().max(1))) {
            self.medium.state().delete(name);
            self.oracle.has_lost_file = true;
        }
        let after = self.oracle.read(&self.medium).concat();
        let gone = before.iter().filter(|number| !after.contains(number));
        let is_exact = is_closed && self.oracle.is_sound();
        gone.for_each(|number| self.oracle.damage(*number));
        let mark = self.notices.len();
        self.start();
        // The tally of a failed close may be too low (19.6.6).
        self.oracle.may_miss_a_loss |= !is_closed && after.len() < before.len();
        if is_exact && after.len() < before.len() {
            let first = self.notices.get(mark);
            // The frames that a torn write has skipped are stored records too, until a read counts them as damaged.
            let readable = (before.len() - after.len()) as u64;
            let expected = readable..=readable + stored.saturating_sub(before.len() as u64);
            let is_counted =
                matches!(first, Some(Notice::Damaged(count)) if expected.contains(count));
            assert!(
                is_counted,
                "19.6.6 a deleted segment is not counted: {first:?} of {} before and {} after",
                before.len(),
                after.len()
            );
            self.oracle.reached.insert("a vanished segment");
        }
    }

    pub(super) fn dead_letters(&mut self) -> Vec<DeadLetter> {
        let Some(engine) = &mut self.engine else {
            return Vec::new();
        };
        let mut listing = engine.list_dead();
        let pages = iter::from_fn(|| {
            engine
                .read_dead(&mut listing)
                .ok()
                .filter(|it| !it.is_empty())
        });
        pages.flatten().flatten().collect()
    }

    pub(super) fn settle_dead(&mut self, letters: Vec<DeadLetter>, revives: bool) -> Option<usize> {
        let engine = self.engine.as_mut()?;
        (letters.iter()).for_each(|letter| self.oracle.settle_dead(letter.id, revives));
        let count = engine.settle_dead(self.epoch + self.now, letters, revives);
        self.turn();
        count.ok()
    }

    /// Flips a bit of a stored record, `back` bytes before its argument.
    pub(super) fn damage(&mut self, number: usize, back: usize) {
        let mut state = self.medium.state();
        if let Some((name, at)) = state.find(format!("<{number}>").as_bytes()) {
            let flip =
                |bytes: &mut Vec<u8>| bytes.get_mut(at - back).into_iter().for_each(|it| *it ^= 4);
            state.corrupt(&name, flip);
            self.oracle.damage(number);
        }
    }

    /// Lets the engine work. If its process dies meanwhile, the caller must stop it.
    pub(super) fn turn(&mut self) {
        let Some(engine) = &mut self.engine else {
            return;
        };
        engine.advance(self.epoch + self.now);
        let is_idle = engine
            .poll_timeout()
            .is_none_or(|at| at > self.epoch + self.now);
        assert!(is_idle, "a turn leaves a timer due: at {:?}", self.now);
        self.apply_effects();
    }

    fn apply_effects(&mut self) {
        let engine = self.engine.as_mut().unwrap();
        let (effects, status) = (
            Vec::from_iter(iter::from_fn(|| engine.poll_effect())),
            engine.status(),
        );
        self.depth.apply(engine.take_changes());
        assert!(
            self.depth.status() == status,
            "19.4.1 the status misses a change: {status:?}"
        );
        let is_dead = self.medium.state().is_dead();
        let mut has_answered = false;
        for effect in effects {
            match effect {
                Effect::Notify(_, notice) => {
                    self.oracle.notice(self.now, &notice);
                    self.notices.push(notice);
                }
                // The driver gets the effects only after the turn.
                Effect::Settle(..)
                | Effect::Call(_)
                | Effect::Recall(_)
                | Effect::Cancel(_)
                | Effect::Inquire(..)
                    if is_dead => {}
                Effect::Settle(Pending(number, _), result) => {
                    self.unsettled.remove(&number);
                    self.oracle.settle(self.now, number, &result, &status);
                    self.errors
                        .extend(result.err().map(|error| (number, error)));
                }
                Effect::Call(Attempt {
                    key,
                    id,
                    mut call,
                    login,
                }) => {
                    let number = self.oracle.number(id);
                    self.bindings.insert(number, login);
                    self.timeouts.insert(number, call.timeout.unwrap());
                    call.timeout.take_if(|_| self.uplink.is_some());
                    self.oracle.attempt(&Record::new(id, call));
                    self.attempts.push((self.now, number));
                    self.serve(key, number);
                }
                Effect::Inquire(lane, to) => {
                    let is_silent = |(number, server): (&usize, &Server)| {
                        to.app() == Some(&app(*number))
                            && matches!(server, Server::Away | Server::Offline | Server::Silent)
                    };
                    let is_carrying = self
                        .uplink
                        .as_ref()
                        .is_some_and(|it| it.busy_until > self.now);
                    let is_queued = is_carrying || self.servers.iter().any(is_silent);
                    let bytes = if is_queued { u64::MAX } else { 0 };
                    let round_trip = self.uplink.map(|_| self.latency);
                    let engine = self.engine.as_mut().unwrap();
                    engine.handle_queued(lane, Queued { bytes, round_trip });
                    has_answered = true;
                }
                Effect::Cancel(key) => {
                    let own = self.responses.extract_if(.., |(_, it), _| *it == key);
                    for (_, (number, _)) in Vec::from_iter(own) {
                        (self.responses).insert((self.now, key), (number, Verdict::CutOff));
                        self.oracle.reached.insert("a record that is cut off");
                    }
                }
                Effect::Recall(lane) => {
                    let own = self
                        .responses
                        .extract_if(.., |(_, key), _| key.lane == lane);
                    for ((_, key), (number, _)) in Vec::from_iter(own) {
                        self.responses
                            .insert((self.now, key), (number, Verdict::Interrupted));
                    }
                    self.backlog.retain(|(key, _)| key.lane != lane);
                }
            }
        }
        match is_dead {
            true => self.engine = None,
            false => self.oracle.end_turn(self.now),
        }
        if has_answered {
            self.turn();
        }
    }

    fn serve(&mut self, key: AttemptKey, number: usize) {
        let (destination, fate) = &mut self.sends[number];
        let server = self.servers.get(destination).copied().unwrap_or(Server::Up);
        let (mut took, mut is_handled) = (self.latency, false);
        if let Some(uplink) = &mut self.uplink {
            took += uplink.carry(self.now, self.oracle.stored_len(number));
        }
        if let Server::Sequential(millis) = server {
            self.busy_until = self.busy_until.max(self.now) + Duration::from_millis(millis);
            took += self.busy_until - self.now;
        }
        let to = Destination::App(app(*destination));
        if !matches!(server, Server::Away | Server::Offline | Server::NoHeaders) {
            let node = self.node.state();
            if let Some(verdict) = node.refusal(&to, self.bindings[&number]) {
                self.responses.insert((self.now, key), (number, verdict));
                return;
            }
            self.oracle.arrive(number, node.user);
        }
        let mut verdict = match (server, *fate) {
            (Server::Away, _) => Verdict::Unreachable,
            (Server::NoHeaders, _) => Verdict::NoHeaders,
            (Server::Offline, _) => {
                self.backlog.push((key, number));
                Verdict::Interrupted
            }
            (Server::DatabaseDown, _) => Verdict::Failed,
            (Server::Silent, _) | (_, Fate::Hangs | Fate::MethodHangs) => Verdict::Unanswered,
            (_, Fate::TooLong) => {
                self.cuts.insert(key, self.now + LIFE);
                Verdict::Unanswered
            }
            (_, Fate::Crashes) => {
                self.servers.insert(*destination, Server::Offline);
                self.restarts
                    .insert(*destination, self.now + self.config.timeout * 3 / 2);
                Verdict::Interrupted
            }
            (_, Fate::Poison | Fate::MethodRemoved) => Verdict::Failed,
            (_, Fate::Permanent) => Verdict::Dead,
            (_, Fate::Good | Fate::FailsFor(0)) => Verdict::Delivered,
            (_, Fate::FailsFor(times)) => {
                *fate = Fate::FailsFor(times - 1);
                Verdict::Failed
            }
            (_, Fate::ResponseLost) => {
                (*fate, is_handled) = (Fate::Good, true);
                Verdict::Unanswered
            }
        };
        if is_handled || verdict == Verdict::Delivered {
            self.oracle.handle(number);
        }
        let timeout = self.timeouts[&number];
        if verdict == Verdict::Interrupted {
            took = timeout;
        } else if verdict == Verdict::Unanswered || took > timeout {
            (verdict, took) = (Verdict::Unanswered, timeout);
        }
        self.responses
            .insert((self.now + took, key), (number, verdict));
    }

    pub(super) fn run(&mut self, duration: Duration) {
        self.run_until(duration, |_| false);
    }

    /// Lets time pass until `is_done`, and returns whether that happened within the limit.
    pub(super) fn run_until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + limit;
        while self.engine.is_some() && !is_done(self) {
            let timer = self.engine.as_ref().and_then(Engine::poll_timeout);
            let response = self.responses.keys().next().map(|(at, _)| *at);
            let next = timer
                .map(|at| at - self.epoch)
                .into_iter()
                .chain(response)
                .chain(self.restarts.values().copied())
                .chain(self.cuts.values().copied())
                .min();
            let Some(next) = next.filter(|next| *next <= end) else {
                self.now = end;
                return false;
            };
            self.now = next.max(self.now);
            self.respond();
            self.turn();
            let restarted = self.restarts.iter().find(|(_, at)| **at <= self.now);
            if let Some((destination, _)) = restarted {
                self.set_server(*destination, Server::Up);
            }
        }
        self.engine.is_some()
    }

    fn respond(&mut self) {
        let due = self.responses.extract_if(.., |(at, _), _| *at <= self.now);
        let mut due = Vec::from_iter(due);
        // A dead letter takes effect once it is stored, which is after the other outcomes of its turn.
        due.sort_by_key(|(_, (_, verdict))| *verdict == Verdict::Dead);
        for ((_, key), (number, verdict)) in due {
            self.oracle.finish(number, verdict);
            self.cuts.remove(&key);
            self.backlog.retain(|(other, _)| *other != key);
            self.delivered
                .extend((verdict == Verdict::Delivered).then_some(number));
            let text = || {
                self.error
                    .clone()
                    .unwrap_or_else(|| format!("{verdict:?}").into())
            };
            let error = (verdict != Verdict::Delivered).then(text);
            let outcome = Outcome {
                key,
                verdict,
                error,
            };
            (self.engine.as_mut().unwrap()).handle_outcome(self.epoch + self.now, outcome);
        }
        for (key, at) in self.cuts.iter_mut().filter(|(_, at)| **at <= self.now) {
            *at += LIFE;
            self.engine.as_mut().unwrap().handle_cut(*key);
        }
    }

    /// Ends every fault, and checks that everything arrives and its space returns.
    pub(super) fn finish(&mut self) {
        (self.sends.iter_mut()).for_each(|(_, fate)| *fate = Fate::Good);
        for destination in Vec::from_iter(self.servers.keys().copied()) {
            self.set_server(destination, Server::Up);
        }
        let is_idle = |world: &Self| world.status().records == 0 && world.responses.is_empty();
        // Dead letters take room for which sends may wait.
        for _ in 0..=self.unsettled.len() + 1 {
            let is_drained = self.run_until(Duration::from_secs(3600), is_idle);
            assert!(is_drained, "19.3.2 records are stuck: {:?}", self.status());
            let letters = self.dead_letters();
            self.settle_dead(letters, true);
        }
        self.run(Duration::from_secs(5));
        assert!(
            self.unsettled.is_empty(),
            "19.4.2 a send waits for ever: {:?}",
            self.unsettled
        );
        let status = self.status();
        let depth = [
            status.records,
            status.bytes,
            status.dead_letters,
            status.dead_letter_bytes,
        ];
        assert!(
            depth == [0; 4],
            "19.4.1 an empty spool has a depth: {status:?}"
        );
        let names = self.medium.state().names();
        let stores = names
            .iter()
            .filter_map(|name| Some(name.strip_suffix(".calls")?.split_once('-')?.0));
        let stores = Vec::from_iter(stores);
        let is_freed =
            stores.is_sorted_by(|a, b| a < b) && !names.iter().any(|it| it.ends_with(".dead"));
        assert!(is_freed, "19.5.4 space does not return: {names:?}");
        self.stop(Stop::PowerCut);
        let left = self.oracle.audit(&self.medium);
        assert!(
            left.is_empty() || self.oracle.has_had_disk_fault,
            "19.2.3 removals are not saved: {left:?}"
        );
        self.oracle.check_reports();
    }
}

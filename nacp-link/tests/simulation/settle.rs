//! Invariants that must hold once the faults have stopped.

use std::time::Duration;

use nacp_link::{Event, LinkInfo, LinkState, Load};
use nacp_proto::Decoded;
use nacp_test_support::link::{Crossing, End, Stop, app, ms, secs};

use super::neighbour::Floods;
use super::plan::{HEARTBEAT, Host, Step, name};
use super::run::Run;

impl Run {
    /// Everything that the plan holds, and what must be true afterwards: both sides agree soon, every
    /// call succeeds and ends, and then it is quiet.
    pub(crate) fn finish(&mut self) {
        self.run_until(self.plan.healed());
        self.flaps.clear();
        self.await_floods();
        self.run_until(self.world.at() + 2 * HEARTBEAT + secs(20));
        self.check_recovery();
        self.check_dropped_calls();
        let before = self.activity();
        self.run_until(self.world.at() + 3 * HEARTBEAT);
        if self.checks.failure.is_none() {
            self.check_quiet(before);
            self.check_rest();
            self.check_restart();
        }
    }

    /// Both sides are online, new calls succeed, and every send has settled.
    pub(super) fn check_recovery(&mut self) {
        if let Some(text) = self.disagreement() {
            self.checks.fail("no common view", &text);
        }
        self.checks.is_strict = true;
        for (from, to) in self.pairs() {
            self.request((from, to), (ms(1), 1), None, "work", 0);
        }
        self.world.run();
        self.run_until(self.world.at() + secs(60));
        if let Some(text) = self.checks.unsettled() {
            self.checks.fail("never settled", &text);
        }
        if let Some(host) = self.unnamed.values().min() {
            self.checks.fail("a connect never settles", name(*host));
        }
    }

    /// A gateway relays in order of arrival, so the neighbour's floods are a fault until a slow line has carried them. It must keep doing so.
    fn await_floods(&mut self) {
        let floods = Floods::of(&self.world, &self.dead);
        if floods.has_repeat {
            self.checks.fail("a relay repeats", "the neighbour's flood");
        }
        let mut queued = floods.queued;
        while queued > 0 && self.checks.failure.is_none() {
            self.run_until(self.world.at() + secs(5));
            let left = Floods::of(&self.world, &self.dead).queued;
            if left >= queued {
                let text = format!("{queued} messages, then {left}");
                self.checks.fail("a relay is stuck", &text);
            }
            queued = left;
        }
    }

    /// Whatever became of earlier notices, a handler learns that its call was dropped.
    fn check_dropped_calls(&mut self) {
        let (first, pairs) = (self.checks.sent.len(), self.pairs());
        for &pair in &pairs {
            self.request(pair, (secs(25), 0), None, "work", 0);
        }
        self.world.run();
        self.run_until(self.world.at() + secs(10));
        pairs.iter().for_each(|(from, _)| self.abandon(*from));
        self.world.run();
        self.run_until(self.world.at() + secs(30));
        let mut dropped = self.checks.sent[first..].iter();
        if let Some(sent) = dropped.find(|sent| !sent.is_drop_known) {
            let text = format!("{sent:?}");
            self.checks.fail("a dropped call goes unnoticed", &text);
        }
    }

    /// On a healthy network every linked app notices a crash, and then the restart, without waiting for a timer.
    fn check_restart(&mut self) {
        let mut pairs = self.pairs();
        pairs.retain(|(_, to)| !self.plan.gateways.contains(to));
        let Some(&(_, host)) = pairs.first() else {
            return;
        };
        pairs.retain(|(_, to)| *to == host);
        let delay = self.plan.line.delay;
        // By then the retries of an introduction are 10 s apart, and the first phase has ended.
        let (down, how) = (secs(8).max(secs(1) + 8 * delay), Stop::Reset);
        self.step(Step::Restart { host, down, how });
        let phases = [
            // On a slow line the notice can wait behind a heartbeat's messages.
            (
                ms(500) + 8 * delay,
                LinkState::Online,
                "a crash goes unnoticed",
            ),
            (
                down + secs(4) + 30 * delay,
                LinkState::Offline,
                "a restart goes unnoticed",
            ),
        ];
        for (wait, stale, property) in phases {
            self.run_until(self.world.at() + wait);
            for &(from, to) in &pairs {
                if let Some(link) = self.link(from, to).filter(|link| link.state == stale) {
                    self.checks
                        .fail(property, &format!("{} has {link:?}", name(from)));
                }
            }
        }
    }

    /// Counts the messages of all nodes to honest ones, without those of the control lane, and the questions to their policies, which
    /// reveal introductions.
    fn activity(&self) -> (u64, usize) {
        let links = self
            .pairs()
            .into_iter()
            .filter_map(|(a, b)| self.link(a, b));
        let events = self.world.sites.iter().flat_map(|site| &site.events);
        let questions = events.filter(|(_, event)| matches!(event, Event::Authorize(_)));
        (links.map(|link| link.messages_out).sum(), questions.count())
    }

    fn check_quiet(&mut self, before: (u64, usize)) {
        let after = self.activity();
        if after != before {
            let text = format!("{before:?} messages and questions, then {after:?}");
            self.checks.fail("not quiet", &text);
        }
    }

    pub(super) fn check_rest(&mut self) {
        for (a, b) in self.pairs() {
            let Some(link) = self.link(a, b) else {
                return self
                    .checks
                    .fail("no link at the end", &format!("{a} to {b}"));
            };
            let outbox = [link.backlog, link.in_flight, link.ack_pending];
            if outbox != [Load::default(); 3] || link.calls + link.running > 0 {
                self.checks.fail("not at rest", &format!("{link:?}"));
            }
            let other = self.link(b, a);
            // With a fabric each may have a gateway of its own.
            let has_fabric = self.plan.has_fabric;
            let way = |link: &LinkInfo| link.gateway.clone().filter(|_| !has_fabric);
            let seen = |link: &LinkInfo| (link.state, way(link));
            if other.as_ref().map(seen) != Some(seen(&link)) {
                let text = format!("{link:?} and {other:?}");
                self.checks.fail("no common view at the end", &text);
            }
            let wanted = self.open_streams(a, b);
            let there = other.map_or(0, |other| other.subscriptions);
            if (wanted, wanted) != (link.streams, there) {
                let (here, other) = (name(a), name(b));
                let text = format!(
                    "{here} wants {wanted} at {other}, knows {}, {other} serves {there}",
                    link.streams
                );
                self.checks.fail("subscriptions differ", &text);
            }
        }
        for host in 0..self.plan.hosts.len() {
            if self.world.callers(host) > 0 {
                self.checks.fail("a caller waits for ever", name(host));
            }
            let node = &self.world.sites[host].node;
            let is_own =
                |link: &LinkInfo| link.state == LinkState::Online && link.gateway.is_none();
            let (used, open) = (node.links().filter(is_own).count(), node.info().peers);
            if used != open {
                let text = format!("{} has {open} and uses {used}", name(host));
                self.checks.fail("connections left over", &text);
            }
        }
    }

    /// Subscriptions that a user has made and not ended, and of whose end nobody told.
    fn open_streams(&self, from: Host, to: Host) -> usize {
        let known = &self.world.sites[from].streams;
        let of = self.checks.of(self.lives[from]);
        let open = of.filter(|sent| sent.to == to && known.contains_key(&sent.token));
        open.filter(|sent| sent.outcome.as_deref() == Some("ok"))
            .count()
    }

    pub(crate) fn link(&self, from: Host, to: Host) -> Option<LinkInfo> {
        self.world.sites[from].node.link(&app(name(to)))
    }

    /// Pairs that can talk: by a connection of their own, or by a gateway of each, if it is one or they share their apps.
    fn pairs(&self) -> Vec<(Host, Host)> {
        let hosts = 0..self.plan.hosts.len();
        let dials = &self.plan.dials;
        let is_dialled = |a, b| dials.contains(&(a, b)) || dials.contains(&(b, a));
        let gateways = &self.plan.gateways;
        let is_at = |a, gateway: &Host| is_dialled(a, *gateway);
        let is_app = |a| !gateways.contains(&a);
        let is_joined = |a, b| {
            let by = |gateway: &Host| is_at(a, gateway) && is_at(b, gateway);
            let is_shared = self.plan.has_fabric && is_app(a) && is_app(b);
            let by_any = |a| gateways.iter().any(|gateway| is_at(a, gateway));
            is_dialled(a, b) || gateways.iter().any(by) || is_shared && by_any(a) && by_any(b)
        };
        let all = hosts
            .clone()
            .flat_map(|a| hosts.clone().map(move |b| (a, b)));
        all.filter(|(a, b)| a != b && is_joined(*a, *b)).collect()
    }

    /// Two that dial each other and do not see each other online.
    fn disagreement(&self) -> Option<String> {
        for &(a, b) in &self.plan.dials {
            let online = |a, b| {
                let link = self.link(a, b)?;
                (link.state == LinkState::Online && link.gateway.is_none()).then_some(())
            };
            if online(a, b).is_none() || online(b, a).is_none() {
                let (here, there) = (self.link(a, b), self.link(b, a));
                return Some(format!("{here:?} and {there:?}"));
            }
        }
        None
    }

    /// Everything that happened, line by line.
    pub(crate) fn story(&self) -> String {
        let crossings = self.world.log.iter();
        let crossings = crossings.map(|crossing| (crossing.at, self.told(crossing)));
        let mut lines: Vec<_> = self.notes.iter().cloned().chain(crossings).collect();
        lines.sort_by_key(|(at, _)| *at);
        let line = |(at, text): &(_, _)| format!("{:9.3} {text}\n", Duration::as_secs_f64(at));
        lines.iter().map(line).collect()
    }

    fn told(&self, crossing: &Crossing) -> String {
        let Crossing { wire, from, .. } = *crossing;
        let [here, there] = [from, 1 - from].map(|end| match self.world.wires[wire].ends[end] {
            End::Site { site, .. } => name(site),
            End::Hand => "neighbour",
        });
        let envelope = crossing.decoded.as_ref().map(Decoded::envelope);
        let way = match envelope {
            Some(envelope) if envelope.from.as_str() != here || envelope.to.as_str() != there => {
                format!(" ({} to {})", envelope.from, envelope.to)
            }
            _ => String::new(),
        };
        let arrived = match crossing.arrived {
            Some(at) => format!("{:.3}", at.as_secs_f64()),
            None => "never arrives".to_owned(),
        };
        let line = &crossing.line;
        format!("{here} > {there} by {wire}{way}: {line} ({arrived})")
    }

    /// What honest users see otherwise than in a run of the same plan.
    pub(crate) fn difference(&self, other: &Self) -> Option<String> {
        let seen = |run: &Self| {
            let sent = run.checks.sent.iter();
            sent.map(|sent| (sent.at, sent.outcome.clone()))
                .collect::<Vec<_>>()
        };
        let (here, there) = (seen(self), seen(other));
        let common = here.len().min(there.len());
        let is_same = |number: &usize| here.get(*number) == there.get(*number);
        let number = (0..=common).find(|number| !is_same(number))?;
        let (here, there) = (here.get(number), there.get(number));
        Some(format!(
            "a neighbour matters: #{number} {here:?}, without it {there:?}"
        ))
    }
}

//! The properties, seen from outside: what was sent, handled and settled.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use nacp_link::{Cause, LinkState, Settlement, StreamId, Token, Undelivered};
use nacp_proto::Outcome;

use super::plan::Host;

/// One start of a host: none is like another.
pub(crate) type Life = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Request { work: Duration, items: u64 },
    Signal,
    Subscribe,
    Unsubscribe,
}

/// One send or call, and what became of it.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) from: Host,
    pub(crate) to: Host,
    pub(crate) life: Life,
    pub(crate) at: Duration,
    pub(crate) kind: Kind,
    pub(crate) token: Token,
    /// How it ended, in a few words.
    pub(crate) outcome: Option<String>,
    handled: Vec<Life>,
    /// Whether its handler has learnt that the caller dropped it.
    pub(crate) is_drop_known: bool,
}

/// What items come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Stream {
    Event(Token),
    Subscription(Life, StreamId),
}

/// How far a stream has come.
#[derive(Debug, Clone, Default)]
struct Count {
    /// Who counts.
    name: String,
    next: u64,
    came: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) sent: Vec<Sent>,
    by_token: HashMap<Token, usize>,
    /// The latest message that one life had from another.
    latest: HashMap<(Life, Life), usize>,
    streams: HashMap<Stream, Count>,
    /// When one host last forgot another, or all, for a reason that the specification names.
    forgot: HashMap<(Host, Host), Duration>,
    /// When the latest message was sent that went well.
    went_well: HashMap<(Host, Host), Duration>,
    /// Whom a life has a link to that was ever online.
    met: HashSet<(Life, Host)>,
    /// To whom a life has said goodbye.
    pub(crate) left: HashSet<(Life, Host)>,
    /// What speaks against the messages that were out to a host: when, and how much. For one life if
    /// its link broke, for all if the host started anew.
    strikes: Vec<(Duration, Host, Option<Life>, usize)>,
    /// The first property that failed.
    pub(crate) failure: Option<String>,
    /// All is well again: every call must succeed.
    pub(crate) is_strict: bool,
    /// Whether a request may start in two lives. In one life, none ever starts twice, whatever its sessions.
    pub(crate) may_repeat: bool,
}

impl Checks {
    pub(crate) fn fail(&mut self, property: &str, detail: &str) {
        self.failure
            .get_or_insert_with(|| format!("{property}: {detail}"));
    }

    pub(crate) fn sends(&mut self, sent: Sent) {
        self.by_token.insert(sent.token, self.sent.len());
        self.sent.push(sent);
    }

    /// A host has started: it knows nobody.
    pub(crate) fn started(&mut self, host: Host, hosts: usize, at: Duration) {
        for other in 0..hosts {
            self.forgot.insert((host, other), at);
        }
        self.strikes.push((at, host, None, 3));
    }

    pub(crate) fn link(
        &mut self,
        life: Life,
        (here, app): (Host, Host),
        (state, cause): (LinkState, Cause),
        at: Duration,
    ) {
        match state {
            LinkState::Online => drop(self.met.insert((life, app))),
            LinkState::Offline if cause == Cause::Disconnected => {
                self.strikes.push((at, app, Some(life), 1));
            }
            LinkState::Offline => {}
            // What no gateway knows may end only a link to an app that was never heard of.
            LinkState::Dropped => {
                let is_known = self.met.remove(&(life, app));
                self.left.remove(&(life, app));
                if !is_known || cause != Cause::NoRoute {
                    self.forgot.insert((here, app), at);
                }
            }
        }
    }

    /// A link claims to be resumed.
    pub(crate) fn resumed(&mut self, life: Life, app: Host) {
        if !self.met.contains(&(life, app)) {
            self.fail("a new link is resumed", &format!("life {life} to {app}"));
        }
    }

    /// The message of this number has reached a user.
    pub(crate) fn handled(&mut self, by: Life, number: usize) {
        let Some(sent) = self.sent.get_mut(number) else {
            return self.fail("handled", "something that nobody sent");
        };
        let text = format!("#{number} {sent:?} by life {by}");
        let is_repeat = sent.handled.contains(&by);
        let is_answered = matches!(sent.kind, Kind::Request { .. })
            && sent.outcome.as_ref().is_some_and(|outcome| outcome == "ok");
        let is_second_start = matches!(sent.kind, Kind::Request { .. }) && !sent.handled.is_empty();
        sent.handled.push(by);
        let latest = self.latest.entry((sent.life, by)).or_default();
        let is_late = *latest > number;
        *latest = number.max(*latest);
        if is_repeat {
            self.fail("handled twice", &text);
        } else if is_second_start && !self.may_repeat {
            self.fail("an at-most-once request starts twice", &text);
        } else if is_answered {
            self.fail("handled again after its answer", &text);
        } else if is_late {
            self.fail("out of order", &text);
        }
    }

    pub(crate) fn told_of_drop(&mut self, number: usize) {
        let sent = &mut self.sent[number];
        sent.is_drop_known = true;
        let is_ability = matches!(sent.kind, Kind::Request { items: 0, .. });
        if !is_ability || sent.outcome.as_deref() != Some("abandoned") {
            let text = format!("#{number} {sent:?}");
            self.fail("a wanted request is reported as dropped", &text);
        }
    }

    pub(crate) fn settled(&mut self, token: Token, settlement: &Settlement) {
        let Some(&number) = self.by_token.get(&token) else {
            return;
        };
        let sent = &mut self.sent[number];
        if sent.outcome.is_some() {
            let text = format!("#{number} {sent:?}, now {settlement:?}");
            return self.fail("settled twice", &text);
        }
        let outcome = match settlement {
            Settlement::Delivered => "ok",
            Settlement::Undelivered(reason) | Settlement::Unanswered(reason) => reason.as_str(),
            Settlement::Answered(answered) => match &answered.response.outcome {
                Outcome::Ok => "ok",
                Outcome::NotOk { why } => why.as_deref().unwrap_or("no"),
            },
            _ => "another's",
        };
        sent.outcome = Some(outcome.to_owned());
        let text = format!("#{number} {sent:?}");
        let pair = (sent.from, sent.to);
        if outcome == "ok" {
            // A subscription may end without a word to the other side.
            if sent.kind != Kind::Unsubscribe {
                let latest = self.went_well.entry(pair).or_default();
                *latest = sent.at.max(*latest);
            }
            if sent.kind == Kind::Signal && sent.handled.is_empty() {
                return self.fail("delivered, but never handled", &text);
            }
        } else if self.is_strict {
            return self.fail("a call fails on a healthy network", &text);
        }
        if let (
            Settlement::Answered(answered),
            Kind::Request {
                items: items @ 1.., ..
            },
        ) = (settlement, sent.kind)
        {
            let came = self.streams.get(&Stream::Event(token));
            let missed = items - came.map_or(0, |count| count.came);
            // The items of a handler that was begun again count anew.
            if outcome == "ok" && ![Some(missed), Some(items)].contains(&answered.missed) {
                let text = format!("{:?} and not {missed} of {text}", answered.missed);
                return self.fail("items miscounted at the end", &text);
            }
        }
        match settlement.undelivered() {
            Some(Undelivered::Poisoned) if !self.may_be_poison(number) => {
                self.fail("a good message poisoned", &text);
            }
            Some(Undelivered::PeerGone | Undelivered::SessionLost | Undelivered::NoRoute)
                if !self.may_be_lost(number) =>
            {
                self.fail("lost", &text)
            }
            _ => {}
        }
    }

    /// Whether so much has gone wrong since it was sent that it had nine strikes.
    fn may_be_poison(&self, number: usize) -> bool {
        let sent = &self.sent[number];
        // Of a start before the sender may learn only now.
        let known = self.went_well.get(&(sent.from, sent.to));
        let known = known.copied().unwrap_or_default().min(sent.at);
        let against = self.strikes.iter().filter(|(at, host, life, _)| {
            let counts = match life {
                None => *at >= known,
                Some(life) => *at >= sent.at && *life == sent.life,
            };
            *host == sent.to && counts
        });
        against.map(|(.., strikes)| strikes).sum::<usize>() >= 9
    }

    /// The sender has never heard of the app, or has said goodbye; or one side has forgotten the other since
    /// the message was sent, or before, and the sender could not know that yet.
    fn may_be_lost(&self, number: usize) -> bool {
        let Sent {
            from, to, at, life, ..
        } = self.sent[number];
        if !self.met.contains(&(life, to)) || self.left.contains(&(life, to)) {
            return true;
        }
        let known = self.went_well.get(&(from, to)).copied().unwrap_or_default();
        let forgot = |a, b| self.forgot.get(&(a, b)).copied().unwrap_or_default();
        forgot(from, to) >= at || forgot(to, from) >= known.min(at)
    }

    /// An item of a stream: the name of its count, its number there, and what is said to be missing.
    pub(crate) fn item(&mut self, stream: Stream, count: &str, missed: Option<u64>) {
        let Some((name, place)) = count.rsplit_once('.') else {
            return self.fail("an item that nobody sent", count);
        };
        let place: u64 = place.parse().unwrap();
        let known = self.streams.entry(stream).or_default();
        let is_first = known.name.is_empty();
        let expected = if known.name == name {
            match place.checked_sub(known.next) {
                Some(missing) => Some(missing),
                None => return self.fail("an item repeated or out of order", count),
            }
        } else {
            *known = Count::default();
            // The subscription was made again: nobody knows what is missing.
            let is_event = matches!(stream, Stream::Event(_));
            (is_event || is_first && missed.is_some()).then_some(place)
        };
        known.name = name.to_owned();
        (known.next, known.came) = (place + 1, known.came + 1);
        if missed != expected {
            let text = format!("{missed:?} missing before {count}, not {expected:?}");
            self.fail("items miscounted", &text);
        }
    }

    /// What one life has sent.
    pub(crate) fn of(&self, life: Life) -> impl Iterator<Item = &Sent> {
        self.sent.iter().filter(move |sent| sent.life == life)
    }

    /// A life has ended, and its calls with it.
    pub(crate) fn ended(&mut self, life: Life) {
        for sent in self.sent.iter_mut().filter(|sent| sent.life == life) {
            sent.outcome.get_or_insert_with(|| "ended".to_owned());
        }
    }

    pub(crate) fn unsettled(&self) -> Option<String> {
        let open = |(_, sent): &(usize, &Sent)| sent.outcome.is_none();
        let (number, sent) = self.sent.iter().enumerate().find(open)?;
        Some(format!("#{number} {sent:?}"))
    }
}

impl Sent {
    pub(crate) const fn new(
        (from, to): (Host, Host),
        life: Life,
        at: Duration,
        kind: Kind,
        token: Token,
    ) -> Self {
        Self {
            from,
            to,
            life,
            at,
            kind,
            token,
            outcome: None,
            handled: Vec::new(),
            is_drop_known: false,
        }
    }
}

//! Sends events no faster than their subscribers confirm them, and counts them.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;
use std::{fmt, mem};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp::events::NotifyError;
use nacp::monitor::{LinkState, LinkWatch};
use nacp::transport::deadline::timeout_at;
use nacp::{AppId, NApp, Payload, Undelivered};
use serde::Serialize;
use tokio::task::{JoinHandle, unconstrained};
use tokio::time::{Instant, sleep_until};

use super::receipt::{self, Receipt};
use crate::error::exit::Exit;
use crate::error::failure::Failure;

/// Events are confirmed in rounds, which end at this size.
const ROUND_BYTES: usize = 32 << 10;

/// A smaller round ends once no other is under way, and at most this often: a heartbeat costs more than an event.
const ROUND_INTERVAL: Duration = Duration::from_millis(10);

/// Keeps small events far below the amount at which a gateway drops them.
const MAX_ROUNDS: usize = 32;

/// Larger events have a limit of their own, for the same reason.
const MAX_BYTES: usize = 4 << 20;

/// About what a notify adds to its name and payload.
const ENVELOPE_BYTES: usize = 256;

/// So many events may wait for an offline app before it delays the others. They fit its backlog.
const MAX_PARKED: usize = 512;

type Sent = Result<usize, NotifyError>;

pub(super) struct Delivery<'a> {
    node: &'a NApp,
    timeout: Duration,
    counts: Counts,
    /// The round that takes the next event.
    open: Round<LinkWatch>,
    /// When it may end without being full.
    open_until: Instant,
    /// The rounds that wait for receipts, oldest first.
    rounds: VecDeque<Round<BoxFuture<'static, Receipt>>>,
    /// When the oldest of them times out, once it has been awaited.
    round_deadline: Option<Instant>,
    /// The sends that wait for offline apps. Each counts as one unconfirmed event.
    parked: BTreeMap<AppId, (Vec<JoinHandle<Sent>>, LinkWatch)>,
    /// The first loss.
    failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Counts {
    /// Events that had at least one subscriber.
    pub(super) emitted: u64,
    /// Subscriptions that they are known to have reached, together.
    delivered: u64,
    /// Subscriptions that they may have missed.
    unconfirmed: u64,
}

struct Round<T> {
    bytes: usize,
    /// For each app, the subscriptions that were hit, and what will show whether they were reached.
    apps: BTreeMap<AppId, (u64, T)>,
}

impl<'a> Delivery<'a> {
    pub(super) fn new(node: &'a NApp, timeout: Duration) -> Self {
        Self {
            node,
            timeout,
            counts: Counts::default(),
            open: Round {
                bytes: 0,
                apps: BTreeMap::new(),
            },
            open_until: Instant::now(),
            rounds: VecDeque::new(),
            round_deadline: None,
            parked: BTreeMap::new(),
            failure: None,
        }
    }

    pub(super) const fn counts(&self) -> Counts {
        self.counts
    }

    /// Fails if a subscriber may have missed an event.
    pub(super) fn check(&self) -> Result<(), Failure> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    pub(super) async fn wait_for_room(&mut self) {
        while self.rounds.len() >= MAX_ROUNDS
            || self.rounds.iter().map(|round| round.bytes).sum::<usize>() > MAX_BYTES
        {
            self.settle_round(None).await;
        }
    }

    /// Sends an event to `peer`, or else to every app. Returns whether it had a subscriber.
    pub(super) async fn send(
        &mut self,
        peer: Option<&AppId>,
        name: &str,
        payload: &Payload,
    ) -> bool {
        let apps = match peer {
            Some(peer) => vec![(peer.clone(), false)],
            None => {
                let links = self.node.links().into_iter();
                links
                    .map(|link| (link.app, link.state != LinkState::Online))
                    .collect()
            }
        };
        let dropped = self
            .parked
            .keys()
            .filter(|app| self.node.link(app).is_none());
        for app in Vec::from_iter(dropped.cloned()) {
            self.unpark(&app, Instant::now() + self.timeout).await;
        }
        let mut has_subscriber = false;
        for (app, is_offline) in &apps {
            let has_room = self
                .parked
                .get(app)
                .is_none_or(|it| it.0.len() < MAX_PARKED);
            has_subscriber |= match *is_offline && has_room {
                true => self.park(app, name, payload),
                false => self.notify(app, name, payload).await,
            };
        }
        if !has_subscriber {
            return false;
        }
        self.counts.emitted += 1;
        self.open.bytes += ENVELOPE_BYTES + name.len() + payload.len();
        let is_due = self.rounds.is_empty() && Instant::now() >= self.open_until;
        if is_due || self.open.bytes >= ROUND_BYTES {
            self.end_round();
        }
        true
    }

    /// Collects receipts while it waits for `work`.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let collecting = async {
            while !self.rounds.is_empty() || !self.open.apps.is_empty() {
                if self.rounds.is_empty() {
                    sleep_until(self.open_until).await;
                    self.end_round();
                }
                self.settle_round(None).await;
            }
            pending::<Infallible>().await
        };
        tokio::select! {
            biased;
            never = collecting => match never {},
            output = work => output,
        }
    }

    /// Waits for the remaining receipts: until `deadline`, or else for the timeout each.
    pub(super) async fn finish(&mut self, deadline: Option<Instant>) {
        self.end_round();
        let returned_by = deadline.unwrap_or_else(|| Instant::now() + self.timeout);
        while let Some(app) = self.parked.keys().next().cloned() {
            self.unpark(&app, returned_by).await;
            self.end_round();
        }
        while !self.rounds.is_empty() {
            self.settle_round(deadline).await;
        }
    }

    /// Queues an event without waiting for its app to return. Returns whether the app subscribes to it.
    fn park(&mut self, app: &AppId, name: &str, payload: &Payload) -> bool {
        let (node, to, name, payload) = (
            self.node.clone(),
            app.clone(),
            name.to_owned(),
            payload.clone(),
        );
        let changes = node.watch_links();
        let mut sending = async move { node.notify(&to, &name, &payload).await }.boxed();
        // The first poll gives it its place in the order.
        if let Some(sent) = unconstrained(&mut sending).now_or_never() {
            self.open.apps.entry(app.clone()).or_insert((0, changes));
            return self.record(app, sent);
        }
        let (sends, _) = self
            .parked
            .entry(app.clone())
            .or_insert_with(|| (Vec::new(), changes));
        sends.push(tokio::spawn(sending));
        self.counts.unconfirmed += 1;
        true
    }

    /// Waits until an app's parked events have left, and adds them to the open round. Returns `false` if it gives up.
    async fn unpark(&mut self, app: &AppId, deadline: Instant) -> bool {
        let Some((sends, changes)) = self.parked.remove(app) else {
            return true;
        };
        // These events have a watch of their own.
        self.end_round();
        self.open.apps.insert(app.clone(), (0, changes));
        for sending in sends {
            let Ok(Ok(sent)) = timeout_at(deadline, sending).await else {
                self.give_up(app);
                return false;
            };
            self.counts.unconfirmed -= 1;
            self.record(app, sent);
        }
        true
    }

    /// Returns whether the app subscribes to the event.
    async fn notify(&mut self, app: &AppId, name: &str, payload: &Payload) -> bool {
        let deadline = Instant::now() + self.timeout;
        if self.unpark(app, deadline).await {
            self.open
                .apps
                .entry(app.clone())
                .or_insert_with(|| (0, self.node.watch_links()));
            match timeout_at(deadline, self.node.notify(app, name, payload)).await {
                Ok(sent) => return self.record(app, sent),
                Err(_) => self.give_up(app),
            }
        }
        self.counts.unconfirmed += 1;
        true
    }

    /// Counts a send in the open round. Returns whether the app subscribes to its event.
    fn record(&mut self, app: &AppId, sent: Sent) -> bool {
        match sent {
            Ok(hits) => {
                self.open
                    .apps
                    .entry(app.clone())
                    .and_modify(|it| it.0 += hits as u64);
                self.counts.unconfirmed += hits as u64;
            }
            Err(NotifyError::NotSubscribed | NotifyError::Undelivered(Undelivered::Discarded)) => {
                return false;
            }
            Err(error) => {
                self.counts.unconfirmed += 1;
                self.lose(format!("an event was not delivered to {app}: {error}"));
            }
        }
        true
    }

    fn end_round(&mut self) {
        self.open_until = Instant::now() + ROUND_INTERVAL;
        let bytes = mem::take(&mut self.open.bytes);
        let mut apps = BTreeMap::new();
        for (app, (hits, changes)) in mem::take(&mut self.open.apps) {
            if hits > 0 {
                let receipt = receipt::request(self.node, &app, changes);
                apps.insert(app, (hits, receipt));
            }
        }
        if !apps.is_empty() {
            self.rounds.push_back(Round { bytes, apps });
        }
    }

    /// Waits for the receipts of the oldest round. Cancel safe.
    async fn settle_round(&mut self, deadline: Option<Instant>) {
        if self.rounds.is_empty() {
            return;
        }
        let own = self
            .round_deadline
            .get_or_insert_with(|| Instant::now() + self.timeout);
        let deadline = deadline.unwrap_or(*own);
        while let Some(mut entry) = self.rounds.front_mut().and_then(|it| it.apps.first_entry()) {
            let receipt = timeout_at(deadline, &mut entry.get_mut().1).await;
            let (app, (hits, _)) = entry.remove_entry();
            match receipt {
                Ok(Receipt::Arrived) => {
                    self.counts.unconfirmed -= hits;
                    self.counts.delivered += hits;
                }
                Ok(Receipt::Left) => {}
                Ok(Receipt::Cut) => self.lose(format!(
                    "the link to {app} broke before it had confirmed every event"
                )),
                Err(_) => self.give_up(&app),
            }
        }
        self.rounds.pop_front();
        self.round_deadline = None;
    }

    fn lose(&mut self, message: String) {
        let failure = Failure::new(Exit::LinkLost, "emit", "peer-gone", message);
        self.failure.get_or_insert(failure);
    }

    /// Disconnects an app, so that it delays the others only once.
    fn give_up(&mut self, app: &AppId) {
        // The first poll starts it.
        unconstrained(self.node.disconnect(app)).now_or_never();
        self.open.apps.remove(app);
        for round in &mut self.rounds {
            round.apps.remove(app);
        }
        let message = format!(
            "{app} did not confirm every event within {:?}",
            self.timeout
        );
        let failure = Failure::timed_out("emit", message).hint("increase --timeout to wait longer");
        self.failure.get_or_insert(failure);
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} emitted", self.emitted)?;
        // Otherwise "3 emitted, 3 delivered" would seem to say that nothing is missing.
        match self.delivered + self.unconfirmed {
            copies if copies > self.emitted && self.unconfirmed > 0 => {
                write!(f, "; of {copies} copies for subscribers, ")?;
            }
            _ => f.write_str(", ")?,
        }
        write!(f, "{} delivered", self.delivered)?;
        match self.unconfirmed {
            0 => Ok(()),
            unconfirmed => write!(f, ", {unconfirmed} unconfirmed"),
        }
    }
}

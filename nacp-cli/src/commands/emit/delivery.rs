//! Sends events no faster than their subscribers confirm them, and counts them.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;
use std::{fmt, mem};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp::transport::deadline::{timeout, timeout_at};
use nacp::{AppId, LinkWatch, NApp, NotifyError, Payload, Undelivered};
use serde::Serialize;
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep_until};

use super::receipt::{self, Receipt};
use crate::error::exit::Exit;
use crate::error::failure::Failure;
use crate::escape::escaped;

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
    ) -> Result<bool, Failure> {
        let apps = match peer {
            Some(peer) => vec![peer.clone()],
            None => self.node.links().into_iter().map(|link| link.app).collect(),
        };
        let before = self.counts.unconfirmed;
        for app in &apps {
            self.notify(app, name, payload).await?;
        }
        if self.counts.unconfirmed == before {
            return Ok(false);
        }
        self.counts.emitted += 1;
        self.open.bytes += ENVELOPE_BYTES + name.len() + payload.len();
        let is_due = self.rounds.is_empty() && Instant::now() >= self.open_until;
        if is_due || self.open.bytes >= ROUND_BYTES {
            self.end_round();
        }
        Ok(true)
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
        while !self.rounds.is_empty() {
            self.settle_round(deadline).await;
        }
    }

    async fn notify(&mut self, app: &AppId, name: &str, payload: &Payload) -> Result<(), Failure> {
        let known = self.open.apps.remove(app);
        let (mut hits, changes) = known.unwrap_or_else(|| (0, self.node.watch_links()));
        match timeout(self.timeout, self.node.notify(app, name, payload)).await {
            Ok(Ok(more)) => {
                hits += more as u64;
                self.counts.unconfirmed += more as u64;
            }
            Ok(Err(
                NotifyError::NotSubscribed | NotifyError::Undelivered(Undelivered::Discarded),
            )) => {}
            Ok(Err(NotifyError::Encode(error))) => return Err(Failure::usage(error.to_string())),
            Ok(Err(error)) => {
                self.counts.unconfirmed += 1;
                self.lose(format!(
                    "{} was not delivered to {app}: {error}",
                    escaped(name)
                ));
            }
            Err(_) => {
                self.counts.unconfirmed += 1;
                self.give_up(app);
                return Ok(());
            }
        }
        if hits > 0 {
            self.open.apps.insert(app.clone(), (hits, changes));
        }
        Ok(())
    }

    fn end_round(&mut self) {
        self.open_until = Instant::now() + ROUND_INTERVAL;
        let bytes = mem::take(&mut self.open.bytes);
        let mut apps = BTreeMap::new();
        for (app, (hits, changes)) in mem::take(&mut self.open.apps) {
            let receipt = receipt::request(self.node, &app, changes);
            apps.insert(app, (hits, receipt));
        }
        if !apps.is_empty() {
            self.rounds.push_back(Round { bytes, apps });
        }
    }

    /// Waits for the receipts of the oldest round. Cancel safe.
    async fn settle_round(&mut self, deadline: Option<Instant>) {
        let deadline = deadline.unwrap_or_else(|| Instant::now() + self.timeout);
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
        write!(f, "{} emitted, {} delivered", self.emitted, self.delivered)?;
        match self.unconfirmed {
            0 => Ok(()),
            unconfirmed => write!(f, ", {unconfirmed} unconfirmed"),
        }
    }
}

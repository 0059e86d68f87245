use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use nacp_link::{LinkState, Request, Settlement, Undelivered};
use nacp_proto::{AppId, MessageId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{JobQueue, Standing};
use crate::call::answer;
use crate::driver::{Core, Outcome, WaitsFor};
use crate::{LinkWatch, RequestError};

/// The id of the latest request for a job.
#[derive(Debug, Clone)]
pub(super) struct Latest(Arc<Mutex<MessageId>>);

/// What its caller puts up with before a job has ended for him.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Patience {
    /// How often it is asked for again when it has failed, and how long after.
    pub(super) retries: u32,
    pub(super) pause: Duration,
    /// How long its worker may be out of reach.
    pub(super) away: Option<Duration>,
}

/// How long to wait in any case before a worker is asked again: one whose link is being left is online still, and takes nothing.
const PAUSE: Duration = Duration::from_millis(100);

/// How long to wait for a worker that is away before it is asked all the same.
const LOOK_AGAIN: Duration = Duration::from_secs(4);

/// A job that is asked for again until its caller has an answer.
pub(super) struct Followed {
    pub(super) core: Arc<Core>,
    pub(super) request: Request,
    pub(super) patience: Patience,
    pub(super) deadline: Option<Instant>,
    pub(super) queue: Arc<JobQueue>,
    pub(super) latest: Latest,
}

impl Latest {
    pub(super) fn new(id: MessageId) -> Self {
        Self(Arc::new(Mutex::new(id)))
    }

    pub(super) fn get(&self) -> MessageId {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, MessageId> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Followed {
    /// Tells the answer when there is one, or stops when nobody waits for it any more.
    pub(super) async fn follow(self, first: Outcome, mut answered: oneshot::Sender<Settlement>) {
        let answer = async {
            let answer = self.answer(first);
            match self.deadline {
                Some(deadline) => (timeout_at(deadline, answer).await)
                    .unwrap_or(Settlement::Undelivered(Undelivered::Timeout)),
                None => answer.await,
            }
        };
        let settlement = tokio::select! {
            settlement = answer => settlement,
            () = self.away_for_long() => Settlement::Undelivered(Undelivered::PeerGone),
            () = self.given_up(&mut answered) => return,
        };
        self.queue.stands(Standing::ended(&settlement));
        drop(self);
        // Whoever has gone meanwhile does not want to know.
        let _ = answered.send(settlement);
    }

    async fn answer(&self, first: Outcome) -> Settlement {
        let (mut outcome, mut retries) = (first, self.patience.retries);
        loop {
            let settlement = outcome.settled().await;
            if let Some(lost) = settlement.undelivered()
                && self.may_come_back(lost)
            {
                self.wait_for_worker().await;
            } else if retries > 0 && self.has_failed(&settlement) {
                retries -= 1;
                sleep(self.patience.pause).await;
            } else {
                return settlement;
            }
            if !matches!(&settlement, Settlement::Answered(answered) if answered.missed == Some(0))
            {
                self.queue.mark_gap();
            }
            outcome = loop {
                match self.ask_again().await {
                    Ok(outcome) => break outcome,
                    Err(lost) if self.may_come_back(lost) => self.wait_for_worker().await,
                    Err(reason) => return Settlement::Undelivered(reason),
                }
            };
        }
    }

    /// Whether an app that ended the request for this reason may go on with the job later.
    const fn may_come_back(&self, reason: Undelivered) -> bool {
        let is_away = matches!(
            reason,
            Undelivered::PeerGone
                | Undelivered::NoRoute
                | Undelivered::SessionLost
                | Undelivered::Evicted
        );
        is_away && self.request.key.is_some()
    }

    /// Whether the job was done in vain, so that another try may help.
    fn has_failed(&self, settlement: &Settlement) -> bool {
        let answer = answer(&self.request.to, settlement.clone());
        matches!(
            answer,
            Err(RequestError::Failed(_) | RequestError::Panicked(_))
        )
    }

    /// Completes when nobody waits for the answer, or reads what comes before it.
    async fn given_up(&self, answered: &mut oneshot::Sender<Settlement>) {
        answered.closed().await;
        self.queue.abandoned().await;
    }

    async fn wait_for_worker(&self) {
        sleep(PAUSE).await;
        // An app behind a gateway comes online when it is asked for something.
        let back = self.core.wait_link(&self.request.to, true);
        let _ = timeout(LOOK_AGAIN, back).await;
    }

    /// Completes when the worker has been out of reach for too long.
    async fn away_for_long(&self) {
        let Some(limit) = self.patience.away else {
            return std::future::pending().await;
        };
        loop {
            self.core.wait_link(&self.request.to, false).await;
            let back = self.core.wait_link(&self.request.to, true);
            if timeout(limit, back).await.is_err() {
                return;
            }
        }
    }

    async fn ask_again(&self) -> Result<Outcome, Undelivered> {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        let request = Request {
            limit: self.deadline.map(left),
            ..self.request.clone()
        };
        let waits_for = || WaitsFor::Followed(Arc::clone(&self.queue));
        let (id, outcome) = self.core.send_request(request, waits_for).await?;
        *self.latest.lock() = id;
        Ok(outcome)
    }
}

impl Drop for Followed {
    /// Nothing more comes, also if the node has ended.
    fn drop(&mut self) {
        let gone = Settlement::Undelivered(Undelivered::Terminated);
        self.queue.stands(Standing::ended(&gone));
        self.queue.end().for_each(Waker::wake);
    }
}

impl Core {
    pub(crate) fn is_online(&self, app: &AppId) -> bool {
        self.lock().node.link_state(app) == Some(LinkState::Online)
    }

    /// Completes when an app is online, or when it is not. For tasks that end with the node.
    pub(crate) async fn wait_link(&self, app: &AppId, online: bool) {
        if !self.has_link(app, online).await {
            std::future::pending::<()>().await;
        }
    }

    /// The same for others; `false` if the node ends first.
    pub(crate) async fn has_link(&self, app: &AppId, online: bool) -> bool {
        let queue = self.lock().watch();
        let mut changes = LinkWatch { queue };
        while self.is_online(app) != online {
            if changes.next().await.is_none() {
                return false;
            }
        }
        true
    }
}

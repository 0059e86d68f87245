//! Sends with backpressure, and the futures that wait for their outcome.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{Either, pending, select};
use nacp_jobs::Endpoint;
use nacp_link::{LinkState, Refused, Request, Settlement, Token, Undelivered};
use nacp_proto::{AppId, MessageId, Payload, Signal, Text};
use tokio::task::coop::unconstrained;

use crate::clock::{now, sleep_until};
use crate::driver::{Driver, Flush, State};
use crate::error::request::{RequestError, settled_result};
use crate::executor::budget::cooperate_on_error;
use crate::sync::waiters::{Completion, delivered};

impl Driver {
    /// Calls an ability, waiting for capacity first. The request's limit covers both.
    ///
    /// Cancelling withdraws the request unless it has been transmitted.
    pub async fn request(self: &Arc<Self>, request: Request) -> Settlement {
        self.request_as(self.login().into(), request).await
    }

    pub(crate) async fn request_as(
        self: &Arc<Self>,
        made: nacp_jobs::Made,
        mut request: Request,
    ) -> Settlement {
        let (to, since, limit) = (request.to.clone(), now(), request.limit);
        let sending = self.send_within(&to, since, limit, false, move |state, now, limit| {
            request.limit = limit;
            state.send_awaited(|endpoint, token| {
                endpoint.request_as(now, since, made, &request, token)
            })
        });
        match sending.await {
            Ok(sent) => self.settle_or_abandon(&to, sent).await,
            Err(reason) => Settlement::Undelivered(reason),
        }
    }

    /// As [`settled_result`], and says why an app was unreachable or has refused this one.
    #[inline]
    pub(crate) fn result_of(
        &self,
        to: &AppId,
        settlement: Settlement,
    ) -> Result<Payload, RequestError> {
        if let Settlement::Undelivered(reason) | Settlement::Unanswered(reason) = settlement {
            return Err(self.unanswered(to, reason));
        }
        settled_result(to, settlement)
    }

    pub(crate) fn unanswered(&self, to: &AppId, reason: Undelivered) -> RequestError {
        let outcome = self.lock().endpoint.explain_loss(to, reason);
        RequestError::of_loss(Some(to), outcome)
    }

    /// Describes why a request to an app has failed as [`Undelivered::Unreachable`].
    #[doc(hidden)]
    pub fn why_unreachable(&self, app: &AppId) -> Text {
        self.lock().endpoint.why_unreachable(app)
    }

    /// Signals a request and waits for the ACK. Cancelling withdraws the signal unless it has been transmitted.
    ///
    /// # Errors
    ///
    /// Returns why the signal was not acknowledged.
    pub async fn signal(
        self: &Arc<Self>,
        to: &AppId,
        request: &MessageId,
        signal: &Signal,
    ) -> Result<(), Undelivered> {
        let sending = self.send(to, |state, now| {
            state.signal_request(now, to, request, signal)
        });
        let (id, pending) = sending.await?;
        delivered(&self.settle_or_abandon(to, (Some(id), pending)).await)
    }

    /// Sends at once, or when the link has capacity, in the order of calls. Cancelling leaves nothing behind.
    pub(crate) async fn send<T>(
        self: &Arc<Self>,
        to: &AppId,
        mut send: impl FnMut(&mut State, Instant) -> Result<T, Refused>,
    ) -> Result<T, Undelivered> {
        let mut attempt = |state: &mut State, now| match send(state, now) {
            Ok(sent) => Some(Ok(sent)),
            Err(refused) => state.failure(refused).map(Err),
        };
        let first = |state: &mut State, now| {
            let result = if state.pending.senders.len(to) == 0 {
                attempt(state, now)
            } else {
                None
            };
            result.ok_or_else(|| state.pending.senders.enter(to))
        };
        let first = self
            .scheduler
            .hand_off(|| self.feed(Flush::AfterGathering(to), first));
        let (queue, principal) = match first {
            Ok(result) => return cooperate_on_error(result).await,
            Err(entered) => entered,
        };
        let _queued = Queued { driver: self, to };
        // With a spent budget, the lock would yield before it has taken its place in the queue.
        let _front = unconstrained(queue.front.lock()).await;
        loop {
            let result = self.drive(|state, now| {
                if queue.principal() != principal {
                    return Some(Err(Undelivered::PeerGone));
                }
                // On an offline link it would evict a message that was sent before it.
                let is_offline = state.node().link_state(to) == Some(LinkState::Offline);
                if is_offline {
                    None
                } else {
                    attempt(state, now)
                }
            });
            match result {
                Some(result) => return result,
                None => queue.changed.notified().await,
            }
        }
    }

    /// As [`send`](Self::send), within a time limit from `since`, of which `send` is given what remains.
    pub(super) async fn send_within<T>(
        self: &Arc<Self>,
        to: &AppId,
        since: Instant,
        limit: Option<Duration>,
        has_key: bool,
        mut send: impl FnMut(&mut State, Instant, Option<Duration>) -> Result<T, Refused>,
    ) -> Result<T, Undelivered> {
        let deadline = limit.and_then(|limit| since.checked_add(limit));
        let sending = pin!(self.send(to, |state, now| {
            let limit = deadline.map(|at| at.saturating_duration_since(now));
            send(state, now, limit).map_err(|refused| state.unless_redialling(refused, to, since))
        }));
        let expired = pin!(self.expired(to, since, deadline, has_key));
        match select(sending, expired).await {
            Either::Left((sent, _)) => sent,
            Either::Right((reason, _)) => Err(reason),
        }
    }

    /// Completes when a send has waited too long for room.
    async fn expired(
        &self,
        to: &AppId,
        since: Instant,
        deadline: Option<Instant>,
        has_key: bool,
    ) -> Undelivered {
        loop {
            let checked = (self.lock().endpoint).check_waiting(now(), since, to, deadline, has_key);
            match checked {
                Ok(at) => self.scheduler.until(sleep_until(at), pending::<()>()).await,
                Err(reason) => return reason,
            };
        }
    }

    fn settle_or_abandon(
        self: &Arc<Self>,
        to: &AppId,
        (id, pending): (Option<MessageId>, Completion),
    ) -> impl Future<Output = Settlement> {
        self.settle_or_cancel(pending, move |endpoint, now, token| {
            endpoint.abandon_call(now, to, id.as_ref(), token)
        })
    }
}

impl State {
    /// Returns why a refused send has failed, or `None` if it should wait.
    pub(crate) const fn failure(&self, refused: Refused) -> Option<Undelivered> {
        match refused {
            Refused::Full => None,
            Refused::Undelivered(Undelivered::NoRoute) if self.endpoint.awaits_routes() => None,
            Refused::Undelivered(reason) => Some(reason),
        }
    }

    /// Makes a send that began at `since` wait if it has no route only because an app has yet to be redialled.
    pub(super) fn unless_redialling(
        &self,
        refused: Refused,
        to: &AppId,
        since: Instant,
    ) -> Refused {
        let node = self.endpoint.node();
        let waits = refused == Undelivered::NoRoute.into() && self.dialler.holds(node, to, since);
        if waits { Refused::Full } else { refused }
    }

    /// Sends a message whose token settles only if the node accepts it.
    pub(crate) fn send_awaited<T>(
        &mut self,
        send: impl FnOnce(&mut Endpoint, Token) -> Result<T, Refused>,
    ) -> Result<(T, Completion), Refused> {
        self.pending
            .tokens
            .track(|token| send(&mut self.endpoint, token))
    }
}

struct Queued<'a> {
    driver: &'a Driver,
    to: &'a AppId,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        self.driver.lock().pending.senders.leave(self.to);
    }
}

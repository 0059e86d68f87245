use std::sync::Arc;

use nacp_bus::{PatternError, escape_segment};
use nacp_link::{LinkState, Refused, SubscriptionId, Undelivered};
use nacp_proto::{AppId, AppIdError, MessageId, Payload, PayloadError, RequestKind, Text};
use thiserror::Error;

use crate::driver::{Core, WaitsFor};
use crate::send::delivered;

/// Why an event was not emitted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EmitError {
    /// The value cannot go over the wire.
    #[error(transparent)]
    Encode(#[from] PayloadError),
}

/// Why a listener was not registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ListenError {
    /// The text is no pattern.
    #[error(transparent)]
    Pattern(#[from] PatternError),
}

/// Why an app was not notified.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NotifyError {
    /// It is no name of an app.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// The value cannot go over the wire.
    #[error(transparent)]
    Encode(#[from] PayloadError),
    /// The app holds no subscription that matches the name.
    #[error("the app does not listen to that name")]
    NotSubscribed,
    /// A notify for one of its subscriptions was not delivered.
    #[error("undelivered: {0}")]
    Undelivered(Undelivered),
}

impl Core {
    /// Whether anyone can hear an event at all.
    pub(crate) fn has_audience(&self) -> bool {
        self.has_remotes() || !self.bus.is_empty()
    }

    /// Emits to the listeners here, then to the apps that have subscribed. Returns how many there
    /// were.
    pub(crate) fn emit(self: &Arc<Self>, name: &str, payload: impl FnOnce() -> Payload) -> usize {
        if !self.has_audience() {
            return 0;
        }
        let payload = payload();
        let local = self.bus.emit(name, &payload.clone().into()).called();
        local + self.forward(name, || payload)
    }

    /// Sends an event to remote subscribers only, and returns their number.
    pub(crate) fn forward(
        self: &Arc<Self>,
        name: &str,
        payload: impl FnOnce() -> Payload,
    ) -> usize {
        if !self.has_remotes() {
            return 0;
        }
        let (name, payload) = (Text::new(name), payload());
        self.leave(|state, now| {
            let node = &mut state.node;
            state.remotes.each_hit(&name, |subscription, _| {
                let sent = node.notify(now, subscription, &name, &payload, None);
                if sent == Err(Refused::Full) {
                    node.miss(subscription);
                }
            })
        })
    }

    /// Sends an event to one app's matching subscriptions, and waits for all; the first failure counts.
    pub(crate) async fn notify(
        self: &Arc<Self>,
        app: &AppId,
        name: &str,
        payload: &Payload,
    ) -> Result<usize, NotifyError> {
        // Whoever sends event after event lets others run, too.
        tokio::task::coop::consume_budget().await;
        let name = Text::new(name);
        let (mut hits, mut waiting, mut result) = (0, Vec::new(), Ok(()));
        self.leave(|state, now| {
            // It waits for a transport while the link is offline, and behind others for room.
            let waits =
                state.node.link_state(app) != Some(LinkState::Online) || state.has_line(app);
            let node = &mut state.node;
            state.remotes.each_hit(&name, |subscription, of| {
                if of != app {
                    return;
                }
                hits += 1;
                if waits {
                    return waiting.push(subscription.clone());
                }
                match node.notify(now, subscription, &name, payload, None) {
                    Ok(()) => {}
                    Err(Refused::Full) => waiting.push(subscription.clone()),
                    Err(Refused::Undelivered(reason)) => result = Err(reason),
                }
            });
        });
        if hits == 0 {
            return Err(NotifyError::NotSubscribed);
        }
        for subscription in waiting {
            let sent = self.notify_later(app, &subscription, &name, payload).await;
            result = result.and(sent);
        }
        result.map(|()| hits).map_err(NotifyError::from)
    }

    async fn notify_later(
        self: &Arc<Self>,
        app: &AppId,
        subscription: &SubscriptionId,
        name: &Text,
        payload: &Payload,
    ) -> Result<(), Undelivered> {
        let sending = self.send(app, |state, now| {
            state.wait_if_sent(WaitsFor::Nothing, |state, token| {
                let node = &mut state.node;
                node.notify(now, subscription, name, payload, Some(token))
            })
        });
        let ((), mut outcome) = sending.await?;
        delivered(outcome.settled().await)
    }

    /// Emits an event about one request.
    pub(crate) fn emit_of_request(
        self: &Arc<Self>,
        id: &MessageId,
        kind: RequestKind,
        what: &str,
        payload: impl FnOnce() -> Payload,
    ) {
        if self.has_audience() {
            let name = format!("nacp:{kind}:{}:{what}", escape_segment(&id.to_text()));
            self.emit(&name, payload);
        }
    }
}

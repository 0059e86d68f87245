//! Events that are sent to one app, with backpressure.

use std::sync::Arc;

use nacp_link::{LinkState, Refused, Undelivered};
use nacp_proto::{AppId, Payload, Text};

use crate::driver::{Driver, Flush};
use crate::sync::waiters::delivered;

impl Driver {
    /// Sends an event to one app's matching subscriptions, with backpressure. Returns their number.
    ///
    /// Cancelling skips the subscriptions that still wait for capacity.
    ///
    /// # Errors
    ///
    /// Returns why the event was not sent to one of them.
    pub async fn notify(
        self: &Arc<Self>,
        app: &AppId,
        name: &str,
        payload: &Payload,
    ) -> Result<usize, Undelivered> {
        // A loop of notifies that never waits must still yield.
        tokio::task::coop::consume_budget().await;
        let name = Text::new(name);
        let (mut waiting, mut result) = (Vec::new(), Ok(()));
        let hits = self.feed(Flush::Later, |state, now| {
            let (node, remotes) = (state.endpoint.node_mut(), &mut state.observers.remotes);
            if !node.users().is_addressable(app) {
                result = Err(Undelivered::UnverifiedId);
                return 0;
            }
            let must_wait = node.link_state(app) != Some(LinkState::Online)
                || state.pending.senders.len(app) > 0;
            remotes.each_hit_of(app, &name, |subscription| {
                let sent = if must_wait {
                    Err(Refused::Full)
                } else {
                    node.notify(now, subscription, &name, payload, None)
                };
                match sent {
                    Ok(()) => {}
                    Err(Refused::Full) => waiting.push(subscription.clone()),
                    Err(Refused::Undelivered(reason)) => result = Err(reason),
                }
            })
        });
        for subscription in waiting {
            let sending = self.send(app, |state, now| {
                state.send_awaited(|endpoint, token| {
                    endpoint
                        .node_mut()
                        .notify(now, &subscription, &name, payload, Some(token))
                })
            });
            result = result.and(match sending.await {
                Ok(((), mut pending)) => delivered(&pending.settled().await),
                Err(reason) => Err(reason),
            });
        }
        result.map(|()| hits)
    }
}

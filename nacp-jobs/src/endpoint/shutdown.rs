//! The end of a drain, and the start of a graceful shutdown (specification, 12.2 and 12.4).

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nacp_link::{Leftovers, Token};

use super::Endpoint;
use crate::io::{Alarm, DRAIN_CHECK, Timer};

/// How long the unregister waits for workers to confirm released jobs. Its response would overtake their refusals.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

/// A shutdown that the node has not been told of yet.
#[derive(Debug)]
pub(super) struct Shutdown {
    tokens: Vec<Token>,
    deadline: Instant,
    alarm: Alarm,
}

/// A wait for delivery that the node has not been told of yet.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    tokens: Vec<Token>,
    alarm: Alarm,
}

impl Endpoint {
    /// As [`Draining::wait_delivered`](nacp_link::internal::Draining::wait_delivered), and also waits for the results that are still behind a job's parts.
    pub fn wait_delivered(&mut self, now: Instant, token: Token) {
        self.touch(now);
        self.delivery.get_or_insert_default().tokens.push(token);
    }

    /// Leaves the wait to the node once that has every response.
    pub(super) fn advance_delivery(&mut self) {
        let Some(mut delivery) = self.delivery.take() else {
            return;
        };
        let io = &mut self.io;
        let is_delayed = !self.has_terminated
            && (LazyLock::get(&self.worker).is_some_and(|it| it.delays_drain(io))
                || self.hub.as_ref().is_some_and(|it| it.delays_drain(io))
                || self.relay.as_ref().is_some_and(|it| it.delays_drain(io)));
        let next = is_delayed.then(|| io.after(DRAIN_CHECK));
        io.set(&mut delivery.alarm, Timer::Delivery, next);
        if is_delayed {
            return self.delivery = Some(delivery);
        }
        for token in delivery.tokens {
            io.wait_delivered(token);
        }
    }

    /// Starts and submits no more jobs, and shuts the node down gracefully, as [`Node::terminate`](nacp_link::Node::terminate)
    /// does. It first waits up to 2 s, or three round trips, for workers to accept or refuse the keyed jobs that have been [released](Self::release),
    /// and for links to take the confirmed signals of jobs that have moved. Those may still need a connection, so keep dialling
    /// until [`is_closing`](Self::is_closing).
    pub fn terminate(&mut self, now: Instant, token: Option<Token>) {
        self.touch(now);
        self.route_local(now);
        self.worker.begin_termination(&mut self.io);
        if !self.has_terminated {
            self.worker.save_uptime(&mut self.io);
        }
        self.with_hub(|hub, io| hub.close(io));
        let shutdown = self.shutdown.get_or_insert_with(|| Shutdown {
            tokens: Vec::new(),
            deadline: (self.io)
                .after(CONFIRMATION_TIMEOUT.max(self.io.node.apps().longest_response_time())),
            alarm: Alarm::default(),
        });
        shutdown.tokens.extend(token);
        self.io.set(
            &mut shutdown.alarm,
            Timer::Shutdown,
            Some(shutdown.deadline),
        );
        self.advance_shutdown();
    }

    /// Returns the events and the jobs that [`terminate`](Self::terminate) has left. Call it once its token has settled and the effects are drained.
    pub fn leftovers(&mut self) -> Leftovers {
        let mut left = self.io.node.leftovers().clone();
        left.jobs = self.caller.as_deref_mut().map_or(0, |it| it.lost());
        left
    }

    /// Returns whether [`terminate`](Self::terminate) has stopped waiting for workers. [`Effect::Transmit`](crate::Effect::Transmit)
    /// follows the change.
    #[doc(hidden)]
    pub const fn is_closing(&self) -> bool {
        self.is_closing
    }

    pub(super) fn advance_shutdown(&mut self) {
        let io = &mut self.io;
        let is_due = |shutdown: &mut Shutdown| {
            shutdown.deadline <= io.now
                || !self
                    .caller
                    .as_deref_mut()
                    .is_some_and(|it| it.delays_shutdown(io))
        };
        if let Some(mut shutdown) = self.shutdown.take_if(is_due) {
            io.set(&mut shutdown.alarm, Timer::Shutdown, None);
            self.worker.give_back_queued(io);
            let mut tokens = shutdown.tokens.into_iter();
            io.node.terminate(io.now, tokens.next());
            tokens.for_each(|token| io.node.terminate(io.now, Some(token)));
            self.with_holder(|it, io| it.terminate(io));
            (self.is_closing, self.is_dirty) = (true, true);
        }
    }
}

//! The start of a graceful shutdown (specification, 12.2).

use std::time::{Duration, Instant};

use nacp_link::Token;

use super::Endpoint;
use crate::io::{Alarm, Timer};

/// How long the unregister waits for workers to confirm released jobs. Its response would overtake their refusals.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);

/// A shutdown that the node has not been told of yet.
#[derive(Debug)]
pub(super) struct Shutdown {
    tokens: Vec<Token>,
    deadline: Instant,
    alarm: Alarm,
}

impl Endpoint {
    /// Starts and submits no more jobs, and shuts the node down gracefully, as [`Node::terminate`](nacp_link::Node::terminate)
    /// does. It first waits up to 2 s for workers to accept or refuse the keyed jobs that have been [released](Self::release).
    pub fn terminate(&mut self, now: Instant, token: Option<Token>) {
        self.touch(now);
        self.route_local(now);
        self.worker.close();
        self.with_holder(|it, io| it.terminate(io));
        if !self.has_terminated {
            self.worker.save_uptime(&mut self.io);
        }
        self.with_hub(|hub, io| hub.close(io));
        let shutdown = self.shutdown.get_or_insert_with(|| Shutdown {
            tokens: Vec::new(),
            deadline: self.io.after(CONFIRMATION_TIMEOUT),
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

    pub(super) fn advance_shutdown(&mut self) {
        let io = &mut self.io;
        let is_due = |shutdown: &mut Shutdown| {
            shutdown.deadline <= io.now
                || !self
                    .caller
                    .inputs()
                    .is_some_and(|it| it.delays_shutdown(io))
        };
        if let Some(mut shutdown) = self.shutdown.take_if(is_due) {
            io.set(&mut shutdown.alarm, Timer::Shutdown, None);
            self.worker.give_back_queued(io);
            let mut tokens = shutdown.tokens.into_iter();
            io.node.terminate(io.now, tokens.next());
            tokens.for_each(|token| io.node.terminate(io.now, Some(token)));
        }
    }
}

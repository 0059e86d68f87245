//! Pipelined input for a job: many signals per lock and per write, each with its own ACK.

use std::collections::VecDeque;
use std::pin::pin;

use futures_core::Stream;
use futures_util::{FutureExt as _, StreamExt as _};
use nacp_link::Undelivered;
use nacp_proto::{AppId, MessageId, Payload, Signal};

use super::Call;
use crate::executor::budget::{cooperate, cooperate_on_error};
use crate::sync::waiters::{Completion, delivered};

/// The most signals that are queued under one lock.
const BATCH: usize = 128;

/// The stream is not read while this many signals, or bytes of payload, are unacknowledged.
const MAX_SIGNALS: usize = 512;
const MAX_BYTES: usize = 1 << 20;

impl Call {
    /// Signals the job with every item of a stream, in order, and waits until all are acknowledged.
    ///
    /// Cancelling withdraws the signals that have not been transmitted.
    ///
    /// # Errors
    ///
    /// Returns why the first unacknowledged signal failed. Later ones are withdrawn unless they have been transmitted.
    pub async fn signal_all(&self, inputs: impl Stream<Item = Payload>) -> Result<(), Undelivered> {
        let mut inputs = pin!(inputs.fuse());
        let mut window = Window {
            call: self,
            unsent: VecDeque::new(),
            sent: VecDeque::new(),
            bytes: 0,
        };
        loop {
            tokio::select! {
                biased;
                result = window.acknowledged(), if !window.sent.is_empty() => result?,
                Some(input) = inputs.next(), if window.has_capacity() => {
                    window.push(input);
                    while window.has_capacity() && let Some(Some(input)) = inputs.next().now_or_never() {
                        window.push(input);
                    }
                    cooperate_on_error(window.send().await).await?;
                }
                else => break,
            }
        }
        cooperate().await;
        Ok(())
    }
}

/// The signals that have been taken from the stream and not acknowledged.
struct Window<'a> {
    call: &'a Call,
    /// Each with the length of its payload.
    unsent: VecDeque<(Signal, usize)>,
    sent: VecDeque<Sent>,
    bytes: usize,
}

struct Sent {
    pending: Completion,
    /// `None` if the endpoint carries the signal from request to request.
    message: Option<(AppId, MessageId)>,
    bytes: usize,
}

impl Window<'_> {
    fn has_capacity(&self) -> bool {
        self.unsent.len() < BATCH
            && self.unsent.len() + self.sent.len() < MAX_SIGNALS
            && self.bytes < MAX_BYTES
    }

    fn push(&mut self, input: Payload) {
        let bytes = input.len();
        self.bytes += bytes;
        self.unsent.push_back((Signal::Normal(input), bytes));
    }

    /// Waits for the ACK of the oldest signal. Cancel safe.
    async fn acknowledged(&mut self) -> Result<(), Undelivered> {
        if let Some(oldest) = self.sent.front_mut() {
            delivered(&oldest.pending.settled().await)?;
            self.bytes -= oldest.bytes;
            self.sent.pop_front();
        }
        Ok(())
    }

    /// Queues the unsent signals by the same routes as [`Call::signal`].
    async fn send(&mut self) -> Result<(), Undelivered> {
        if !self.call.is_single_request {
            self.send_to_endpoint();
        }
        if self.unsent.is_empty() {
            return Ok(());
        }
        let (worker, request) = self.call.status().request.ok_or(Undelivered::Discarded)?;
        let sending = self.call.driver.send(&worker, |state, now| {
            while let Some(&(ref signal, bytes)) = self.unsent.front() {
                let (id, pending) = state.signal_request(now, &worker, &request, signal)?;
                let message = Some((worker.clone(), id));
                self.sent.push_back(Sent {
                    pending,
                    message,
                    bytes,
                });
                self.unsent.pop_front();
            }
            Ok(())
        });
        sending.await
    }

    /// Leaves the signals unsent if the call has finished.
    fn send_to_endpoint(&mut self) {
        self.call.driver.drive(|state, now| {
            while let Some(&(ref signal, bytes)) = self.unsent.front() {
                let Some(pending) = state.signal_call(now, self.call.id, signal) else {
                    return;
                };
                self.sent.push_back(Sent {
                    pending,
                    message: None,
                    bytes,
                });
                self.unsent.pop_front();
            }
        });
    }
}

impl Drop for Window<'_> {
    fn drop(&mut self) {
        if self.sent.is_empty() {
            return;
        }
        self.call.driver.drive(|state, now| {
            // Newest first: the capacity that a withdrawal frees must not let a later signal out.
            for Sent {
                pending, message, ..
            } in self.sent.drain(..).rev()
            {
                match (state.pending.tokens.remove(pending.token), message) {
                    (Some(_), Some((worker, id))) => state.node().abandon(now, &worker, &id),
                    (Some(_), None) => {
                        state
                            .endpoint
                            .cancel_signal(now, self.call.id, pending.token)
                    }
                    (None, _) => {}
                }
            }
        });
    }
}

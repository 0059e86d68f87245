//! One HTTP request, on the link in memory that it shares with the others of its user (specification, section 21).

mod link;
mod relay;
mod room;
mod seat;
mod turns;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _};
use nacp_jobs::http::{Argument, Check, Errand, Head, Plan, Problem, Update, query};
use nacp_net::Channel;
use nacp_proto::{Charge, Headers, MessageId, Payload};
use tokio::time::timeout;

use crate::clock::{now, sleep_until};
use crate::driver::Driver;
use crate::visitors::Client;
use room::{Room, check_size};
use seat::Seat;

/// The bytes of a response that are handed to the HTTP server at once.
const CHUNK: usize = 64 << 10;

/// How long the rest of a refused body is discarded.
const LINGER: Duration = Duration::from_secs(10);

/// An admitted HTTP request. Dropping it cancels the request, which abandons what has no key.
#[doc(hidden)]
#[derive(Debug)]
pub struct Visit {
    seat: Arc<Seat>,
    /// The id of its request, once that is sent.
    request: Option<MessageId>,
    /// When it stops waiting for a job.
    deadline: Option<Instant>,
    /// How long the HTTP client may neither send nor read.
    patience: Duration,
}

impl Driver {
    /// Has the policy admit an HTTP request. `channel` has what the policy is to see, and its stream is not used.
    #[doc(hidden)]
    pub async fn visit(self: &Arc<Self>, channel: Channel) -> Result<Visit, Problem> {
        if self.has_ended() {
            return Err(Problem::lost(true));
        }
        Ok(Visit {
            seat: Arc::new(Seat::take(self, channel).await?),
            request: None,
            deadline: None,
            patience: match self.lock().node().config().waits().ack_timeout {
                Duration::ZERO => Duration::MAX,
                finite => finite,
            },
        })
    }
}

impl Visit {
    /// Decides how to serve the request, before its body is read.
    pub fn plan(&self, head: &Head) -> Result<Plan, Problem> {
        let Seat { driver, link, .. } = &*self.seat;
        driver.drive(|state, now| {
            // Its user and its rights end with the link.
            if !state.node().visits().is_visited(link.peer) {
                return Err(Problem::lost(true));
            }
            let job = state.endpoint.handler_id(&head.name);
            let signatures = state.handlers.signatures(&head.name, job);
            state.endpoint.plan_visit(now, &link.app, head, signatures)
        })
    }

    /// Sends the request. Its `body` has at least `announced` bytes. For an upload, this returns the end if that comes before the body's.
    pub async fn send(
        &mut self,
        errand: Errand,
        (query, headers): (&str, Headers),
        announced: u64,
        body: impl Stream<Item = Result<Bytes, Problem>>,
    ) -> Result<Option<Update>, Problem> {
        let mut body = pin!(body);
        let mut room = self.room(self.seat.link.max_message_bytes);
        let (json, check) = match errand.argument {
            Argument::None => (Vec::new(), None),
            Argument::Query(is_text) => (query::to_json(query, is_text)?.into(), None),
            Argument::Json(check) => {
                room.check_body(announced)?;
                (self.buffer(&mut room, &mut body).await?, check)
            }
        };
        let (argument, _charge) = self.convert(room, json, check).await?;
        let is_upload = errand.is_upload();
        self.deadline = errand.wait.and_then(|wait| now().checked_add(wait));
        self.transmit(errand, argument, headers)?;
        match is_upload {
            true => self.upload(body).await,
            false => Ok(None),
        }
    }

    /// Waits for the next update of the request. After [`Update::End`] there is none. It is cancel safe.
    pub async fn next(&mut self) -> Update {
        loop {
            tokio::select! {
                biased;
                // A reader that never waits must not outlast its admission either.
                () = self.seat.lapsed() => break,
                update = self.update() => return update,
                // The link may have delivered its last message since.
                () = self.seat.link.ended.cancelled() => match self.update().now_or_never() {
                    Some(update) => return update,
                    None => break,
                },
                () = sleep_until(self.deadline) => {}
            }
            self.deadline = None;
            self.with_client(|client, request| client.visitor.stop_waiting(request));
        }
        Update::End(Err(Problem::lost(self.is_repeatable())), false)
    }

    /// As [`next`](Self::next), or `None` after `limit`.
    pub async fn next_within(&mut self, limit: Duration) -> Option<Update> {
        timeout(limit, self.next()).await.ok()
    }

    /// Converts a result, an item, a progress update or an error's value, within the link's limits.
    pub async fn json_of(&self, payload: Payload) -> Result<Vec<u8>, Problem> {
        let limit = self.seat.link.max_result_bytes;
        // What has not passed the link is the job's own copy, which may be replaced or evicted while this waits for its turn.
        let _charge = match self.request {
            Some(_) => None,
            None => Some(self.room(limit).pin(&payload)?),
        };
        let is_repeatable = self.is_repeatable();
        tokio::select! {
            biased;
            json = self.room(limit).write(payload, is_repeatable) => json,
            () = self.seat.evicted() => Err(Problem::lost(is_repeatable)),
        }
    }

    /// Discards the rest of a refused body. Closing the connection at once would reset it, and a client or a proxy that is still
    /// sending would never see the refusal.
    pub fn discard<E: Send + 'static>(body: impl Stream<Item = Result<Bytes, E>> + Send + 'static) {
        tokio::spawn(timeout(LINGER, body.try_for_each(async |_| Ok(()))));
    }

    /// Returns whether a body is small enough to be left to the HTTP server, without [`deliver`](Self::deliver).
    pub const fn is_small(body: &[u8]) -> bool {
        body.len() <= CHUNK
    }

    /// Buffers a body within the link's limits.
    async fn buffer(
        &self,
        room: &mut Room,
        mut body: impl Stream<Item = Result<Bytes, Problem>> + Unpin,
    ) -> Result<Vec<u8>, Problem> {
        let mut bytes = Vec::new();
        loop {
            let chunk = tokio::select! {
                biased;
                chunk = next_chunk(&mut body, self.patience) => chunk?,
                () = self.seat.lost() => return Err(Problem::lost(true)),
            };
            let Some(chunk) = chunk else {
                return Ok(bytes);
            };
            room.grow_body((bytes.len() + chunk.len()) as u64)?;
            bytes.extend_from_slice(&chunk);
        }
    }

    async fn convert(
        &self,
        room: Room,
        json: Vec<u8>,
        check: Option<Check>,
    ) -> Result<(Payload, Charge), Problem> {
        tokio::select! {
            biased;
            argument = room.read(json, check) => argument,
            () = self.seat.lost() => Err(Problem::lost(true)),
        }
    }

    fn transmit(
        &mut self,
        errand: Errand,
        argument: Payload,
        headers: Headers,
    ) -> Result<(), Problem> {
        let Seat { driver, link, .. } = &*self.seat;
        let value = self.seat.pass().map_or(Some(None), |pass| pass.value());
        let value = value.ok_or_else(|| Problem::lost(true))?;
        let message = (link.client.lock().visitor).request(errand, argument, headers)?;
        self.request = Some(message.id.clone());
        let encoded = message.encode();
        // A number can take more bytes in CBOR than in JSON, and the envelope counts too.
        check_size(encoded.len() as u64, link.max_message_bytes)?;
        let inbound = link::received(&encoded, &link.account);
        let inbound = inbound.ok_or_else(|| Problem::malformed("the request cannot be encoded"))?;
        let is_sent = driver.drive(|state, now| {
            state
                .node()
                .visits()
                .request(now, link.peer, inbound, value)
        });
        is_sent.then_some(()).ok_or_else(|| Problem::lost(true))
    }

    /// Passes a body to its handler, no faster than that reads it.
    async fn upload(
        &mut self,
        mut body: impl Stream<Item = Result<Bytes, Problem>> + Unpin,
    ) -> Result<Option<Update>, Problem> {
        let patience = self.patience;
        loop {
            let update = self.next().await;
            if update != Update::Writable {
                return Ok(Some(update));
            }
            let chunk = tokio::select! {
                biased;
                end = self.next() => return Ok(Some(end)),
                chunk = next_chunk(&mut body, patience) => chunk?,
            };
            self.with_client(|client, request| client.visitor.write(request, chunk.as_deref()));
            if chunk.is_none() {
                return Ok(None);
            }
        }
    }

    async fn update(&self) -> Update {
        poll_fn(|cx| {
            let polled = self.with_client(|client, request| {
                let update = client.visitor.poll(request);
                if update.is_none() {
                    client.wakers.insert(request.clone(), cx.waker().clone());
                }
                update
            });
            polled.flatten().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    fn is_repeatable(&self) -> bool {
        let is_repeatable = |request| self.seat.link.client.lock().visitor.is_repeatable(request);
        self.request.as_ref().is_none_or(is_repeatable)
    }

    fn with_client<R>(&self, input: impl FnOnce(&mut Client, &MessageId) -> R) -> Option<R> {
        let (Seat { driver, link, .. }, request) = (&*self.seat, self.request.as_ref()?);
        Some(link::with_client(driver, link, |client| {
            input(client, request)
        }))
    }

    fn room(&self, limit: u64) -> Room {
        let Seat { driver, link, .. } = &*self.seat;
        Room::new(driver, &link.app, link.account.charge(0), limit)
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        self.with_client(|client, request| {
            client.wakers.remove(request);
            client.visitor.leave(request);
        });
    }
}

async fn next_chunk(
    body: &mut (impl Stream<Item = Result<Bytes, Problem>> + Unpin),
    patience: Duration,
) -> Result<Option<Bytes>, Problem> {
    let next = timeout(patience, body.next()).await;
    (next.map_err(|_| Problem::new(408, "timeout", "the body has stalled"))?).transpose()
}

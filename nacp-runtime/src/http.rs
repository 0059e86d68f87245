//! The short-lived link in memory that carries one HTTP request (specification, section 21).

mod room;
mod turns;

use std::io;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use nacp_jobs::http::{Errand, Plan, Problem, Reply, Verb, Visitor};
use nacp_link::Origin;
use nacp_net::Channel;
use nacp_proto::{Account, Charge, Headers, Lane, Payload, RequestKind, Text};
use nacp_transport_tcp::{Connection, Options, Receiver, Sender};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::driver::Driver;
use room::{Room, check_size};

/// The bytes that the link's pipe holds, and those of a response that are handed to the HTTP server at once.
const CHUNK: usize = 64 << 10;

/// How long the rest of a refused body is discarded.
const LINGER: Duration = Duration::from_secs(10);

/// The default of `max_message_bytes`.
const MAX_RESULT: u64 = 1 << 30;

/// An admitted HTTP request. Dropping it drops the link, which abandons what has no key.
#[doc(hidden)]
#[derive(Debug)]
pub struct Visit {
    driver: Arc<Driver>,
    visitor: Visitor,
    sender: Sender,
    receiver: Receiver,
    /// The link's, once it is admitted.
    account: Account,
    max_message_bytes: u64,
    max_result_bytes: u64,
    /// How long the HTTP client may neither send nor read.
    patience: Duration,
}

impl Driver {
    /// Has the policy admit an HTTP request. `describe` makes a channel of the link's stream, with what the policy is to see.
    #[doc(hidden)]
    pub async fn visit(
        self: &Arc<Self>,
        describe: impl FnOnce(DuplexStream) -> Channel,
    ) -> Result<Visit, Problem> {
        self.may_accept().await;
        let (max_message_bytes, memory_max, waits) = {
            let mut state = self.lock();
            let node = state.node();
            (
                node.max_message_bytes(),
                node.memory().max(),
                node.config().waits(),
            )
        };
        // As for a page, a low limit on what the app receives does not limit what it sends.
        let max_result_bytes = (memory_max / 8).min(MAX_RESULT);
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|why| Problem::unavailable(why.to_string()))?;
        let random = u128::from_ne_bytes(random);
        let visitor = Visitor::new(self.app.clone(), random, max_result_bytes)
            .map_err(|why| Problem::unavailable(why.to_string()))?;

        let (near, far) = tokio::io::duplex(CHUNK);
        let options = Options::default();
        let limits = options.get_limits().max_message_bytes(max_result_bytes);
        let connection = Connection::from_io(near, &options.limits(limits));
        let (sender, mut receiver, writer) = connection.split();
        receiver.registered();
        tokio::spawn(writer.run(|_| {}));
        let (channel, source) = self.amend(describe(far));
        let peer = self.attach(channel, Origin::Accepted(source), Weak::new());
        self.lock().node().users_mut().set_visitor(peer);

        let mut visit = Visit {
            driver: Arc::clone(self),
            visitor,
            sender,
            receiver,
            account: Account::default(),
            max_message_bytes,
            max_result_bytes,
            patience: match waits.ack_timeout {
                Duration::ZERO => Duration::MAX,
                finite => finite,
            },
        };
        visit.transmit()?;
        visit.outcome().await?;
        let account = self.lock().node().account(peer).cloned();
        visit.account = account.ok_or_else(|| visit.visitor.lost())?;
        visit.receiver.charge_to(&visit.account);
        Ok(visit)
    }
}

impl Visit {
    /// Decides how to serve the request, before its body is read.
    pub fn plan(&self, name: Text, verb: Verb) -> Result<Plan, Problem> {
        let app = self.visitor.app();
        self.driver.drive(|state, now| {
            // Its user and its rights end with the link.
            if state.node().link_state(app).is_none() {
                return Err(self.visitor.lost());
            }
            let is_call = state.handlers.contains(RequestKind::Ability, &name);
            state.endpoint.plan_visit(now, app, name, is_call, verb)
        })
    }

    /// Sends the request, and waits for its response. If it has an argument, that is the `body`, of at least `announced` bytes.
    pub async fn send(
        &mut self,
        errand: Errand,
        headers: Headers,
        announced: u64,
        body: impl Stream<Item = Result<Bytes, Problem>>,
    ) -> Result<Reply, Problem> {
        let (argument, charge) = match errand.has_argument() {
            true => self.read_argument(announced, body).await?,
            false => (Payload::empty(), self.account.charge(0)),
        };
        self.visitor.request(errand, argument, charge, headers)?;
        self.transmit()?;
        self.outcome().await
    }

    /// Buffers a body within the link's limits, and converts it into the argument.
    async fn read_argument(
        &mut self,
        announced: u64,
        body: impl Stream<Item = Result<Bytes, Problem>>,
    ) -> Result<(Payload, Charge), Problem> {
        let (mut body, mut bytes) = (pin!(body), Vec::new());
        let mut room = self.room(self.max_message_bytes);
        room.check_body(announced)?;
        loop {
            let next = timeout(self.patience, body.next());
            let chunk = tokio::select! {
                next = next => next.map_err(|_| Problem::new(408, "timeout", "the body has stalled"))?,
                Err(lost) = self.outcome() => return Err(lost),
            };
            let Some(chunk) = chunk.transpose()? else {
                break;
            };
            let total = (bytes.len() + chunk.len()) as u64;
            room.grow_body(total)?;
            bytes.extend_from_slice(&chunk);
        }
        tokio::select! {
            biased;
            argument = room.read(bytes) => argument,
            Err(lost) = self.outcome() => Err(lost),
        }
    }

    /// Converts a result, a progress update or an error's value, within the link's limits.
    pub async fn json_of(&mut self, payload: Payload) -> Result<Vec<u8>, Problem> {
        // What has not passed the link is the job's own copy, which may be replaced or evicted while this waits for its turn.
        let _charge = match self.visitor.has_requested() {
            true => None,
            false => Some(self.room(self.max_result_bytes).pin(&payload)?),
        };
        let room = self.room(self.max_result_bytes);
        let writing = room.write(payload, self.visitor.is_repeatable());
        tokio::select! {
            biased;
            json = writing => json,
            () = self.evicted() => Err(self.visitor.lost()),
        }
    }

    fn room(&self, limit: u64) -> Room {
        Room::new(
            &self.driver,
            self.visitor.app(),
            self.account.charge(0),
            limit,
        )
    }

    /// Serves the link until it is dropped. A shutdown does not count, since it is no reason to give a response up.
    async fn evicted(&mut self) {
        while self.outcome().await.is_ok() {}
        if self.visitor.is_dismissed() {
            std::future::pending().await
        }
    }

    /// Returns the pieces of a response's body, which stays charged to the link until the client has read it. The stream fails if
    /// the client stalls, or the link is dropped to free memory.
    pub fn deliver(mut self, body: Vec<u8>) -> impl Stream<Item = io::Result<Bytes>> + use<> {
        let (sender, receiver) = mpsc::channel(1);
        let (length, patience) = (body.len(), self.patience);
        let charge = self.account.charge(length as u64);
        // The HTTP server stops polling a body that is not read, so a task has to notice that.
        tokio::spawn(async move {
            let sending = async move {
                let _charge = charge;
                for piece in body.chunks(CHUNK).map(Bytes::copy_from_slice) {
                    timeout(patience, sender.send(piece)).await.ok()?.ok()?;
                }
                Some(())
            };
            tokio::select! {
                _ = sending => {}
                () = self.evicted() => {}
            }
        });
        stream::try_unfold(
            (receiver, length),
            async |(mut receiver, left)| match receiver.recv().await {
                Some(piece) => Ok(Some((piece.clone(), (receiver, left - piece.len())))),
                None if left == 0 => Ok(None),
                None => Err(io::ErrorKind::ConnectionAborted.into()),
            },
        )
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

    /// Serves the link until the visitor has an outcome, or the link ends. It is cancel safe.
    async fn outcome(&mut self) -> Result<Reply, Problem> {
        while let Ok(Some(batch)) = self.receiver.recv().await {
            let messages = batch.messages.drain(..);
            let messages = messages.filter_map(|inbound| inbound.decoded.into_message());
            let outcome = messages.filter_map(|it| self.visitor.handle(it)).last();
            self.transmit()?;
            if let Some(outcome) = outcome {
                return outcome;
            }
        }
        Err(self.visitor.lost())
    }

    fn transmit(&mut self) -> Result<(), Problem> {
        while let Some(message) = self.visitor.poll_transmit() {
            let encoded = message.encode();
            // A number can take more bytes in CBOR than in JSON, and the envelope counts too.
            check_size(encoded.len() as u64, self.max_message_bytes)?;
            // The receiver reports a connection that has closed.
            _ = self.sender.queue(Lane::Bulk, encoded);
        }
        self.sender.flush();
        Ok(())
    }
}

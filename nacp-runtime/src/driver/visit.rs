//! The short-lived link in memory that carries one HTTP request (specification, section 21).

use std::io;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use nacp_jobs::http::{Errand, Plan, Problem, Reply, Verb, Visitor, json};
use nacp_link::Origin;
use nacp_net::Channel;
use nacp_proto::{Account, Charge, Headers, Lane, Payload, RequestKind, Text};
use nacp_transport_tcp::{Connection, Options, Receiver, Sender};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Driver;

/// The bytes that the link's pipe holds, and those of a response that are handed to the HTTP server at once.
const CHUNK: usize = 64 << 10;

/// How long the rest of a refused body is discarded.
const LINGER: Duration = Duration::from_secs(10);

/// The default of `max_message_bytes`.
const MAX_RESULT: u64 = 1 << 30;

/// An admitted HTTP request. Dropping it drops the link, which abandons what has no key.
///
/// Internal to this workspace, and not covered by semantic versioning.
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
    /// How long the HTTP client may neither send nor read.
    patience: Duration,
}

impl Driver {
    /// Has the policy admit an HTTP request. `describe` makes a channel of the link's stream, with what the policy is to see.
    ///
    /// Internal to this workspace, and not covered by semantic versioning.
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
                node.memory_max(),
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
        self.lock().node().set_visitor(peer);

        let mut visit = Visit {
            driver: Arc::clone(self),
            visitor,
            sender,
            receiver,
            account: Account::default(),
            max_message_bytes,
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
        let plan = self.driver.drive(|state, now| {
            // Its user and its rights end with the link.
            if state.node().link_state(app).is_none() {
                return Err(self.visitor.lost());
            }
            let is_call = state.handlers.contains(RequestKind::Ability, &name);
            state.endpoint.plan_visit(now, app, name, is_call, verb)
        })?;
        // This result does not pass the link, which would have checked it.
        if let Plan::Reply(Reply::Result(result)) = &plan {
            self.check_memory(result.len() as u64, 0)?;
        }
        Ok(plan)
    }

    /// Sends the request, and waits for its response. If it has an argument, that is the `body`, of at least `announced` bytes.
    pub async fn send(
        &mut self,
        errand: Errand,
        headers: Headers,
        announced: u64,
        body: impl Stream<Item = Result<Bytes, Problem>>,
    ) -> Result<Reply, Problem> {
        let mut charge = self.account.charge(0);
        let argument = match errand.has_argument() {
            true => self.read_argument(&mut charge, announced, body).await?,
            false => Payload::empty(),
        };
        self.visitor.request(errand, argument, charge, headers)?;
        self.transmit()?;
        self.outcome().await
    }

    /// Buffers a body within the link's limits, and converts it into the argument.
    async fn read_argument(
        &mut self,
        charge: &mut Charge,
        announced: u64,
        body: impl Stream<Item = Result<Bytes, Problem>>,
    ) -> Result<Payload, Problem> {
        let (mut body, mut bytes) = (pin!(body), Vec::new());
        self.check_room(charge, announced)?;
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
            self.check_room(charge, total)?;
            charge.resize(total);
            bytes.extend_from_slice(&chunk);
        }
        let argument = json::read(&bytes)?;
        charge.resize(argument.len() as u64);
        Ok(argument)
    }

    /// Fails if a body may not grow from what is charged to `total` bytes.
    fn check_room(&self, charge: &Charge, total: u64) -> Result<(), Problem> {
        if total > self.max_message_bytes {
            return Err(Problem::too_large(total, self.max_message_bytes));
        }
        self.check_memory(total, charge.bytes())
    }

    /// Fails if the user is at its limit, and cannot hold `total` bytes in place of those that are `charged`.
    fn check_memory(&self, total: u64, charged: u64) -> Result<(), Problem> {
        // Small requests must work at the limit too.
        if total <= CHUNK as u64 {
            return Ok(());
        }
        let (app, uncharged) = (self.visitor.app(), total - charged);
        let shortage = self.driver.lock().node().memory_shortage(app, uncharged);
        shortage.map_or(Ok(()), |why| Err(Problem::unavailable(why)))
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
            let evicted = async { self.outcome().await.is_err() && !self.visitor.is_dismissed() };
            tokio::select! {
                _ = sending => {}
                true = evicted => {}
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
            let (bytes, limit) = (encoded.len() as u64, self.max_message_bytes);
            if bytes > limit {
                return Err(Problem::too_large(bytes, limit));
            }
            // The receiver reports a connection that has closed.
            _ = self.sender.queue(Lane::Bulk, encoded);
        }
        self.sender.flush();
        Ok(())
    }
}

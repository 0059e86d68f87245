//! The client's side: opens a session, and moves its bytes until either end closes it.

mod arrivals;
mod ceilings;
mod http;
mod overflows;
mod pace;
mod requests;

use std::io;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use nacp_transport_tcp::deadline::timeout;
use nacp_transport_tcp::{Address, Connection};
use tokio::sync::watch;
use tokio::time::Instant;

use self::arrivals::Arrivals;
use self::ceilings::Ceilings;
use self::http::{Download, Poster};
use self::overflows::Overflows;
use self::pace::Pace;
use self::requests::Requests;
use super::BACKPRESSURE;
use super::pipe::{Inlet, Outlet, pipe};
use crate::channel::Channel;
use crate::error::{StreamableHttpError, TransportError};
use crate::stages::Stages;
use crate::target::Target;
use crate::tcp::Dialler;
use crate::url::SocketUrl;
use crate::ws::WebEndpoint;

/// How long one direction is still read after the other has ended. A server that has closed the session may have said why.
const LINGER: Duration = Duration::from_secs(1);

/// How long a POST waits for a large message of a server without backpressure. That server waits for ACKs meanwhile.
const CATCH_UP: Duration = Duration::from_secs(1);

/// What ended sessions have shown of their servers. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct History {
    overflows: Overflows,
    ceilings: Ceilings,
}

/// Opens a session. Its task ends with the returned connection.
pub(crate) async fn dial(
    endpoint: WebEndpoint,
    host: &Address,
    target: &Target,
    tcp: &Dialler,
    history: &History,
    stages: &Stages,
) -> Result<Channel, TransportError> {
    let url = endpoint.url.clone();
    if let Some(remaining) = history.overflows.rest(Instant::now(), &url) {
        return Err(io::Error::from(StreamableHttpError::Overflowing { remaining }).into());
    }
    let mut requests = Requests::new(&url, &target.http_headers)?;
    let (mut channel, redial) = endpoint.dial_stream(host, target, tcp, stages).await?;
    let mut pace = Pace::new(history.ceilings.get(&url));
    let (pipe, inlet, outlet) = pipe(pace.max_bytes());
    let session = Connection::from_io(pipe, &tcp.options);
    let socket = std::mem::replace(&mut channel.connection, session);
    let (head, mut download) = Download::start(socket, requests.get()).await?;
    requests.join(&head)?;
    download.read_preface().await?;
    let has_backpressure = head.headers.contains_key(BACKPRESSURE);
    if !has_backpressure {
        pace.protect_server();
    }
    let session = Session {
        url,
        history: history.clone(),
        inlet,
        keepalive: tcp.options.get_keepalive().unwrap_or(Duration::MAX),
        is_behind: (!has_backpressure).then(|| watch::Sender::new(false)),
        received: AtomicU64::new(0),
        has_replied: AtomicBool::new(false),
        is_posting: AtomicBool::new(false),
        has_ended: AtomicBool::new(false),
    };
    tokio::spawn(session.run(download, outlet, Poster::new(redial, requests), pace));
    Ok(channel)
}

/// What the two directions share.
struct Session {
    url: SocketUrl,
    history: History,
    inlet: Inlet,
    /// The silence after which an empty POST keeps the server from closing the session.
    keepalive: Duration,
    /// Whether a large message is arriving, if the server has no backpressure.
    is_behind: Option<watch::Sender<bool>>,
    /// The bytes of the GET, without the preface.
    received: AtomicU64,
    /// Whether the server has taken a POST that began after its first bytes.
    has_replied: AtomicBool,
    /// Whether a POST waits for its status.
    is_posting: AtomicBool,
    /// Whether the server has ended the body of the GET. A broken connection does not set it.
    has_ended: AtomicBool,
}

impl Session {
    async fn run(self, download: Download, outlet: Outlet, poster: Poster, pace: Pace) {
        let outcome = tokio::select! {
            biased;
            () = self.inlet.closed() => Ok(()),
            outcome = self.exchange(download, outlet, poster, pace) => outcome,
        };
        let is_cut_short = self.is_behind.is_some()
            && self.has_ended.into_inner()
            && !self.has_replied.into_inner();
        let overflows = &self.history.overflows;
        overflows.handle_end(
            Instant::now(),
            self.url,
            self.received.into_inner(),
            is_cut_short,
        );
        if let Err(error) = outcome {
            // It fails only if the connection is gone too.
            let _ = self.inlet.send(Err(error)).await;
        }
    }

    async fn exchange(
        &self,
        download: Download,
        outlet: Outlet,
        poster: Poster,
        pace: Pace,
    ) -> io::Result<()> {
        let mut receiving = pin!(self.receive(download));
        let mut sending = pin!(self.send(outlet, poster, pace));
        let error = tokio::select! {
            biased;
            ended = &mut receiving => {
                // NASDK ends the GET before it refuses a POST as too large.
                if self.has_ended.load(Relaxed) && self.is_posting.load(Relaxed) {
                    let _ = timeout(LINGER, sending).await;
                }
                return ended;
            }
            sent = &mut sending => match sent {
                Ok(()) => return Ok(()),
                Err(error) => error,
            },
        };
        timeout(LINGER, receiving).await.unwrap_or(Err(error))
    }

    async fn receive(&self, mut download: Download) -> io::Result<()> {
        let mut arrivals = Arrivals::default();
        while let Some(bytes) = download.next().await? {
            if let Some(is_behind) = &self.is_behind {
                is_behind.send_replace(arrivals.advance(&bytes));
            }
            self.received.fetch_add(bytes.len() as u64, Relaxed);
            if self.inlet.send(Ok(bytes)).await.is_err() {
                return Ok(());
            }
        }
        self.has_ended.store(true, Relaxed);
        Ok(())
    }

    /// Posts until the connection is shut down. The link's timeouts cover a POST that gets no response.
    async fn send(&self, outlet: Outlet, mut poster: Poster, mut pace: Pace) -> io::Result<()> {
        loop {
            let cut = |unsent: &[u8]| pace.cut(Instant::now(), self.received.load(Relaxed), unsent);
            let body = match timeout(self.keepalive, outlet.take(cut)).await {
                Ok(Some(body)) => body,
                Ok(None) => return Ok(()),
                Err(_) => Bytes::new(),
            };
            let (size, is_reply) = (body.len(), self.received.load(Relaxed) > 0);
            self.is_posting.store(true, Relaxed);
            let (status, took) = poster.post(body).await?;
            self.is_posting.store(false, Relaxed);
            if status == StatusCode::PAYLOAD_TOO_LARGE {
                self.history.ceilings.handle_refused(&self.url, size);
            }
            if !status.is_success() {
                return Err(StreamableHttpError::Refused { status }.into());
            }
            if self.has_ended.load(Relaxed) {
                return Ok(());
            }
            self.has_replied.fetch_or(is_reply, Relaxed);
            pace.handle_posted(Instant::now(), size, took);
            outlet.set_limit(pace.max_bytes());
            if let Some(is_behind) = &self.is_behind {
                // The next POST follows either way.
                let _ = timeout(CATCH_UP, is_behind.subscribe().wait_for(|it| !it)).await;
            }
        }
    }
}

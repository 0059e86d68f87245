//! The server's side: the open sessions, and their requests.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _, stream};
use nacp_transport_tcp::deadline::timeout;
use nacp_transport_ws::http::header::{
    CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT, ORIGIN,
    X_CONTENT_TYPE_OPTIONS,
};
use nacp_transport_ws::http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use tokio::sync::watch;
use tokio::time::Instant;

use super::pipe::{Inlet, Outlet, pipe};
use super::{BACKPRESSURE, MEDIA_TYPE, PREFACE, SESSION, has_media_type};
use crate::channel::Channel;
use crate::ws::{SharedPort, Upgrade};

/// The bytes that a session holds for the HTTP server.
const MAX_UNSENT: usize = 64 << 10;

/// NASDK's limit on the body of a POST.
const MAX_BODY: usize = 4 << 20;

/// The time that an idle client's empty POST has to arrive.
const IDLE_MARGIN: Duration = Duration::from_secs(60);

/// How long the rest of a refused body is discarded.
const LINGER: Duration = Duration::from_secs(5);

/// The body of a session's GET. Dropping it ends the session.
type Download = BoxStream<'static, Result<Bytes, Infallible>>;

/// The Streamable HTTP sessions of one route. Each lasts as long as the response to its GET, which a client that has stopped reading can hold
/// open until the HTTP server closes that socket.
#[derive(Clone)]
pub struct Sessions {
    table: Arc<Mutex<HashMap<HeaderValue, Session>>>,
    /// It replaces TCP keepalive, since a route cannot reach the socket.
    idle_limit: Duration,
}

struct Session {
    inlet: Inlet,
    /// Whether the policy knows the client as a page.
    has_origin: bool,
    is_posting: bool,
    posted_at: Instant,
    /// Dropping it interrupts a POST.
    is_open: watch::Sender<()>,
}

/// Ends a session when it is dropped, unless it has lost its id.
struct Guard {
    sessions: Sessions,
    id: Option<HeaderValue>,
}

impl Sessions {
    /// The header that names a session.
    pub const HEADER: HeaderName = SESSION;

    /// The type of every body.
    pub const MEDIA_TYPE: &str = MEDIA_TYPE;

    /// Creates an empty table with the socket options of `port`.
    pub fn new(port: &SharedPort) -> Self {
        let keepalive = port.options.get_keepalive();
        Self {
            table: Arc::default(),
            idle_limit: keepalive.map_or(Duration::MAX, |it| it.saturating_add(IDLE_MARGIN)),
        }
    }

    /// Opens a session for a GET that has passed the port's checks. Returns its connection and the response.
    ///
    /// # Errors
    ///
    /// Fails if the system has no random numbers for the id.
    pub fn open(&self, checked: Upgrade) -> io::Result<(Channel, Response<Download>)> {
        let mut random = [0; 16];
        getrandom::fill(&mut random)?;
        let mut id = HeaderValue::try_from(HEXLOWER.encode(&random)).map_err(io::Error::other)?;
        let (pipe, inlet, outlet) = pipe(MAX_UNSENT);
        let channel = checked.without_upgrade(pipe);
        let session = Session {
            inlet,
            has_origin: channel.proof.origin.is_some(),
            is_posting: false,
            posted_at: Instant::now(),
            is_open: watch::Sender::new(()),
        };
        self.table().insert(id.clone(), session);
        let frames = stream::unfold((outlet, self.guard(&id)), async |(outlet, guard)| {
            Some((guard.next_chunk(&outlet).await?, (outlet, guard)))
        });
        let preface = stream::iter([Bytes::from_static(PREFACE)]);
        let mut response = Response::new(preface.chain(frames).map(Ok).fuse().boxed());
        let fixed = [
            (CONTENT_TYPE, MEDIA_TYPE),
            (CACHE_CONTROL, "no-store, no-transform"),
            (HeaderName::from_static("x-accel-buffering"), "no"),
            // A compressor may hold bytes back. tower-http's ignores `no-transform`, but skips a body that has an encoding.
            (CONTENT_ENCODING, "identity"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (BACKPRESSURE, "1"),
        ];
        let headers = response.headers_mut();
        headers.extend(fixed.map(|(name, value)| (name, HeaderValue::from_static(value))));
        id.set_sensitive(true);
        headers.insert(SESSION, id);
        Ok((channel, response))
    }

    /// Passes the body of a POST to its session, as fast as that reads, and returns the status of the response.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future ends the session, whose stream would otherwise have a gap.
    pub async fn post<B, E>(&self, headers: &HeaderMap, mut body: B) -> StatusCode
    where
        B: Stream<Item = Result<Bytes, E>> + Send + Unpin + 'static,
    {
        let status = self.receive(headers, &mut body).await;
        // A client with `Expect` waits for a permission to send, which reading would give.
        if status.is_err() && !headers.contains_key(EXPECT) {
            // A socket that closes with unread bytes is reset, which can overtake the response.
            let discard = async move { while let Some(Ok(_)) = body.next().await {} };
            tokio::spawn(timeout(LINGER, discard));
        }
        status.err().unwrap_or(StatusCode::NO_CONTENT)
    }

    /// Fails unless the whole body was passed on.
    async fn receive<E>(
        &self,
        headers: &HeaderMap,
        body: &mut (impl Stream<Item = Result<Bytes, E>> + Unpin),
    ) -> Result<(), StatusCode> {
        let id = headers.get(SESSION).ok_or(StatusCode::NOT_FOUND)?;
        let (inlet, mut is_open) = self.begin_post(id, headers)?;
        let guard = self.guard(id);
        let announced = headers.get(CONTENT_LENGTH).and_then(|it| it.to_str().ok());
        if announced.and_then(|it| it.parse().ok()) > Some(MAX_BODY as u64) {
            return Err(StatusCode::PAYLOAD_TOO_LARGE);
        }
        tokio::select! {
            biased;
            copied = copy(body, &inlet) => copied?,
            _ = is_open.changed() => return Err(StatusCode::NO_CONTENT),
        }
        guard.finish_post();
        Ok(())
    }

    fn begin_post(
        &self,
        id: &HeaderValue,
        headers: &HeaderMap,
    ) -> Result<(Inlet, watch::Receiver<()>), StatusCode> {
        let mut table = self.table();
        let session = table.get_mut(id).filter(|it| !it.inlet.is_closed());
        let session = session.ok_or(StatusCode::NOT_FOUND)?;
        // A page can disguise its GET as a program's, but a browser names the origin of every POST.
        if headers.contains_key(ORIGIN) && !session.has_origin {
            return Err(StatusCode::FORBIDDEN);
        }
        if !has_media_type(headers) {
            return Err(StatusCode::UNSUPPORTED_MEDIA_TYPE);
        }
        if std::mem::replace(&mut session.is_posting, true) {
            return Err(StatusCode::CONFLICT);
        }
        Ok((session.inlet.clone(), session.is_open.subscribe()))
    }

    fn guard(&self, id: &HeaderValue) -> Guard {
        Guard {
            sessions: self.clone(),
            id: Some(id.clone()),
        }
    }

    fn table(&self) -> MutexGuard<'_, HashMap<HeaderValue, Session>> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Omits the ids.
impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sessions").finish_non_exhaustive()
    }
}

async fn copy<E>(
    body: &mut (impl Stream<Item = Result<Bytes, E>> + Unpin),
    inlet: &Inlet,
) -> Result<(), StatusCode> {
    let mut room = MAX_BODY;
    loop {
        let bytes = match body.next().await {
            Some(chunk) => chunk.or(Err(StatusCode::BAD_REQUEST))?,
            None => return Ok(()),
        };
        room = (room.checked_sub(bytes.len())).ok_or(StatusCode::PAYLOAD_TOO_LARGE)?;
        // As in NASDK, a POST that its session does not outlive still succeeds.
        inlet
            .send(Ok(bytes))
            .await
            .or(Err(StatusCode::NO_CONTENT))?;
    }
}

impl Guard {
    /// Returns `None` once the connection has closed, or the session has been idle for too long.
    async fn next_chunk(&self, outlet: &Outlet) -> Option<Bytes> {
        let limit = self.sessions.idle_limit;
        let mut wait = limit;
        loop {
            if let Ok(chunk) = timeout(wait, outlet.take(<[u8]>::len)).await {
                return chunk;
            }
            let posted_at = self.sessions.table().get(self.id.as_ref()?)?.posted_at;
            wait = (limit.checked_sub(posted_at.elapsed())).filter(|it| !it.is_zero())?;
        }
    }

    fn finish_post(mut self) {
        let id = self.id.take();
        let mut table = self.sessions.table();
        if let Some(session) = id.and_then(|id| table.get_mut(&id)) {
            (session.is_posting, session.posted_at) = (false, Instant::now());
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(id) = &self.id {
            self.sessions.table().remove(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use nacp_transport_ws::http::Request;
    use tokio::time::sleep;

    use super::*;
    use crate::Sockets;

    fn open() -> (Sessions, HeaderMap, Channel, Download) {
        let port = Sockets::default().shared_port();
        let sessions = Sessions::new(&port);
        let checked = port.check(&Request::new(())).unwrap();
        let (channel, response) = sessions.open(checked).unwrap();
        let (head, download) = response.into_parts();
        (sessions, head.headers, channel, download)
    }

    #[tokio::test(start_paused = true)]
    async fn a_session_ends_two_minutes_after_its_last_post() {
        let (sessions, headers, _channel, download) = open();
        let start = Instant::now();
        let post = async {
            sleep(Duration::from_secs(100)).await;
            let empty = stream::empty::<io::Result<Bytes>>();
            sessions.post(&headers, empty).await
        };
        let (status, chunks) = tokio::join!(post, download.count());
        assert_eq!((status.as_u16(), chunks), (204, 1));
        assert_eq!(start.elapsed(), Duration::from_secs(220));
        assert_eq!(sessions.table().len(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_post_waits_for_the_reader_and_ends_with_its_session() {
        let (sessions, headers, _channel, download) = open();
        let endless = stream::repeat_with(|| io::Result::Ok(Bytes::from_static(b"x")));
        let mut post = Box::pin(sessions.post(&headers, endless.take(3)));
        assert!(timeout(Duration::from_secs(9), &mut post).await.is_err());
        drop(download);
        assert_eq!(post.await, 204);
        assert_eq!(sessions.table().len(), 0);
    }

    #[tokio::test]
    async fn debug_output_omits_the_id() {
        let (sessions, headers, channel, _download) = open();
        let id = headers[SESSION].to_str().unwrap();
        assert_eq!(id.len(), 32);
        assert!(!format!("{sessions:?} {headers:?} {channel:?}").contains(id));
    }
}

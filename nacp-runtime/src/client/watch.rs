mod follower;
mod slot;
mod warnings;

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use serde::de::DeserializeOwned;
use tokio_util::task::AbortOnDropHandle;

use super::outgoing::Outgoing;
use super::outgoing_job::OutgoingJob;
use crate::executor::budget::poll_cooperate;
use crate::{CallError, HandlerError, ServiceError, StreamError, request_options};
use slot::Reader;

/// Follows a value of a server. Once the server is reachable, it ends up with the newest value, also after an outage, a crash or a
/// deploy.
///
/// It opens at the first call of [`recv`](Self::recv), [`latest`](Self::latest) or [`is_connected`](Self::is_connected), or at its
/// first poll; an option that is set later has no effect, except [`keep_trying`](Self::keep_trying). From then on a task keeps it
/// current, whether or not it is read.
///
/// Clones share one stream, with the options of the first that is used. Each begins with the latest value. Dropping the last ends the
/// watch at both sides.
///
/// As a [`Stream`] it yields what `recv` returns, and ends in place of [`StreamError::Closed`].
#[must_use = "a watch does nothing until it is first used"]
pub struct Watch<T, E = HandlerError> {
    job: OutgoingJob,
    reader: Reader<T>,
    task: Arc<OnceLock<AbortOnDropHandle<()>>>,
    has_yielded: bool,
    error: PhantomData<fn() -> E>,
}

impl<T, E> Watch<T, E> {
    /// Limits the time from the first use to the first value. It replaces the client's timeout. Reopening has no limit, and by
    /// default neither has the first opening.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.job.outgoing.timeout = Some(limit);
        self
    }

    /// Reopens the watch after any error of the server, with the usual backoff of up to 5 s: a refused token, a failure of the
    /// method, or an abort. Use it in a program that runs unattended, as on a device.
    ///
    /// [`recv`](Self::recv) does not return such an error. A warning is logged when the cause changes. An error that is
    /// [permanent](HandlerError::permanent) still ends the watch, as does its [`timeout`](Self::timeout). An argument that the server
    /// cannot read does not, although [`is_permanent`](crate::RequestError::is_permanent) holds for it: the next release may read it.
    ///
    /// It applies to all clones, and also to a watch that is already open. It does not revive one that has ended.
    #[doc(alias("forever", "retry"))]
    pub fn keep_trying(self) -> Self {
        self.reader.keep_trying();
        self
    }

    request_options!(job: header, headers, within, among);
}

impl<T, E> From<Outgoing> for Watch<T, E> {
    fn from(outgoing: Outgoing) -> Self {
        Self {
            job: outgoing.into(),
            reader: Reader::new(),
            task: Arc::default(),
            has_yielded: false,
            error: PhantomData,
        }
    }
}

impl<T: DeserializeOwned + Clone + Send + 'static, E: ServiceError> Watch<T, E> {
    /// Waits for a value that this method has not yet returned, and returns the newest. It is cancel safe.
    ///
    /// The first is the server's current value. So is the first after the watch has reopened, even if that has not changed.
    ///
    /// # Errors
    ///
    /// A value that is not a `T` is a [`StreamError::Decode`], and the watch continues. Any other error ends it, and follows the
    /// last value. These are the method's own error, a refusal, the timeout, and a `disconnect` or termination of this app.
    /// After one of them, and once the server has dropped its sender, the error is [`StreamError::Closed`].
    pub async fn recv(&mut self) -> Result<T, CallError<E::Value>> {
        Ok(poll_fn(|cx| self.poll_recv(cx)).await?)
    }

    /// Returns the last value that has arrived and could be decoded, also during an outage and after the end. It does not affect
    /// [`recv`](Self::recv).
    #[doc(alias("borrow", "get", "current"))]
    pub fn latest(&self) -> Option<T> {
        self.open().latest()
    }

    /// Returns whether the watch has received a value on its present stream, and the server is online. It stays `true` for as long
    /// as a silent connection goes unnoticed.
    pub fn is_connected(&self) -> bool {
        self.open().is_connected()
    }

    fn open(&self) -> &Reader<T> {
        self.task
            .get_or_init(|| follower::spawn(self.job.clone(), self.reader.slot()));
        &self.reader
    }

    fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Result<T, StreamError>> {
        ready!(poll_cooperate(cx, &mut self.has_yielded));
        self.open();
        self.reader.poll_unread(cx)
    }
}

impl<T: DeserializeOwned + Clone + Send + 'static, E: ServiceError> Stream for Watch<T, E> {
    type Item = Result<T, CallError<E::Value>>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_recv(cx).map(|received| match received {
            Err(StreamError::Closed) => None,
            received => Some(received.map_err(CallError::from)),
        })
    }
}

impl<T, E> Clone for Watch<T, E> {
    fn clone(&self) -> Self {
        Self {
            job: self.job.clone(),
            reader: self.reader.clone(),
            task: Arc::clone(&self.task),
            has_yielded: false,
            error: PhantomData,
        }
    }
}

impl<T, E> fmt::Debug for Watch<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}

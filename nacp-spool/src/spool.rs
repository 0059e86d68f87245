//! The handle that programs use.

use std::sync::Arc;
use std::{fmt, vec};

use nacp::proto::{MAX_HEADERS, headers_len};
use nacp::service::DetachedCall;
use nacp::{AppId, RequestError, Undelivered};

use crate::dead_letter::{DeadLetter, Listing};
use crate::driver::Handle;
use crate::error::{SendError, SpoolError, StorageError};
use crate::record::{CallId, Destination, ID_HEADER, Record};
use crate::status::Status;

/// What the id adds to a call's headers, as [`headers_len`] counts it.
const ID_HEADER_BYTES: usize = 5 + ID_HEADER.len() + 5 + 36;

/// A queue of calls on disk, which it delivers at least once. Clones refer to the same spool, and keep its app alive.
///
/// The spool does not dial: connect the app with [`forever`](nacp::Connect::forever). It delivers until it is
/// [closed](Self::close), its last clone is dropped, or the app terminates. What remains is delivered after the next `open`.
#[derive(Clone)]
pub struct Spool(Arc<Handle>);

impl Spool {
    pub(crate) fn new(handle: Handle) -> Self {
        Self(Arc::new(handle))
    }

    /// Stores an unsent call, of a service or by name, and returns its id once it is on disk. Concurrent sends share a sync.
    ///
    /// From then on, the call reaches its handler at least once, becomes a dead letter, or is [evicted](crate::Overflow::Evict) or
    /// [purged](Self::purge). Its result is discarded. Its fixed headers are stored, and its timeout applies to each attempt. Records are
    /// in the order in which their sends were first polled.
    ///
    /// It belongs to the user that was logged in when the call was made, and waits while another one is, unless the spool is for
    /// [any user](crate::Builder::any_user).
    ///
    /// # Errors
    ///
    /// Fails if the call is invalid or too large, a cap [refuses](crate::Overflow::Refuse) it, the disk fails, or the spool is closed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: the call is then stored whole or not at all, and no other is affected. One that still waits for room
    /// is withdrawn. Sending it again gives it a new id.
    pub async fn send<C>(&self, call: C) -> Result<CallId, SendError>
    where
        C: TryInto<DetachedCall>,
        SendError: From<C::Error>,
    {
        let call = call.try_into()?;
        let to = Destination::of(&call);
        let owner = self.0.owner_of(&to, &call);
        let body = self.encode(call)?;
        (self.0.send((to, owner.ok_or(SendError::Closed)?), body)).await
    }

    fn encode(&self, mut call: DetachedCall) -> Result<Vec<u8>, SendError> {
        // A handler may have copied it from the call that it serves.
        call.headers.remove(ID_HEADER);
        if headers_len(&call.headers) + ID_HEADER_BYTES > MAX_HEADERS {
            return Err(RequestError::Headers.into());
        } else if call.to.as_ref() == Some(self.0.app_id()) {
            return Err(RequestError::Undelivered(Undelivered::SelfAddressed).into());
        } else if call.timeout.is_some_and(|limit| limit.is_zero()) {
            return Err(RequestError::TimedOut.into());
        } else if call.had_header_function && !self.0.has_header_function() {
            return Err(SendError::HeaderFunction);
        }
        // The turn that stores it sets the id.
        Ok(Record::new(CallId::new([0; 16]), call).encode())
    }

    /// Returns the depth. It includes every send that has returned.
    #[doc(alias("depth", "len"))]
    pub fn status(&self) -> Status {
        self.0.state().borrow().depth.status()
    }

    /// Waits until no record is left, and a crash would repeat none. Dead letters do not count, but records that wait for another user do.
    ///
    /// # Errors
    ///
    /// Fails if the spool is closed or the app terminates first, or if the removals cannot be saved.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    #[doc(alias("flush", "drain"))]
    pub async fn wait_empty(&self) -> Result<(), SpoolError> {
        let mut state = self.0.state().clone();
        let ended = state.wait_for(|it| it.depth.totals.records == 0 || it.is_terminated);
        match ended.await.map(|state| state.depth.totals.records) {
            Ok(0) => self.0.ask(|engine, _| engine.save()).await,
            Ok(_) => Err(SpoolError::Terminated),
            Err(_) => Err(SpoolError::Closed),
        }
    }

    /// Lists the dead letters of each destination, oldest first. Those that arise after the first `next` are left out.
    pub fn dead_letters(&self) -> DeadLetters {
        DeadLetters {
            spool: self.clone(),
            rest: None,
            page: Vec::new().into_iter(),
        }
    }

    /// Makes dead letters the newest records of their destinations, with the same ids. Returns how many of them were still stored.
    ///
    /// The letters of one call that are in one file share a sync. A full disk has room for this, unless they are scattered over many files.
    ///
    /// # Errors
    ///
    /// Fails if the disk does, or the spool is closed. Each letter has then been retried or is unchanged.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future retries all of the letters or none.
    #[doc(alias("redrive", "requeue"))]
    pub async fn retry(
        &self,
        letters: impl IntoIterator<Item = DeadLetter>,
    ) -> Result<usize, SpoolError> {
        self.settle_dead(letters.into_iter().collect(), true).await
    }

    /// Deletes dead letters. Returns how many of them were still stored. A file's space returns once it has no letter left.
    ///
    /// # Errors
    ///
    /// Fails if the disk does, or the spool is closed. The letters may then return after a restart.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future deletes all of the letters or none.
    pub async fn delete(
        &self,
        letters: impl IntoIterator<Item = DeadLetter>,
    ) -> Result<usize, SpoolError> {
        self.settle_dead(letters.into_iter().collect(), false).await
    }

    async fn settle_dead(
        &self,
        letters: Vec<DeadLetter>,
        revives: bool,
    ) -> Result<usize, SpoolError> {
        (self
            .0
            .ask(move |engine, now| engine.settle_dead(now, letters, revives)))
        .await
    }

    /// Moves all records and dead letters of a destination to an app, as when a server has been renamed. They keep their ids and their
    /// order, and follow those that `to` already has, even beyond its caps. Returns their number.
    ///
    /// Calls in flight are cancelled, but may still arrive. Sends to `from` are stored for it as before; those made meanwhile may move too.
    ///
    /// # Errors
    ///
    /// Fails if `to` is this app, the spool is closed, or the disk fails; it needs up to 4 MiB of free space. The oldest may have been
    /// moved by then.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves each record at one of the two destinations. A crash can leave some at both.
    #[doc(alias("move", "rename"))]
    pub async fn redirect(&self, from: &Destination, to: &AppId) -> Result<u64, SpoolError> {
        if to == self.0.app_id() {
            return Err(SpoolError::SelfAddressed);
        }
        let step = || {
            let (from, to) = (from.clone(), to.clone());
            self.0
                .ask(move |engine, now| engine.redirect(now, &from, &to))
        };
        // Only the first step says how many are left, since a busy sender would never let this end.
        let (mut total, left) = step().await?;
        let goal = total + left;
        while total < goal
            && let (count @ 1.., _) = step().await?
        {
            total += count;
        }
        Ok(total)
    }

    /// Deletes all records and dead letters of a destination, and returns their number. They do not count as lost.
    ///
    /// Calls in flight are cancelled, but may still arrive. Later sends are stored as before.
    ///
    /// # Errors
    ///
    /// Fails if the disk does, or the spool is closed. After a failure of the disk they are gone, but can return with a restart.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future deletes all of them or none.
    #[doc(alias("clear", "discard"))]
    pub async fn purge(&self, destination: &Destination) -> Result<u64, SpoolError> {
        let destination = destination.clone();
        self.0
            .ask(move |engine, now| engine.purge(now, &destination, false))
            .await
    }

    /// Deletes the records of a destination that [wait for another user](crate::DestinationStatus::waiting_for_user), and returns their
    /// number. They do not count as lost.
    ///
    /// # Errors
    ///
    /// As [`purge`](Self::purge).
    ///
    /// # Cancel safety
    ///
    /// Dropping the future deletes all of them or none.
    pub async fn purge_waiting(&self, destination: &Destination) -> Result<u64, SpoolError> {
        let destination = destination.clone();
        self.0
            .ask(move |engine, now| engine.purge(now, &destination, true))
            .await
    }

    /// Closes the spool for all clones, and waits until its files are synced and unlocked. Dropping the last clone does the same
    /// without waiting.
    ///
    /// Sends that wait for room fail. Calls in flight are cancelled, and repeated after the next `open`; to avoid that, first call
    /// [`wait_empty`](Self::wait_empty) with a timeout.
    ///
    /// # Errors
    ///
    /// Fails if the last sync does. Repeated calls return the same result.
    ///
    /// # Cancel safety
    ///
    /// Once polled, the spool closes even if the future is dropped.
    pub async fn close(&self) -> Result<(), SpoolError> {
        self.0.close().await
    }
}

impl fmt::Debug for Spool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spool")
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}

/// A listing of [dead letters](Spool::dead_letters). It reads 256 at a time, and keeps the spool open.
#[derive(Debug)]
#[must_use = "a listing does nothing until `next` is awaited"]
pub struct DeadLetters {
    spool: Spool,
    rest: Option<Listing>,
    page: vec::IntoIter<Result<DeadLetter, StorageError>>,
}

impl DeadLetters {
    /// Returns the next letter, or `None` after the last.
    ///
    /// # Errors
    ///
    /// Fails if the disk does, or the spool is closed. The next call continues after a bad sector, and otherwise tries again.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Result<Option<DeadLetter>, SpoolError> {
        if self.page.len() == 0 {
            let rest = self.rest.clone();
            let read = self.spool.0.ask(|engine, _| {
                let mut rest = rest.unwrap_or_else(|| engine.list_dead());
                Ok((engine.read_dead(&mut rest)?, rest))
            });
            let (page, rest) = read.await?;
            (self.page, self.rest) = (page.into_iter(), Some(rest));
        }
        Ok(self.page.next().transpose()?)
    }
}

//! A hub's store: taking it over, loading it, reading and writing, and stopping when it is fenced.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fmt;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::select;
use nacp_jobs::{
    Change, HubConfig, HubConfigError, HubIndex, HubPage, HubSchedule, HubStoreError, ScheduleError,
};
use nacp_link::{Answer, Undelivered};
use nacp_proto::{AppId, Entry, Payload};
use nacp_store::{HubStorage, StorageError, WriteError};
use nacp_transport_tcp::deadline::timeout;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Driver;
use super::store::{guarded, to_bytes};
use crate::budget::cooperate;
use crate::clock::wall_clock_at;

/// The records loaded with one scan.
const PAGE: usize = 16_384;

/// Decoding a page takes about three times as long as reading it.
const MAX_DECODING: usize = 4;

/// The pause between checks of the storage, and the longest wait for one.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// A hub's storage and options, for [`Options::hub`](crate::Options::hub).
pub struct Hub {
    /// Dropped when the node ends, so that a remaining handle does not keep a standby waiting.
    storage: Mutex<Option<Arc<dyn HubStorage>>>,
    config: HubConfig,
    fenced: CancellationToken,
}

impl Hub {
    /// Pairs a storage with the options.
    pub fn new(storage: impl HubStorage, config: HubConfig) -> Self {
        Self {
            storage: Mutex::new(Some(Arc::new(storage))),
            config,
            fenced: CancellationToken::new(),
        }
    }

    fn storage(&self) -> Result<Arc<dyn HubStorage>, StorageError> {
        let storage = self.storage.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(storage.clone().ok_or("the hub has terminated")?)
    }

    pub(super) fn release_storage(&self) {
        self.storage
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
    }

    /// Returns the hub's jobs as entries of a declaration.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        entries(&self.config)
    }

    /// Checks the hub's schedules.
    ///
    /// # Errors
    ///
    /// As [`HubConfig::check_schedules`].
    pub fn check(&self) -> Result<(), ScheduleError> {
        self.config.check_schedules(&self.config.schedules)
    }

    /// Waits as a standby until this hub is the store's only writer, and loads the index. Cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the store cannot be read, or is not a hub's.
    pub async fn take_over(&self) -> Result<HubIndex, StorageError> {
        let storage = self.storage()?;
        storage.acquire().await?;
        let mut index = HubIndex::default();
        let (mut start, mut decoding) = (Vec::new(), VecDeque::new());
        while let Some((range, limit)) = index.next_scan(&start, PAGE) {
            let mut entries = storage.scan(range.clone(), limit).await?;
            let Some((last, _)) = entries.last() else {
                start = range.end;
                continue;
            };
            start = [last, &[0][..]].concat();
            entries.retain(|(key, _)| index.needs(key));
            if entries.len() < PAGE && decoding.is_empty() {
                index.extend(entries)?;
                continue;
            }
            decoding.push_back(spawn_blocking(|| HubPage::decode(entries)));
            if decoding.len() == MAX_DECODING
                && let Some(page) = decoding.pop_front()
            {
                index.add_page(page.await?)?;
            }
        }
        for page in decoding {
            index.add_page(page.await?)?;
        }
        Ok(index)
    }

    /// Like [`take_over`](Self::take_over), and makes `name` the owner of a [shared](HubStorage::is_shared) storage.
    ///
    /// # Errors
    ///
    /// Also fails, without waiting for the takeover, if the store belongs to a hub with another name.
    pub async fn take_over_as(&self, name: &AppId) -> Result<HubIndex, StorageError> {
        if !self.storage()?.is_shared() {
            return self.take_over().await;
        }
        let mut index = tokio::select! {
            biased;
            index = self.take_over() => index?,
            Err(refusal) = self.await_verdict(name) => return Err(refusal.into()),
        };
        index.claim(name, &self.config)?;
        Ok(index)
    }

    /// Checks that a [shared](HubStorage::is_shared) storage would accept the hub `name`, without disturbing an active hub.
    /// Cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the store cannot be read, belongs to another hub, or is not one that this release can use.
    pub async fn check_store(&self, name: &AppId) -> Result<(), StorageError> {
        Ok(self.verdict(name).await?.unwrap_or(Ok(()))?)
    }

    /// Outlasts an outage, and an empty store that another hub is about to claim.
    async fn await_verdict(&self, name: &AppId) -> Result<(), HubStoreError> {
        loop {
            match self.verdict(name).await {
                Ok(Some(verdict)) => return verdict,
                Ok(None) => {}
                Err(error) => tracing::debug!(%error, "cannot read the store's owner yet"),
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Judges the store by its first entry, which has its format and its owner. Returns `None` if there is none.
    async fn verdict(
        &self,
        name: &AppId,
    ) -> Result<Option<Result<(), HubStoreError>>, StorageError> {
        let mut index = HubIndex::default();
        let first = self.storage()?.peek(index.remaining()).await?;
        Ok(first.map(|entry| {
            index.extend(vec![entry])?;
            index.claim(name, &self.config)
        }))
    }
}

fn entries(config: &HubConfig) -> impl Iterator<Item = Entry> {
    config.jobs.iter().map(|job| Entry {
        name: job.name.as_str().into(),
        description: job.description.as_str().into(),
        ..Entry::default()
    })
}

impl fmt::Debug for Hub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hub")
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

impl Driver {
    fn hub(&self) -> Result<&Hub, StorageError> {
        Ok(self.options.hub.as_ref().ok_or("no hub is configured")?)
    }

    /// Starts [`Options::hub`](crate::Options::hub) with the result of [`Hub::take_over`]. Call it once, before any connection.
    pub fn start_hub(self: &Arc<Self>, index: HubIndex) {
        let Ok(hub) = self.hub() else {
            return;
        };
        self.drive(|state, now| {
            state.handlers.reserve(hub.entries());
            state
                .endpoint
                .start_hub(now, wall_clock_at(now), hub.config.clone(), index);
        });
        let driver = Arc::clone(self);
        self.spawn(async move {
            if let Ok(storage) = driver.hub().and_then(Hub::storage) {
                select(storage.fenced(), pin!(driver.check_repeatedly(&*storage))).await;
                driver.fence();
            }
        });
    }

    async fn check_repeatedly(&self, storage: &dyn HubStorage) -> Infallible {
        loop {
            sleep(CHECK_INTERVAL).await;
            let checked = timeout(CHECK_TIMEOUT, guarded(storage.check())).await;
            let checked = checked.unwrap_or_else(|_| Err("the storage does not answer".into()));
            let error = checked.err().map(|error| error.to_string());
            let result = error.as_deref().map_or(Ok(()), Err);
            self.lock().endpoint.handle_hub_checked(result);
        }
    }

    /// Waits until the store has been taken over or has gone back in time, and this node has ended. Cancel safe.
    pub async fn fenced(&self) {
        let Ok(hub) = self.hub() else {
            return std::future::pending().await;
        };
        cooperate().await;
        hub.fenced.cancelled().await;
        self.tasks.wait().await;
    }

    /// Calls an ability of this app's own hub. Once polled, the call takes effect.
    ///
    /// # Errors
    ///
    /// Fails if the node ends first.
    pub async fn call_hub(
        self: &Arc<Self>,
        ability: &str,
        argument: &Payload,
    ) -> Result<Answer, Undelivered> {
        let calling = self.operate(|endpoint, now, token| {
            endpoint.set_hub_clock(now, wall_clock_at(now));
            endpoint.call_hub(now, ability, argument, token);
        });
        calling.await
    }

    /// Replaces the hub's schedules.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if a schedule is invalid.
    pub fn set_schedules(
        self: &Arc<Self>,
        schedules: Vec<HubSchedule>,
    ) -> Result<(), ScheduleError> {
        self.drive(|state, now| {
            state.endpoint.set_hub_clock(now, wall_clock_at(now));
            state.endpoint.set_schedules(now, schedules)
        })
    }

    /// Replaces the hub's options, and announces its job names.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if the hub cannot take all of them.
    pub fn reconfigure_hub(self: &Arc<Self>, config: HubConfig) -> Result<(), HubConfigError> {
        self.drive(|state, now| {
            let jobs: Vec<_> = entries(&config).collect();
            state.endpoint.set_hub_clock(now, wall_clock_at(now));
            state.endpoint.reconfigure_hub(now, config)?;
            state.handlers.reserve(jobs.into_iter());
            state.endpoint.declare(now, state.handlers.decl.clone());
            Ok(())
        })
    }

    fn fence(self: &Arc<Self>) {
        if let Ok(hub) = self.hub()
            && !hub.fenced.is_cancelled()
        {
            tracing::error!("this hub may no longer use the store; closing all connections");
            hub.fenced.cancel();
        }
        self.terminate_now();
    }

    /// For callers that hold the lock.
    pub(super) fn spawn_fence(self: &Arc<Self>) {
        let driver = Arc::clone(self);
        self.scheduler.spawn_boxed(async move { driver.fence() });
    }

    pub(super) fn spawn_hub_write(self: &Arc<Self>, changes: Vec<Change>) {
        let driver = Arc::clone(self);
        self.scheduler.spawn_boxed(async move {
            let written =
                guarded(async { driver.hub()?.storage()?.write(to_bytes(changes)).await }).await;
            let error = written.err().map(|error| driver.handle_store_error(&error));
            driver.drive(|state, now| {
                state
                    .endpoint
                    .handle_hub_written(now, error.as_deref().map_or(Ok(()), Err))
            });
        });
    }

    pub(super) fn spawn_hub_read(self: &Arc<Self>, keys: Vec<Vec<u8>>) {
        let driver = Arc::clone(self);
        self.scheduler.spawn_boxed(async move {
            let read = guarded(async { driver.hub()?.storage()?.get(keys).await }).await;
            let read = read.map_err(|error| driver.handle_store_error(&error));
            driver.drive(|state, now| state.endpoint.handle_hub_read(now, read));
        });
    }

    fn handle_store_error(self: &Arc<Self>, error: &StorageError) -> String {
        if matches!(error.downcast_ref(), Some(WriteError::Fenced)) {
            self.fence();
        }
        error.to_string()
    }
}

//! A hub's store before the app runs: taking it over, checking its owner and loading it.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use nacp_hub::{HubConfig, HubIndex, HubPage, HubStoreError, ScheduleError, StoreFormat};
use nacp_proto::{AppId, Entry};
use nacp_store::{HubStorage, StorageError};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::sync::mutex::Mutex;

/// The records loaded with one scan.
const PAGE: usize = 16_384;

/// Decoding a page takes about three times as long as reading it.
const MAX_DECODING: usize = 4;

/// The pause between checks of the storage.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A hub's storage and options, for [`Options::hub`](crate::Options::hub).
pub struct Hub {
    /// Dropped when the node ends, so that a remaining handle does not keep a standby waiting.
    storage: Mutex<Option<Arc<dyn HubStorage>>>,
    pub(crate) config: HubConfig,
    pub(crate) fenced: CancellationToken,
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

    pub(crate) fn storage(&self) -> Result<Arc<dyn HubStorage>, StorageError> {
        let storage = self.storage.lock();
        Ok(storage.clone().ok_or("the hub has terminated")?)
    }

    pub(crate) fn release_storage(&self) {
        self.storage.lock().take();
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

    /// Reads what [`take_over_as`](Self::take_over_as) would, without disturbing an active hub. Returns the store's format, or
    /// `None` if it is empty. Cancel safe.
    ///
    /// # Errors
    ///
    /// As `take_over_as`.
    pub async fn inspect_store(&self, name: &AppId) -> Result<Option<StoreFormat>, StorageError> {
        let (storage, mut index, mut start) = (self.storage()?, HubIndex::default(), Vec::new());
        let all = index.remaining();
        while let Some((range, limit)) = index.next_scan(&start, PAGE) {
            let entries = storage.peek_page(range.clone(), limit).await?;
            let Some((last, _)) = entries.last() else {
                start = range.end;
                continue;
            };
            start = [last, &[0][..]].concat();
            // The first entry bounds the numbers of the jobs, and an active hub keeps adding some.
            index.extend(storage.peek_page(all.clone(), 1).await?)?;
            index.extend(entries)?;
            index.discard_jobs();
        }
        if storage.is_shared() {
            index.claim(name, &self.config)?;
        }
        Ok(index.format())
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

pub(crate) fn entries(config: &HubConfig) -> impl Iterator<Item = Entry> {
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

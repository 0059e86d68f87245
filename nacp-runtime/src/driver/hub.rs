//! A running hub: its operations, its store's reads and writes, and stopping when it is fenced.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::select;
use nacp_hub::{HubConfig, HubConfigError, HubEndpoint as _, HubIndex, HubSchedule, ScheduleError};
use nacp_jobs::{Change, Effect, Endpoint};
use nacp_store::{HubStorage, StorageError, WriteError};
use nacp_transport_tcp::deadline::timeout;
use tokio::time::sleep;

use crate::clock::wall_clock_at;
use crate::driver::Driver;
use crate::driver::store::{guarded, to_bytes};
use crate::executor::budget::cooperate;
use crate::hub::{CHECK_INTERVAL, Hub, entries};

/// The longest wait for a check of the storage.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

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
                select(storage.fenced(), pin!(check_repeatedly(&driver, &*storage))).await;
                fence(&driver);
            }
        });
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
            state.endpoint.declare(now, state.handlers.decl());
            Ok(())
        })
    }
}

/// Reading the wall clock at each input would slow down the other apps.
#[inline]
pub(super) fn set_clock(driver: &Driver, endpoint: &mut Endpoint, now: Instant) {
    if driver.options.hub.is_some() {
        endpoint.set_hub_clock(now, wall_clock_at(now));
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "it gets only the hub's effects"
)]
pub(super) fn route(driver: &Arc<Driver>, effect: Effect) {
    match effect {
        Effect::HubWrite(changes) => spawn_write(driver, changes),
        Effect::HubRead(keys) => spawn_read(driver, keys),
        Effect::HubRewound => spawn_fence(driver),
        _ => {}
    }
}

async fn check_repeatedly(driver: &Driver, storage: &dyn HubStorage) -> Infallible {
    loop {
        sleep(CHECK_INTERVAL).await;
        let checked = timeout(CHECK_TIMEOUT, guarded(storage.check())).await;
        let checked = checked.unwrap_or_else(|_| Err("the storage does not answer".into()));
        let error = checked.err().map(|error| error.to_string());
        let result = error.as_deref().map_or(Ok(()), Err);
        driver.lock().endpoint.handle_hub_checked(result);
    }
}

fn fence(driver: &Arc<Driver>) {
    if let Ok(hub) = driver.hub()
        && !hub.fenced.is_cancelled()
    {
        tracing::error!("this hub may no longer use the store; closing all connections");
        hub.fenced.cancel();
    }
    driver.terminate_now();
}

/// For callers that hold the lock.
fn spawn_fence(owner: &Arc<Driver>) {
    let driver = Arc::clone(owner);
    owner.scheduler.spawn_boxed(async move { fence(&driver) });
}

fn spawn_write(owner: &Arc<Driver>, changes: Vec<Change>) {
    let driver = Arc::clone(owner);
    owner.scheduler.spawn_boxed(async move {
        let written =
            guarded(async { driver.hub()?.storage()?.write(to_bytes(changes)).await }).await;
        let error = written
            .err()
            .map(|error| handle_store_error(&driver, &error));
        driver.drive(|state, now| {
            state
                .endpoint
                .handle_hub_written(now, error.as_deref().map_or(Ok(()), Err))
        });
    });
}

fn spawn_read(owner: &Arc<Driver>, keys: Vec<Vec<u8>>) {
    let driver = Arc::clone(owner);
    owner.scheduler.spawn_boxed(async move {
        let read = guarded(async { driver.hub()?.storage()?.get(keys).await }).await;
        let read = read.map_err(|error| handle_store_error(&driver, &error));
        driver.drive(|state, now| state.endpoint.handle_hub_read(now, read));
    });
}

fn handle_store_error(driver: &Arc<Driver>, error: &StorageError) -> String {
    if matches!(error.downcast_ref(), Some(WriteError::Fenced)) {
        fence(driver);
    }
    error.to_string()
}

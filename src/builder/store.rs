//! Loads a worker's or a hub's store when the app starts.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use nacp_proto::AppId;
use nacp_runtime::{Driver, Hub};

use crate::store::{JobStorage, StorageError};

/// Passes a store's contents to the running driver.
pub(super) type Resume = Box<dyn FnOnce(&Arc<Driver>) + Send>;

type Loading<'a> = BoxFuture<'a, Result<Resume, StorageError>>;

/// A store with the function that loads it. Only the constructors name that, so a program without a hub does not link one.
pub(super) struct Store<S> {
    pub(super) inner: S,
    load: for<'a> fn(&'a S, &'a AppId) -> Loading<'a>,
}

/// Reads the stores that an app has. A hub's may wait for another hub to stop.
pub(super) async fn load(
    jobs: Option<&Store<Arc<dyn JobStorage>>>,
    hub: Option<&Store<Hub>>,
    owner: &AppId,
) -> Result<Vec<Resume>, StorageError> {
    let mut loaded = Vec::new();
    if let Some(Store { inner, load }) = jobs {
        loaded.push(load(inner, owner).await?);
    }
    if let Some(Store { inner, load }) = hub {
        loaded.push(load(inner, owner).await?);
    }
    Ok(loaded)
}

impl Store<Arc<dyn JobStorage>> {
    pub(super) fn of_worker(inner: Arc<dyn JobStorage>) -> Self {
        Self {
            inner,
            load: load_jobs,
        }
    }
}

impl Store<Hub> {
    pub(super) fn of_hub(inner: Hub) -> Self {
        Self {
            inner,
            load: take_over,
        }
    }
}

fn load_jobs<'a>(storage: &'a Arc<dyn JobStorage>, _: &AppId) -> Loading<'a> {
    Box::pin(async {
        let entries = storage.load().await?;
        let resume: Resume = Box::new(|driver| driver.restore(entries));
        Ok(resume)
    })
}

fn take_over<'a>(hub: &'a Hub, owner: &'a AppId) -> Loading<'a> {
    Box::pin(async {
        let index = hub.take_over_as(owner).await?;
        let resume: Resume = Box::new(|driver| driver.start_hub(index));
        Ok(resume)
    })
}

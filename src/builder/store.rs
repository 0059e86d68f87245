//! Loads a worker's or a hub's store when the app starts.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use nacp_proto::AppId;
use nacp_runtime::{Driver, Hub};

use crate::{JobStorage, StorageError};

/// Passes a store's contents to the running driver.
pub(super) type Resume = Box<dyn FnOnce(&Arc<Driver>) + Send>;

type Loading<'a> = BoxFuture<'a, Result<Resume, StorageError>>;

/// A store with the function that loads it. Only the constructors name that, so a program without a hub does not link one.
pub(super) struct Store<S> {
    pub(super) inner: S,
    load: for<'a> fn(&'a S, &'a AppId) -> Loading<'a>,
}

impl<S> Store<S> {
    pub(super) fn load<'a>(&'a self, owner: &'a AppId) -> Loading<'a> {
        (self.load)(&self.inner, owner)
    }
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

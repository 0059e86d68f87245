//! Replaces `nats` in a build without that feature. The `[nats]` table is refused, so no connection exists.
#![expect(clippy::unused_async, reason = "the signatures are those of `nats`")]

use std::path::Path;

use nacp::Builder;
use serde::{Deserialize, Deserializer, de};
use tokio::sync::watch;

use crate::error::failure::Failure;
use crate::error::features::missing;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NatsSection {}

impl<'de> Deserialize<'de> for NatsSection {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(de::Error::custom(missing("[nats]", "nats")))
    }
}

impl NatsSection {
    pub(super) fn check(&self, _: &Path) -> Result<(), Failure> {
        match *self {}
    }

    pub(crate) async fn attach(
        &self,
        _: Builder,
        _: &Path,
    ) -> Result<(Builder, watch::Receiver<Status>), Failure> {
        match *self {}
    }
}

#[derive(Clone)]
pub(crate) struct Status {
    pub(crate) is_connected: bool,
    pub(crate) connections: u64,
    pub(crate) error: Option<String>,
}

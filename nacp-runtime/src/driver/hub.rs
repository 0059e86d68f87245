//! What the driver does only for a hub.

use std::sync::Arc;
use std::time::Instant;

use nacp_jobs::{Effect, Endpoint};

use super::Driver;
use crate::clock::wall_clock_at;
use crate::hub::running;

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
        Effect::HubWrite(changes) => running::spawn_write(driver, changes),
        Effect::HubRead(keys) => running::spawn_read(driver, keys),
        Effect::HubRewound => running::spawn_fence(driver),
        _ => {}
    }
}

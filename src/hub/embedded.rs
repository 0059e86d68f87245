//! What only the app that is a hub can do with it.

use crate::NApp;
use crate::hub::{HubConfig, HubConfigError, HubSchedule, ScheduleError};

/// # This app's own hub
///
/// These need the feature `hub`.
impl NApp {
    /// Replaces the job names, limits, rates, retries, timeouts and schedules of this app's own hub, until it is restarted.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if any of them is invalid, or `lease` or `keep_results` differs.
    #[doc(alias = "reload")]
    pub fn reconfigure_hub(&self, config: HubConfig) -> Result<(), HubConfigError> {
        self.driver().reconfigure_hub(config)
    }

    /// Replaces the [schedules](crate::hub::HubConfig::schedules) of this app's own hub, until it is restarted. Those whose id and
    /// recurrence are unchanged continue as they were.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if a schedule is invalid or this app is not a hub.
    pub fn set_schedules(&self, schedules: Vec<HubSchedule>) -> Result<(), ScheduleError> {
        self.driver().set_schedules(schedules)
    }

    /// Waits until a standby has taken over this hub's store or the store has gone back in time, and this app has
    /// terminated. Start a new hub then. It never completes otherwise. Cancel safe.
    pub async fn fenced(&self) {
        self.driver().fenced().await;
    }
}

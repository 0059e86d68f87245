//! Keeps a dialled app online, until it is disconnected (specification, 4.1.7).

use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use nacp_link::{DialError, Settlement};
use nacp_net::Target;
use nacp_proto::AppId;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::dial::try_addresses;
use super::{Driver, State};
use crate::clock::now;
use crate::dialler::attempt::{Attempt, Credentials, Dial};
use crate::dialler::backoff::{Backoff, random};
use crate::dialler::rests::Rests;
use crate::dialler::round::spread;
use crate::dialler::standing_target::{Forever, Renewal};
use crate::dialler::{Delays, Reconnector};
use crate::sync::wakes::Wakes;

impl Driver {
    pub(crate) fn next_delay(&self, backoff: &mut Backoff) -> Duration {
        backoff.next_delay(self.lock().endpoint.max_redial_delay())
    }

    /// Returns whether an app is online on a connection of its own.
    pub(crate) fn is_connected(&self, app: &AppId) -> bool {
        self.lock().node().apps().here(app).is_some()
    }

    /// Updates a backoff after the end of a connection to `app` that began at `since`.
    pub(crate) fn note_end(&self, backoff: &mut Backoff, app: &AppId, since: Instant) {
        let has_departed = self.lock().node().apps().has_departed(app);
        backoff.handle_end(now().saturating_duration_since(since), has_departed);
    }

    /// `network_changed` must be older than the failed attempt, which may have used the old network.
    pub(crate) async fn back_off(&self, backoff: &mut Backoff, network_changed: Notified<'_>) {
        let delay = self.next_delay(backoff);
        let slept = self.scheduler.enter(async move { sleep(delay).await });
        tokio::select! {
            biased;
            () = network_changed => backoff.reset(),
            // If the runtime has shut down, the next attempt fails as terminated.
            _ = slept => {}
        }
    }

    /// Has the sends that wait for a redial try again.
    pub(crate) fn wake_senders(&self) {
        let senders: Vec<_> = self.lock().pending.senders.wakers().collect();
        senders.into_iter().for_each(Waker::wake);
    }
}

/// A `forever()` that replaces another takes its hold first, so that no request fails in between.
impl State {
    /// Gives an unnamed target its name. Its task would do so too late for a `disconnect` that follows at once.
    pub(super) fn name_forever(&mut self, now: Instant, forever: &Forever, app: &AppId) {
        if let Some(reconnector) = self.dialler.take_unnamed(|it| it.order == forever.order) {
            forever.app.get_or_init(|| app.clone());
            self.endpoint.name_hold(now, forever.hold(), app);
            let loser = self.dialler.keep_revealed(app, reconnector);
            self.end_reconnectors(now, loser);
        }
    }

    pub(super) fn stop_dialling(&mut self, now: Instant, app: &AppId) {
        let stopped = self.dialler.stop(app);
        self.end_reconnectors(now, stopped);
    }

    pub(super) fn stop_all_dialling(&mut self, now: Instant) {
        let stopped = self.dialler.stop_all();
        self.end_reconnectors(now, stopped);
    }

    pub(crate) fn end_reconnectors(
        &mut self,
        now: Instant,
        ended: impl IntoIterator<Item = Reconnector>,
    ) {
        for reconnector in ended {
            if let Some(forever) = &reconnector.forever {
                self.endpoint.end_hold(now, forever.hold());
            }
        }
    }
}

pub(super) fn handle_settled(
    driver: &Arc<Driver>,
    state: &mut State,
    attempt: Arc<Attempt>,
    settlement: &Settlement,
    wakes: &mut Wakes,
) {
    if let Settlement::Connected(app) = settlement {
        state.dialler.handle_connected(app);
        if let Some(forever) = &attempt.forever {
            state.name_forever(now(), forever, app);
        }
        if attempt.leaves_on_drain {
            state.node().draining().leave_on_drain(app);
        }
        keep_online(driver, state, app, &attempt, wakes);
    }
    // After `appId-in-use`, this server is the one that has our session.
    let is_failure = |error: &DialError| {
        !matches!(
            error.as_str(),
            "appId-in-use" | "terminated" | "reauthenticating"
        )
    };
    let has_failed = matches!(settlement, Settlement::DialFailed(error) if is_failure(error));
    // Dropping the attempt can run user code too.
    wakes.call(move || {
        if has_failed {
            attempt.stages.failed();
        }
    });
}

fn keep_online(
    driver: &Arc<Driver>,
    state: &mut State,
    app: &AppId,
    attempt: &Attempt,
    wakes: &mut Wakes,
) {
    let (target, dial) = (attempt.target.clone().expect(app.clone()), attempt.redial());
    let credentials = Credentials::of(&target, &dial);
    if let Some(present) = state.dialler.reconnector(app) {
        let loses_nothing = credentials.cover(present.credentials);
        if let Some(forever) = &present.forever {
            let is_renewal = attempt.reconnect.is_enabled && attempt.has_registered();
            if is_renewal && loses_nothing && forever.is_at(&target) {
                present.credentials = credentials;
                let renewal = Renewal {
                    target,
                    auth: dial.auth,
                    auth_with: dial.auth_with,
                    http_headers_with: dial.http_headers_with,
                };
                let unused = forever.renewal.lock().replace(Box::new(renewal));
                wakes.call(|| drop(unused));
            }
            return;
        }
        // Only the attempt's own register shows that the app admits us without the credential (specification, 4.1.7).
        if attempt.target.app().is_none() && !attempt.has_registered() && !loses_nothing {
            return;
        }
    }
    if !attempt.reconnect.is_enabled {
        return;
    }
    let redial = Box::new(Redial {
        app: app.clone(),
        target,
        dial,
        backoff: Backoff::new(attempt.reconnect),
        reauthentications: state.dialler.reauthentications(),
    });
    let link_changed = Arc::new(Notify::new());
    let task = redial.run(Arc::clone(driver), Arc::clone(&link_changed));
    let is_gateway = state
        .node()
        .apps()
        .here(app)
        .is_some_and(|info| info.is_gateway);
    let reconnector = Reconnector {
        link_changed,
        delays: if is_gateway { Delays::All } else { Delays::Own },
        holds_requests: attempt.reconnect.holds_requests,
        is_logging_in: false,
        credentials,
        forever: None,
        last_attempt: None,
        _task: AbortOnDropHandle::new(
            driver
                .scheduler
                .spawn_boxed(driver.tasks.track_future(task)),
        ),
    };
    state.dialler.keep_online(app.clone(), reconnector);
}

struct Redial {
    app: AppId,
    target: Target,
    dial: Dial,
    backoff: Backoff,
    /// The driver's count before the last attempt.
    reauthentications: u64,
}

impl Redial {
    async fn run(mut self: Box<Self>, driver: Arc<Driver>, link_changed: Arc<Notify>) {
        let mut network_changed = driver.network.notified();
        loop {
            let since = now();
            while driver.is_connected(&self.app) {
                link_changed.notified().await;
            }
            driver.note_end(&mut self.backoff, &self.app, since);
            // The futures are boxed, because there is one such task for each link and it is usually idle.
            loop {
                // A login stays at the address that has the session.
                if self.reauthentications == driver.reauthentications() {
                    Box::pin(driver.back_off(&mut self.backoff, network_changed)).await;
                    spread(&mut self.target, random());
                }
                network_changed = driver.network.notified();
                if Box::pin(self.redial(&driver, &link_changed)).await
                    || driver.is_connected(&self.app)
                {
                    break;
                }
            }
        }
    }

    /// Tries each address, and returns whether one has connected. After a final refusal, waits for new credentials.
    async fn redial(&mut self, driver: &Arc<Driver>, link_changed: &Arc<Notify>) -> bool {
        self.reauthentications = driver.reauthentications();
        let began = now();
        // A link that has worked outlasts a refusal, which may be an outage of the proxy's directory.
        let rests = &mut Rests::default();
        let result = try_addresses(driver, &mut self.target, &self.dial, rests).await;
        if driver.lock().dialler.handle_redialled(&self.app, began) {
            driver.wake_senders();
        }
        let Err(error) = result else {
            self.backoff.is_in_use = false;
            return true;
        };
        tracing::debug!(app = %self.app, %error, "cannot reconnect");
        if !self.backoff.may_heal(&error) {
            tracing::warn!(app = %self.app, %error, "giving up reconnecting");
            self.give_up(driver, link_changed);
            driver.reauthenticated_since(self.reauthentications).await;
        }
        false
    }

    fn give_up(&self, driver: &Arc<Driver>, link_changed: &Arc<Notify>) {
        driver.drive(|state, now| {
            if state.dialler.reauthentications() != self.reauthentications {
                return;
            }
            state.endpoint.handle_refused(now, &self.app);
            // Another thread may just have replaced this task.
            let present = state.dialler.reconnector(&self.app);
            if present.is_some_and(|it| Arc::ptr_eq(&it.link_changed, link_changed)) {
                state.dialler.handle_refused(&self.app);
                state.pending.watched.end(&self.app);
            }
        });
        driver.wake_senders();
    }
}

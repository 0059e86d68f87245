//! Targets that are dialled until `disconnect` or termination (specification, 4.1.8).

use std::any::Any;
use std::sync::Arc;

use nacp_net::Target;
use nacp_proto::AppId;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use super::{Connecting, Warnings};
use crate::clock::{now, sleep_until};
use crate::dialler::attempt::{Credentials, Dial};
use crate::dialler::backoff::{Backoff, random};
use crate::dialler::reconnect::Reconnect;
use crate::dialler::rests::Rests;
use crate::dialler::round::{Round, spread};
use crate::dialler::standing_target::Forever;
use crate::dialler::{Delays, Reconnector};
use crate::driver::Driver;
use crate::driver::dial::{TERMINATED, try_address};
use crate::error::connect::ConnectError;

impl Driver {
    /// Dials and redials a target in the background, until [`disconnect`](Self::disconnect) or termination.
    ///
    /// # Errors
    ///
    /// Fails if the transport finds an address invalid, or the node has ended.
    pub fn connect_forever(
        self: &Arc<Self>,
        target: Target,
        dial: Dial,
    ) -> Result<(), ConnectError> {
        for address in target.addresses() {
            let checked = self.options.transport.check_address(address);
            checked.map_err(ConnectError::Transport)?;
        }
        let task = Task::new(self, target.clone(), dial);
        let (link_changed, forever) = (Arc::clone(&task.link_changed), Arc::clone(&task.forever));
        let hold = forever.hold();
        let credentials = Credentials::of(&target, &task.dial);
        // An unused task is dropped after the lock, because it owns user code.
        let mut task = Some(task);
        self.drive(|state, now| {
            let task = task.take_if(|_| !self.ended.is_cancelled())?;
            let task = self
                .scheduler
                .spawn_boxed(self.tasks.track_future(task.run()));
            let reconnector = Reconnector {
                link_changed,
                delays: Delays::None,
                holds_requests: false,
                is_logging_in: false,
                credentials,
                last_attempt: None,
                forever: Some(forever),
                _task: AbortOnDropHandle::new(task),
            };
            state.endpoint.hold(now, hold, target.app());
            let replaced = state.dialler.keep_forever(&target, reconnector);
            state.end_reconnectors(now, replaced);
            Some(())
        })
        .ok_or(TERMINATED)?;
        // They may have waited for the reconnect task that this one replaces.
        self.wake_senders();
        Ok(())
    }

    /// Returns why [`connect_forever`](Self::connect_forever) has not connected to an app, or else to what may be its gateway, or else
    /// how that app refuses this one through a gateway.
    pub fn connect_error(&self, to: &AppId) -> Option<Arc<ConnectError>> {
        let endpoint = &self.lock().endpoint;
        let Some(error) = endpoint.hold_error(to).cloned() else {
            let why = endpoint.node().apps().refusal_by(to)?;
            return Some(Arc::new(ConnectError::Register(why.into())));
        };
        (error as Arc<dyn Any + Send + Sync>).downcast().ok()
    }
}

struct Task {
    driver: Arc<Driver>,
    forever: Arc<Forever>,
    link_changed: Arc<Notify>,
    target: Target,
    dial: Dial,
    backoff: Backoff,
    rests: Rests,
    /// The driver's count before the last round of attempts.
    reauthentications: u64,
    /// Outlives the endpoint's reference, because dropping an error can run user code, which must not run under the lock.
    reported: Option<Arc<ConnectError>>,
}

impl Task {
    fn new(driver: &Arc<Driver>, mut target: Target, mut dial: Dial) -> Box<Self> {
        if driver.options.exposes_auth {
            target = target.expose_http_headers();
        }
        if target.app().is_none() {
            // It must not get them once it has named itself either.
            (dial.auth, dial.auth_with) = (None, None);
        }
        let forever = Arc::new(Forever::new(&target));
        dial.forever = Some(Arc::clone(&forever));
        Box::new(Self {
            driver: Arc::clone(driver),
            forever,
            link_changed: Arc::default(),
            target,
            backoff: Backoff::new(std::mem::replace(&mut dial.reconnect, Reconnect::OFF)),
            dial,
            rests: Rests::default(),
            reauthentications: 0,
            reported: None,
        })
    }

    // The futures are boxed, because the task is usually idle.
    async fn run(mut self: Box<Self>) {
        let driver = Arc::clone(&self.driver);
        let connecting = Connecting::new(&driver);
        Box::pin(self.connect()).await;
        drop(connecting);
        loop {
            let since = now();
            self.wait_until(|it| !it.is_online()).await;
            if let Some(app) = self.forever.app.get() {
                driver.note_end(&mut self.backoff, app, since);
            }
            // A login stays at the address that has the session.
            if self.reauthentications != driver.reauthentications()
                || !Box::pin(self.pause(driver.network.notified())).await
            {
                Box::pin(self.connect()).await;
            }
        }
    }

    /// Tries until the app is online, on any connection.
    async fn connect(&mut self) {
        let (driver, mut warnings) = (Arc::clone(&self.driver), Warnings::default());
        loop {
            let network_changed = driver.network.notified();
            if self.try_addresses(&mut warnings).await || self.pause(network_changed).await {
                break;
            }
        }
        self.backoff.is_in_use = false;
        self.rests.reset();
        self.reported = None;
    }

    /// Waits for the next attempt. Returns `true` if the app has come online instead.
    async fn pause(&mut self, network_changed: impl Future<Output = ()>) -> bool {
        spread(&mut self.target, random());
        let now = now();
        let until = match self.rests.next_attempt(now, self.target.addresses()) {
            Some(at) if at == now => now.checked_add(self.driver.next_delay(&mut self.backoff)),
            rested => rested,
        };
        tokio::select! {
            biased;
            () = self.wait_until(Self::is_online) => return true,
            () = network_changed => {}
            () = sleep_until(until) => return false,
        }
        self.backoff.reset();
        self.rests.reset();
        false
    }

    /// Tries each address that is not resting. Returns whether the app is online.
    async fn try_addresses(&mut self, warnings: &mut Warnings) -> bool {
        self.renew();
        self.reauthentications = self.driver.reauthentications();
        let (mut round, mut is_refused_by_app) = (Round::default(), false);
        while let Some(turn) = round.next(now(), &mut self.target, &self.rests) {
            let mut target = self.target.clone();
            if let Some(app) = self.forever.app.get() {
                target = target.expect(app.clone());
            }
            let Err(error) = try_address(&self.driver, &target, &self.dial, turn).await else {
                return true;
            };
            warnings.warn(&self.target, &error);
            is_refused_by_app |= !self.backoff.may_heal(&error);
            self.handle_failed(error);
        }
        if (is_refused_by_app || self.resting().all(|is_resting| is_resting))
            && let Some(app) = self.forever.app.get()
        {
            self.driver
                .drive(|state, now| state.endpoint.handle_refused(now, app));
        }
        false
    }

    fn handle_failed(&mut self, error: ConnectError) {
        let address = self.target.address();
        if error.is_refused_password() {
            self.rests.handle_refused_password(address);
        } else if error.is_refusal() {
            self.rests.handle_refused(now(), address, random());
        } else if self.resting().any(|is_resting| is_resting) && self.reported.is_some() {
            // The refusal at the other address is what the user can act on.
            return;
        }
        let (hold, error) = (self.forever.hold(), Arc::new(error));
        (self.driver.lock().endpoint).handle_hold_error(hold, Arc::<ConnectError>::clone(&error));
        self.reported = Some(error);
    }

    /// Adopts the credentials of a later `connect`.
    fn renew(&mut self) {
        let renewal = self.forever.renewal.lock().take();
        if let Some(renewal) = renewal {
            self.target = renewal.target;
            self.dial.auth = renewal.auth;
            self.dial.auth_with = renewal.auth_with;
            self.dial.http_headers_with = renewal.http_headers_with;
        }
    }

    /// Returns for each address whether it is resting.
    fn resting(&self) -> impl Iterator<Item = bool> {
        let addresses = self.target.addresses().iter();
        addresses.map(|address| self.rests.is_resting(now(), address))
    }

    fn is_online(&self) -> bool {
        let app = self.forever.app.get();
        app.is_some_and(|app| self.driver.is_connected(app))
    }

    async fn wait_until(&self, condition: fn(&Self) -> bool) {
        while !condition(self) {
            self.link_changed.notified().await;
        }
    }
}

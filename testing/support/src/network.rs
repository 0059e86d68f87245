//! A network in memory on which each app listens under its name, and can be cut off or throttled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use nacp_net::{Channel, Listener, Stages, Target, Transport, TransportError};
use tokio::sync::Notify;

use crate::faults::{Faults, Flow};
use crate::wire::Wire;

#[derive(Debug, Default)]
pub struct Network {
    wire: Wire,
    isolated: Mutex<BTreeSet<String>>,
    /// The bytes a second of each throttled app.
    speeds: Mutex<BTreeMap<String, u64>>,
    /// The dialling app, the listening app, and the faults between them.
    connections: Mutex<Vec<(String, String, Arc<Faults>)>>,
    changed: Notify,
}

impl Network {
    /// Returns a network whose apps are on different machines. By default they are on one.
    pub fn remote() -> Self {
        Self {
            wire: Wire::remote(),
            ..Self::default()
        }
    }

    /// Closes an app's connections and prevents new ones.
    pub fn isolate(&self, app: &str) {
        self.isolated.lock().unwrap().insert(app.to_owned());
        for (from, to, faults) in &*self.connections.lock().unwrap() {
            if from == app || to == app {
                faults.cut();
            }
        }
    }

    pub fn heal(&self, app: &str) {
        self.isolated.lock().unwrap().remove(app);
        self.changed.notify_waiters();
    }

    /// Discards what an app writes to its current connections.
    pub fn mute(&self, app: &str) {
        for (from, to, faults) in &*self.connections.lock().unwrap() {
            if from == app {
                faults.up(Flow::Swallow);
            } else if to == app {
                faults.down(Flow::Swallow);
            }
        }
    }

    /// Discards everything on an app's current connections, in both directions.
    pub fn freeze(&self, app: &str) {
        self.set_flow(app, Flow::Swallow);
    }

    /// Stops reading an app's current connections at both ends, so that writes block as on a dead TCP path.
    pub fn stall(&self, app: &str) {
        self.set_flow(app, Flow::Hold);
    }

    fn set_flow(&self, app: &str, flow: Flow) {
        for (from, to, faults) in &*self.connections.lock().unwrap() {
            if from == app || to == app {
                faults.both(flow);
            }
        }
    }

    /// Limits an app's current and later connections to so many bytes a second in each direction.
    pub fn throttle(&self, app: &str, speed: u64) {
        self.speeds.lock().unwrap().insert(app.to_owned(), speed);
        for (from, to, faults) in &*self.connections.lock().unwrap() {
            if from == app || to == app {
                faults.slow(speed);
            }
        }
    }

    fn connect(&self, from: &str, to: &str) -> Option<Channel> {
        let isolated = self.isolated.lock().unwrap();
        if isolated.contains(from) || isolated.contains(to) {
            return None;
        }
        let (address, faults) = self.wire.line_to(to);
        let speeds = self.speeds.lock().unwrap();
        if let Some(speed) = speeds.get(from).into_iter().chain(speeds.get(to)).min() {
            faults.slow(*speed);
        }
        let stream = self.wire.connect(&address).ok()?;
        self.connections
            .lock()
            .unwrap()
            .push((from.to_owned(), to.to_owned(), faults));
        Some(self.wire.channel(stream).private())
    }
}

/// One app's access to the network.
#[derive(Debug)]
pub struct Interface {
    pub network: Arc<Network>,
    pub app: String,
}

#[async_trait]
impl Transport for Interface {
    /// Waits instead of failing, which keeps the random reconnect backoff out of short outages.
    async fn dial(&self, target: &Target, _: &Stages) -> Result<Channel, TransportError> {
        loop {
            let changed = self.network.changed.notified();
            if let Some(channel) = self.network.connect(&self.app, target.address()) {
                return Ok(channel);
            }
            changed.await;
        }
    }

    async fn listen(&self, address: &str) -> Result<Box<dyn Listener>, TransportError> {
        let listener = self.network.wire.listen(address).await;
        self.network.changed.notify_waiters();
        listener
    }
}

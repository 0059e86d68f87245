//! An endless backlog of publishes, and requests on the same connection.

use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
};

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::future::BoxFuture;
use rumqttc::{AsyncClient, Incoming, QoS};
use tokio::{sync::oneshot, task::JoinHandle};

use super::{Connection, EVENTS, QUEUE, REQUESTS, RESPONSES};

/// rumqttc's default of 5 s also limits each write, which a slow link can block for longer.
const WRITE_TIMEOUT_S: u64 = 60;

pub struct Backlog {
    flow: SharedFlow,
    task: JoinHandle<Result<()>>,
}

impl Backlog {
    /// Publishes `record` whenever fewer than `window` publishes are unacknowledged.
    pub async fn start(addr: SocketAddr, window: u16, record: Bytes) -> Result<Self> {
        // The client's own limit is out of reach, so that a request never waits for the window.
        let mut connection = Connection::with_window(addr, QUEUE as u16).await?;
        let network = &mut connection.events.network_options;
        network.set_connection_timeout(WRITE_TIMEOUT_S);
        connection.subscribe(RESPONSES).await?;
        let flow = SharedFlow(Arc::new(Mutex::new(Flow {
            client: connection.client.clone(),
            window: window.into(),
            in_flight: VecDeque::new(),
            confirmed: 0,
            callers: VecDeque::new(),
        })));
        let task = tokio::spawn(drain(connection, flow.clone(), record));
        Ok(Backlog { flow, task })
    }

    pub fn call(&self, payload: &Bytes) -> BoxFuture<'static, Result<()>> {
        let ((caller, response), mut flow) = (oneshot::channel(), self.flow.lock());
        flow.callers.push_back(caller);
        let published = flow.publish(REQUESTS, payload);
        Box::pin(async move {
            published?;
            response.await.context("the connection has ended")
        })
    }

    /// Returns how many records the broker has acknowledged.
    pub fn confirmed(&self) -> u64 {
        self.flow.lock().confirmed
    }

    /// Waits for the publishes in flight.
    pub async fn stop(self) -> Result<()> {
        self.flow.lock().window = 0;
        self.task.await?
    }
}

struct Flow {
    client: AsyncClient,
    window: usize,
    /// The topics of the unacknowledged publishes, oldest first.
    in_flight: VecDeque<&'static str>,
    confirmed: u64,
    /// Responses arrive in the order of their requests.
    callers: VecDeque<oneshot::Sender<()>>,
}

impl Flow {
    fn publish(&mut self, topic: &'static str, payload: &Bytes) -> Result<()> {
        self.in_flight.push_back(topic);
        let payload = payload.clone();
        Ok(self
            .client
            .try_publish(topic, QoS::AtLeastOnce, false, payload)?)
    }
}

#[derive(Clone)]
struct SharedFlow(Arc<Mutex<Flow>>);

impl SharedFlow {
    fn lock(&self) -> MutexGuard<'_, Flow> {
        self.0.lock().expect("no holder panics")
    }
}

async fn drain(mut connection: Connection, flow: SharedFlow, record: Bytes) -> Result<()> {
    loop {
        {
            let mut flow = flow.lock();
            while flow.in_flight.len() < flow.window {
                flow.publish(EVENTS, &record)?;
            }
            if flow.in_flight.is_empty() {
                return Ok(());
            }
        }
        let event = connection.wait(Some).await;
        let mut flow = flow.lock();
        match event.inspect_err(|_| flow.callers.clear())? {
            Incoming::PubAck(_) => {
                let topic = flow.in_flight.pop_front();
                flow.confirmed += u64::from(topic == Some(EVENTS));
            }
            Incoming::Publish(_) => {
                let caller = flow.callers.pop_front().context("a response too many")?;
                // A caller only leaves when its cell has failed.
                let _ = caller.send(());
            }
            _ => {}
        }
    }
}

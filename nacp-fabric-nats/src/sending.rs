//! The task that publishes frames.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_nats::Client;
use async_nats::connection::State;
use nacp::proto::ChunkSize;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use crate::schedule::Schedule;

/// The size limit of a frame. A slow path must carry one well within the ping timeout.
const FRAME_BYTES: u32 = 64 << 10;

const TICK: Duration = Duration::from_secs(1);

/// A handle to the task, which ends after the last handle is dropped.
#[derive(Clone)]
pub(crate) struct Publisher {
    schedule: Arc<Mutex<Schedule>>,
    wake: mpsc::Sender<()>,
}

impl Publisher {
    pub(crate) fn spawn(client: Client) -> Self {
        let (schedule, (wake, woken)) = (Arc::default(), mpsc::channel(1));
        tokio::spawn(publish(client, Arc::clone(&schedule), woken));
        Self { schedule, wake }
    }

    /// Changes the schedule and wakes the task.
    pub(crate) fn update<R>(&self, change: impl FnOnce(&mut Schedule, Instant) -> R) -> R {
        let result = change(&mut lock(&self.schedule), Instant::now());
        // A full channel already holds a wake-up.
        let _ = self.wake.try_send(());
        result
    }
}

async fn publish(client: Client, schedule: Arc<Mutex<Schedule>>, mut woken: mpsc::Receiver<()>) {
    let mut tick = Instant::now();
    loop {
        let now = Instant::now();
        if now >= tick {
            lock(&schedule).tick(now);
            tick = now + TICK;
        }
        let next = lock(&schedule).pop(now, frame_size(&client));
        let Some((route, payload)) = next else {
            if timeout_at(tick, woken.recv()).await == Ok(None) {
                return;
            }
            continue;
        };
        // A disconnected client would buffer frames that the apps retransmit anyway.
        if client.connection_state() == State::Connected
            && let Err(error) = client
                .publish_with_reply(route.to, route.from, payload)
                .await
        {
            tracing::warn!(%error, "cannot publish to NATS");
        }
    }
}

fn frame_size(client: &Client) -> ChunkSize {
    let limit = u32::try_from(client.max_payload()).unwrap_or(FRAME_BYTES);
    ChunkSize::new(limit.min(FRAME_BYTES)).unwrap_or(ChunkSize::NATIVE)
}

fn lock(schedule: &Mutex<Schedule>) -> MutexGuard<'_, Schedule> {
    schedule.lock().unwrap_or_else(PoisonError::into_inner)
}

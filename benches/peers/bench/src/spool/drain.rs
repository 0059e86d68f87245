//! Delivering a backlog through a window, on loopback and over a long round trip.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use bytes::Bytes;

use super::{
    Metrics, Outbox, PAYLOAD,
    nacp::{FILLING_SENDERS, Sender},
};
use crate::{
    cells::Workload,
    measure::now_ns,
    peers::{Peer, mqtt::Publisher},
    proxy::delayed,
    workload::{Setup, all_received, per_second},
};

/// The spool's default, which MQTT gets too.
const WINDOW: u16 = 256;
const ROUND_TRIP: Duration = Duration::from_millis(100);
const NEAR_RECORDS: u64 = 1_000_000;
const DISTANT_WINDOWS: u64 = 50;
const SUBSCRIBED_RECORDS: u64 = 200_000;

/// Where a cell sends how many records.
struct Route {
    addr: SocketAddr,
    records: u64,
    is_distant: bool,
}

impl Route {
    async fn of(workload: Workload, setup: &Setup) -> Result<Self> {
        Ok(match workload {
            Workload::D4 => Route {
                addr: delayed(setup.server.addr, ROUND_TRIP)?,
                records: setup.scaled(DISTANT_WINDOWS) * u64::from(WINDOW),
                is_distant: true,
            },
            _ => Route {
                addr: setup.server.addr,
                records: setup.scaled(NEAR_RECORDS),
                is_distant: false,
            },
        })
    }

    fn metrics(&self, took: Duration) -> Metrics {
        let rate = per_second(self.records, took);
        vec![if self.is_distant {
            let windows = rate / f64::from(WINDOW) * ROUND_TRIP.as_secs_f64();
            ("windows", windows)
        } else {
            ("records_s", rate)
        }]
    }
}

/// Times a spool that was filled offline, from the connection until it is empty.
pub async fn nacp(workload: Workload, mut setup: Setup) -> Result<Metrics> {
    let route = Route::of(workload, &setup).await?;
    let folder = tempfile::tempdir()?;
    let mut sender = Sender::open(folder.path()).await?;
    sender.fill(route.records, FILLING_SENDERS).await?;
    sender.app.connect(route.addr).await?;
    let start = Instant::now();
    sender.empty().await?;
    let took = start.elapsed();
    sender.close().await?;
    let (sent, handled) = (route.records, setup.server.received_of(0)?.count);
    ensure!(handled == sent, "{handled} calls for {sent} records");
    Ok(route.metrics(took))
}

/// Times publishes from memory to a topic without subscribers, until the broker's last PUBACK.
pub async fn mqtt(workload: Workload, mut setup: Setup) -> Result<Metrics> {
    let route = Route::of(workload, &setup).await?;
    let mut publisher = Publisher::with_window(route.addr, WINDOW).await?;
    let (payload, start) = (Bytes::from_static(&PAYLOAD), Instant::now());
    publisher
        .pipeline(route.records, WINDOW.into(), &payload)
        .await?;
    let mut metrics = route.metrics(start.elapsed());
    if !route.is_distant {
        let rate = subscribed(&mut setup, publisher, &payload).await?;
        metrics.push(("subscribed_s", rate));
    }
    Ok(metrics)
}

/// Returns the rate at which publishes reach a subscriber in a third process.
async fn subscribed(setup: &mut Setup, mut publisher: Publisher, payload: &Bytes) -> Result<f64> {
    let count = setup.scaled(SUBSCRIBED_RECORDS);
    setup.server.received_of(count)?;
    let start_ns = now_ns();
    publisher.publish(count, payload).await?;
    let received = all_received(count, || setup.server.received_of(count)).await?;
    ensure!(received.count == count, "the subscriber missed messages");
    let took = Duration::from_nanos(received.last_ns.saturating_sub(start_ns));
    Ok(per_second(count, took))
}

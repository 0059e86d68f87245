//! BullMQ: Redis with `appendfsync always` or PostgreSQL, a worker process and a submitting process.

use std::process::Command;

use anyhow::Result;
use serde::de::DeserializeOwned;

use super::{Load, Metrics, http};
use crate::{
    cells::{BrokerKind, PeerId},
    children::{Broker, Guard},
};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../bullmq/jobs.js");

/// Starts the queue, its worker and a process in `role`. Returns what that prints, and the processes.
fn start<T: DeserializeOwned>(
    peer: PeerId,
    load: Load,
    role: &str,
) -> Result<(T, impl use<T> + Sized)> {
    let (kind, scheme) = match peer {
        PeerId::BullmqPostgres => (BrokerKind::Postgres, "postgres://postgres@"),
        _ => (BrokerKind::Redis, "redis://"),
    };
    let server = Broker::start(kind)?;
    let (url, load) = (
        format!("{scheme}{}", server.addr),
        serde_json::to_string(&load)?,
    );
    let node = |role| {
        let mut command = Command::new("node");
        command.args([SCRIPT, role, &url, &load]);
        command
    };
    let (worker, _) = Guard::spawn_and_read::<bool>(&mut node("work"))?;
    let (caller, printed) = Guard::spawn_and_read(&mut node(role))?;
    Ok((printed, (caller, worker, server)))
}

pub(super) fn run(peer: PeerId, load: Load) -> Result<Metrics> {
    let (rate, _processes) = start(peer, load, "submit")?;
    Ok(vec![("jobs_s", rate)])
}

pub(super) async fn run_over_http(peer: PeerId, load: Load) -> Result<Metrics> {
    let (port, _processes) = start(peer, load, "serve")?;
    http::measure(([127, 0, 0, 1], port).into(), load).await
}

//! BullMQ: Redis with `appendfsync always` or PostgreSQL, a worker process and a submitting process.

use std::process::Command;

use anyhow::Result;

use super::{Load, Metrics};
use crate::{
    cells::{BrokerKind, PeerId},
    children::{Broker, Guard},
};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../bullmq/jobs.js");

pub(super) fn run(peer: PeerId, load: Load) -> Result<Metrics> {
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
    let (_worker, _) = Guard::spawn_and_read::<bool>(&mut node("work"))?;
    let (_caller, rate) = Guard::spawn_and_read(&mut node("submit"))?;
    Ok(vec![("jobs_s", rate)])
}

//! BullMQ: Redis with `appendfsync always`, a worker process and a submitting process.

use std::process::Command;

use anyhow::Result;

use super::{Load, Metrics};
use crate::children::{Broker, BrokerKind, Guard};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../bullmq/jobs.js");

pub(super) fn run(load: Load) -> Result<Metrics> {
    let redis = Broker::start(BrokerKind::Redis)?;
    let (port, load) = (redis.addr.port().to_string(), serde_json::to_string(&load)?);
    let node = |role| {
        let mut command = Command::new("node");
        command.args([SCRIPT, role, &port, &load]);
        command
    };
    let (_worker, _) = Guard::spawn_and_read::<bool>(&mut node("work"))?;
    let (_caller, rate) = Guard::spawn_and_read(&mut node("submit"))?;
    Ok(vec![("jobs_s", rate)])
}

//! A spool in a process of its own, whose memory and CPU time can be measured, and which can be killed.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::nacp::Sender;
use crate::{children::Piped, runtime::Flavor};

/// The process answers each with the number of records in its spool.
#[derive(Serialize, Deserialize)]
pub enum Order {
    Connect(SocketAddr),
    Send { count: u64, senders: u64 },
    Count,
}

pub struct Agent {
    pub process: Piped,
    /// How long it took to start the runtime and the app, and to open the spool.
    pub opening: Duration,
}

impl Agent {
    pub fn start(folder: &Path, flavor: Flavor) -> Result<Self> {
        let folder = folder.to_str().context("TMPDIR is not UTF-8")?;
        let mut process = Piped::spawn(&["agent", folder, "--rt", flavor.name()])?;
        Ok(Agent {
            opening: process.read()?,
            process,
        })
    }

    /// Returns the number of records in the spool after the order.
    pub fn order(&mut self, order: Order) -> Result<u64> {
        self.process.ask(&order)
    }
}

/// Opens the spool in `folder`, and follows the orders on standard input.
pub fn main(folder: PathBuf, flavor: Flavor) -> Result<()> {
    let start = Instant::now();
    let (sender, runtime) = flavor.detach(async move { Sender::open(&folder).await })?;
    println!("{}", serde_json::to_string(&start.elapsed())?);
    for line in io::stdin().lines() {
        match serde_json::from_str(&line?)? {
            Order::Connect(addr) => {
                runtime.block_on(async { sender.app.connect(addr).await })?;
            }
            Order::Send { count, senders } => runtime.block_on(sender.fill(count, senders))?,
            Order::Count => {}
        }
        println!("{}", sender.spool.status().records);
    }
    Ok(())
}

//! The Rust side of `../python/wide.py`: a server, and a client that does the work of each cell.

mod client;
mod server;

use std::time::Duration;
use std::{env, fs};

use anyhow::{Result, bail};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Author {
    name: String,
    is_verified: bool,
}

#[derive(Clone, Serialize, Deserialize)]
struct Comment {
    id: String,
    author: Author,
    posted_at: u64,
    text: String,
    tags: Vec<String>,
    reply_to: Option<i32>,
}

/// Asks the server to send these comments so many times.
#[derive(Clone, Serialize, Deserialize)]
struct Order {
    comments: Vec<Comment>,
    count: u32,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    match &Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["nacp", address] => server::nacp(address).await,
        ["http", address] => server::http(address).await,
        ["measure", address, feature, order, seconds] => {
            let order = serde_json::from_slice(&fs::read(order)?)?;
            let time = Duration::try_from_secs_f64(seconds.parse()?)?;
            println!("{}", client::rate(address, feature, &order, time).await?);
            Ok(())
        }
        _ => bail!("usage: wide nacp|http ADDRESS, or wide measure ADDRESS FEATURE FILE SECONDS"),
    }
}

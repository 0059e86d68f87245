//! The Rust side of `../python/wide.py` and `../js/main.js`: a server, and a client that does the work of each cell.

mod client;
mod server;

use std::iter::repeat_n;
use std::time::Duration;
use std::{env, io};

use anyhow::{Result, bail};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Author {
    name: String,
    #[serde(alias = "isVerified")]
    is_verified: bool,
}

#[derive(Clone, Serialize, Deserialize)]
struct Comment {
    id: String,
    author: Author,
    #[serde(alias = "postedAt")]
    posted_at: u64,
    text: String,
    tags: Vec<String>,
    #[serde(alias = "replyTo")]
    reply_to: Option<i32>,
}

/// Asks the server to send these comments so many times.
#[derive(Clone, Serialize, Deserialize)]
struct Order {
    comments: Vec<Comment>,
    count: u32,
}

/// Asks for so many chunks of bytes, or sends them.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Chunks {
    size: usize,
    count: u32,
}

impl Chunks {
    fn iter(self) -> impl Iterator<Item = Bytes> {
        repeat_n(Bytes::from(vec![7; self.size]), self.count as usize)
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    match &Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["nacp", address] => server::nacp(address).await,
        ["http", address] => server::http(address).await,
        ["worker", hub] => server::worker(hub).await,
        ["measure", address, feature, seconds, width] => {
            let input = io::read_to_string(io::stdin())?;
            let time = Duration::try_from_secs_f64(seconds.parse()?)?;
            let rate = client::rate(address, feature, &input, time, width.parse()?).await?;
            println!("{rate}");
            Ok(())
        }
        _ => bail!(
            "usage: wide nacp|http ADDRESS, wide worker HUB, or wide measure ADDRESS FEATURE SECONDS WIDTH < INPUT"
        ),
    }
}

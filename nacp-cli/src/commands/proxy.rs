//! A TCP proxy that injects network faults.

mod faults;
mod pipe;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use nacp::transport::deadline::timeout;
use nacp::transport::{Address, Options, bind, connect};
use serde::Serialize;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::client::dial::CONNECT_TIMEOUT;
use crate::client::target::{address_to_dial, address_to_listen_on};
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::keys::{Keys, next_key};
use crate::ui::output::Output;
use crate::value::duration::duration;
use faults::Faults;
use pipe::{Ended, Line};

const EXAMPLES: &str = "\
Examples:
  nacp-cli proxy 127.0.0.1:7421 127.0.0.1:7420 --delay 50ms
  nacp-cli proxy 127.0.0.1:7421 host:7420 --cut-after 10s
  nacp-cli proxy 127.0.0.1:7421 host:7420 --slow 64000

Point clients at the first address instead of the second. In a terminal, c
closes all connections, b toggles silently dropping all data, and d and s toggle
--delay and --slow.";

/// Inject network faults: latency, disconnects, black holes, throttling
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct ProxyArgs {
    /// Listen address; 0 picks a free port
    #[arg(value_name = "LISTEN", value_parser = address_to_listen_on)]
    pub(crate) listen: Address,

    /// Address to forward to
    #[arg(id = "place", value_name = "HOST:PORT", value_parser = address_to_dial)]
    pub(crate) target: Address,

    /// Upstream connect timeout [default: 5s]
    #[arg(long, env = "NACP_CONNECT_TIMEOUT", hide_env = true, value_name = "TIME", value_parser = duration)]
    pub(crate) connect_timeout: Option<Duration>,

    /// Latency to add in each direction
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) delay: Option<Duration>,

    /// Close each connection after TIME
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) cut_after: Option<Duration>,

    /// Silently drop all data after TIME
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) blackhole_after: Option<Duration>,

    /// Limit each direction to BYTES per second
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) slow: Option<u32>,

    /// Listen beyond loopback, although the target takes every client for this machine
    #[arg(long, hide_short_help = true)]
    pub(crate) everybody: bool,
}

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Record {
    Listening {
        address: String,
        target: String,
    },
    Opened {
        connection: u64,
        peer: String,
    },
    Closed {
        connection: u64,
        why: &'static str,
        sent: u64,
        received: u64,
    },
}

/// Before the next connection is accepted, when the last could not be for want of descriptors.
const PAUSE: Duration = Duration::from_millis(50);

/// News of connections that are not read yet.
const NEWS: usize = 256;

pub(crate) async fn run(
    args: ProxyArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let listener = listen(&args.listen).await?;
    let local = listener
        .local_addr()
        .map_err(|error| Failure::local("listen", error.to_string()))?;
    if !args.everybody && !local.ip().to_canonical().is_loopback() {
        let message = format!(
            "refusing to listen on `{local}`, since the target would take every client for this machine"
        );
        return Err(Failure::usage(message)
            .hint("bind to loopback, or admit any client with --everybody")
            .into());
    }
    output.human(Address::from(local))?;
    let listening = Record::Listening {
        address: Address::from(local).to_string(),
        target: args.target.to_string(),
    };
    output.record("proxy-event", listening)?;
    let (faults, watched) = watch::channel(Faults::new(&args));
    let (sender, mut news) = mpsc::channel(NEWS);
    let accepting = accept_all(listener, Arc::new(args), watched, sender);
    let mut accepting = std::pin::pin!(accepting);
    let mut keys = Keys::listen();
    if keys.is_some() {
        output
            .notes()
            .note("keys: c cut, b black hole, d delay, s slow");
    }
    loop {
        tokio::select! {
            biased;
            () = interrupt.times(1) => return Err(Failure::interrupted("proxy").into()),
            Some(record) = news.recv() => tell(&record, output)?,
            key = next_key(&mut keys) => {
                let mut now = None;
                faults.send_modify(|faults| now = faults.press(key));
                if let Some(now) = now {
                    output.notes().note(now);
                }
            }
            () = &mut accepting => {}
        }
    }
}

async fn listen(address: &Address) -> Result<TcpListener, Failure> {
    let failure =
        |error: String| Failure::local("listen", format!("cannot listen on {address}: {error}"));
    bind(address)
        .await
        .map_err(|error| failure(error.to_string()))
}

async fn accept_all(
    listener: TcpListener,
    args: Arc<ProxyArgs>,
    faults: watch::Receiver<Faults>,
    news: mpsc::Sender<Record>,
) {
    let mut connection = 0;
    loop {
        // What goes wrong with one connection is no concern of the others.
        let Ok((stream, peer)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        connection += 1;
        let (args, faults, news) = (Arc::clone(&args), faults.clone(), news.clone());
        tokio::spawn(async move {
            carry(connection, stream, peer, &args, faults, &news).await;
        });
    }
}

async fn carry(
    connection: u64,
    near: TcpStream,
    peer: SocketAddr,
    args: &ProxyArgs,
    faults: watch::Receiver<Faults>,
    news: &mpsc::Sender<Record>,
) {
    let peer = peer.to_string();
    // Nobody listens any more when the program ends.
    let _ = news.send(Record::Opened { connection, peer }).await;
    let limit = args.connect_timeout.unwrap_or(CONNECT_TIMEOUT);
    let options = Options::default().connect_timeout(limit);
    let ended = match timeout(limit, connect(&args.target, &options)).await {
        Ok(Ok(far)) => Line { near, far, faults }.carry(args).await,
        Ok(Err(_)) | Err(_) => Ended::unreachable(),
    };
    let Ended {
        why,
        sent,
        received,
    } = ended;
    let closed = Record::Closed {
        connection,
        why,
        sent,
        received,
    };
    let _ = news.send(closed).await;
}

fn tell(record: &Record, output: &mut Output) -> std::io::Result<()> {
    if output.is_human() {
        match record {
            Record::Listening { .. } => {}
            Record::Opened { connection, peer } => {
                output
                    .notes()
                    .note(format_args!("#{connection} opened by {peer}"));
            }
            Record::Closed {
                connection,
                why,
                sent,
                received,
            } => output.notes().note(format_args!(
                "#{connection} {why}; {sent} bytes sent, {received} received"
            )),
        }
    }
    output.record("proxy-event", record)
}

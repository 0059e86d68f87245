//! A gateway for production: it says what it does in a file, and ends and reloads as services do.

mod config;
mod entrance;
mod metrics;
mod nats;

use std::io;
use std::path::Path;
use std::time::Duration;

use nacp::{Builder, NApp};
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::args::GatewayArgs;
use crate::failure::{Failure, Stop};
use crate::http;
use crate::interrupt::Interrupt;
use crate::output::Output;

use config::Config;
use entrance::Entrance;

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Record<'a> {
    Listening {
        app: &'a str,
        addresses: Vec<String>,
        metrics: Option<String>,
    },
    Reloaded {
        failure: Option<&'a str>,
    },
}

#[derive(Serialize)]
struct Checked {
    listen: Vec<String>,
}

/// How long the end may take: apps are told, and what they have sent is passed on.
const PARTING: Duration = Duration::from_secs(5);

pub(crate) async fn run(
    args: GatewayArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let config = Config::load(args.config.as_deref())?;
    let entrance = Entrance::new(config.doors()?);
    if args.check {
        let listen = config.listen.iter().map(ToString::to_string).collect();
        output.word("the file is good")?;
        return Ok(output.document("gateway", Checked { listen }, None)?);
    }
    let mut hangup = Hangup::listen().map_err(|error| failure("signals", &error))?;
    let metrics = match config.metrics {
        Some(addr) => {
            let listener = TcpListener::bind(addr).await;
            let listener = listener.map_err(|error| failure("metrics", &error))?;
            Some((listener, metrics::kept()?))
        }
        None => None,
    };
    let node = interrupt
        .guard("start", started(&config, entrance.clone()))
        .await?;
    let at = metrics
        .as_ref()
        .and_then(|(listener, _)| listener.local_addr().ok());
    let listening = Record::Listening {
        app: node.app_id().as_str(),
        addresses: node.listen_addresses().to_vec(),
        metrics: at.map(|addr| format!("http://{addr}/metrics")),
    };
    for address in node.listen_addresses() {
        output.human(format_args!("{}@{address}", node.app_id()))?;
    }
    output.record("gateway-event", listening)?;
    let serving = async {
        match metrics {
            Some((listener, kept)) => http::serve(listener, metrics::answers(&node, kept)).await,
            None => std::future::pending().await,
        }
    };
    tell_system(&State::Ready);
    let reloading = async {
        loop {
            hangup.recv().await;
            tell_system(&State::Reloading);
            let reloaded = reload(args.config.as_deref(), &config, &entrance);
            tell_system(&State::Ready);
            let failure = reloaded
                .as_ref()
                .err()
                .map(|failure| failure.message.as_str());
            match &failure {
                Some(why) => output
                    .notes()
                    .note(format_args!("goes on as before: {why}")),
                None => output.notes().note("has read its file again"),
            }
            output.record("gateway-event", Record::Reloaded { failure })?;
        }
    };
    let ended: io::Result<()> = tokio::select! {
        biased;
        () = interrupt.times(1) => Ok(()),
        () = serving => Ok(()),
        ended = reloading => ended,
    };
    tell_system(&State::Stopping);
    tokio::select! {
        _ = timeout(PARTING, node.terminate()) => {}
        () = interrupt.times(2) => {}
    }
    node.terminate_now();
    Ok(ended?)
}

async fn started(config: &Config, entrance: Entrance) -> Result<NApp, Failure> {
    let mut builder: Builder = NApp::builder(config.name.clone())
        .gateway()
        .tls(config.tls())
        .policy(entrance);
    for place in &config.listen {
        builder = builder.listen(place);
    }
    if let Some(bytes) = config.memory_max {
        builder = builder.memory_max(bytes);
    }
    if let Some(grace) = config.grace {
        builder = builder.reconnect_grace(grace);
    }
    if let Some(network) = &config.nats {
        builder = builder.fabric(network.join(&config.folder).await?);
    }
    let started = builder.start().await;
    started.map_err(|error| Failure::local("listen", error.to_string()))
}

/// Takes over from the file who may come in.
fn reload(path: Option<&Path>, running: &Config, entrance: &Entrance) -> Result<(), Failure> {
    let config = Config::load(path)?;
    if !config.differs_in_doors_only(running) {
        let message = "only [apps], [tls] and everybody change without a restart";
        return Err(Failure::usage(message.to_owned()));
    }
    entrance.change(config.doors()?);
    Ok(())
}

fn failure(stage: &'static str, error: &io::Error) -> Failure {
    Failure::local(stage, error.to_string())
}

/// What systemd is told.
enum State {
    Ready,
    Reloading,
    Stopping,
}

#[cfg(unix)]
fn tell_system(state: &State) {
    use sd_notify::NotifyState;
    let told = match state {
        State::Ready => sd_notify::notify(&[NotifyState::Ready]),
        State::Stopping => sd_notify::notify(&[NotifyState::Stopping]),
        State::Reloading => NotifyState::monotonic_usec_now()
            .and_then(|now| sd_notify::notify(&[NotifyState::Reloading, now])),
    };
    if let Err(error) = told {
        tracing::warn!(%error, "cannot tell systemd");
    }
}

#[cfg(not(unix))]
fn tell_system(_: &State) {}

/// The wish to read the file again.
#[cfg(unix)]
struct Hangup(tokio::signal::unix::Signal);

#[cfg(unix)]
impl Hangup {
    fn listen() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        signal(SignalKind::hangup()).map(Self)
    }

    async fn recv(&mut self) {
        if self.0.recv().await.is_none() {
            std::future::pending().await
        }
    }
}

#[cfg(not(unix))]
struct Hangup;

#[cfg(not(unix))]
impl Hangup {
    #[expect(
        clippy::unnecessary_wraps,
        reason = "as on the systems that can refuse"
    )]
    fn listen() -> io::Result<Self> {
        Ok(Self)
    }

    async fn recv(&mut self) {
        std::future::pending().await
    }
}

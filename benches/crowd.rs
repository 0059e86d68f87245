//! Measures the memory, CPU time and call latency of a gateway with many idle links, against a NATS
//! server with as many connections.
//!
//!     cargo bench -p nacp-fabric-nats --bench crowd
#![expect(clippy::print_stdout, reason = "its output is its purpose")]

use std::error::Error;
use std::fs;
use std::process::Stdio;
use std::time::Duration;

use async_nats::Client;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use nacp::{HandlerError, NApp};
use nacp_fabric_nats::{Nats, Servers};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// Connections that are made at once.
const AT_ONCE: usize = 64;

/// How much is done: all of it, or enough to see that it works.
struct Size {
    links: usize,
    calls: usize,
    idle: Duration,
}

#[tokio::main]
async fn main() -> Outcome<()> {
    if !cfg!(target_os = "linux") {
        return Err("this benchmark needs Linux, because it reads /proc".into());
    }
    if std::env::var_os("NACP_GATEWAY").is_some() {
        return gateway().await;
    }
    let is_test = std::env::args().any(|arg| arg == "--test");
    let size = if is_test {
        Size {
            links: 20,
            calls: 20,
            idle: Duration::from_millis(100),
        }
    } else {
        Size {
            links: 10_000,
            calls: 10_000,
            idle: Duration::from_secs(120),
        }
    };
    println!("{} idle links", size.links);
    of_gateway(&size).await?;
    let (server, at) = nats_server()?;
    of_nats(&size, &server, &at).await?;
    across(&size, &at).await
}

async fn gateway() -> Outcome<()> {
    let mut gateway = NApp::builder("gateway").gateway().listen("127.0.0.1:0");
    if let Ok(nats) = std::env::var("NACP_NATS") {
        gateway = gateway.fabric(Nats::connect(Servers::new([nats])?, "bench").await?);
    }
    let gateway = gateway.start().await?;
    println!("{}", gateway.listen_addrs()[0]);
    std::future::pending().await
}

/// A gateway as a process of its own, and what to connect to.
async fn start_gateway(nats: Option<&str>) -> Outcome<(Child, String)> {
    let mut command = Command::new(std::env::current_exe()?);
    command.envs(nats.map(|nats| ("NACP_NATS", nats)));
    let command = command.env("NACP_GATEWAY", "1").stdout(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn()?;
    let told = child.stdout.take().ok_or("no output")?;
    let listens = BufReader::new(told).lines().next_line().await?;
    let listens = listens.ok_or("no gateway")?;
    Ok((child, format!("gateway@{listens}")))
}

/// A worker at one gateway, and a caller at another or the same.
async fn pair(of_worker: &str, of_caller: &str) -> Outcome<(NApp, NApp)> {
    let double = async |n: u32| Ok::<_, HandlerError>(2 * n);
    let worker = NApp::builder("worker")
        .ability("double", double)
        .start()
        .await?;
    let caller = NApp::builder("caller").start().await?;
    worker.connect(of_worker).await?;
    caller.connect(of_caller).await?;
    Ok((worker, caller))
}

async fn call(caller: &NApp) -> Outcome<()> {
    caller.request::<u32>("worker", "double", &1).await?;
    Ok(())
}

async fn of_gateway(size: &Size) -> Outcome<()> {
    let (child, at) = start_gateway(None).await?;
    let (_worker, caller) = pair(&at, &at).await?;
    measure(
        "gateway",
        size,
        &child,
        async || call(&caller).await,
        connect_to(&at),
    )
    .await
}

/// How long a call takes from one gateway to another, and what the apps of one cost the other.
async fn across(size: &Size, nats: &str) -> Outcome<()> {
    let (_one, at_one) = start_gateway(Some(nats)).await?;
    let (two, at_two) = start_gateway(Some(nats)).await?;
    let two = two.id().ok_or("the gateway has ended")?;
    let (_worker, caller) = pair(&at_one, &at_two).await?;
    call(&caller).await?;
    let took = latency(size, &async || call(&caller).await).await?;
    let before = memory(two)?;
    let crowd = crowd(size, &connect_to(&at_one)).await?;
    sleep(size.idle / 10).await;
    let held = memory(two)?.saturating_sub(before);
    println!(
        "by two gateways and NATS: a call takes {:?} ({:?}); an app costs the other gateway {} bytes",
        took[0],
        took[1],
        1024 * held / size.links as u64
    );
    drop(crowd);
    Ok(())
}

/// Connects one idle app after another.
fn connect_to(at: &str) -> impl AsyncFn(usize) -> Outcome<NApp> {
    async move |n| {
        let app = NApp::builder(format!("idle-{n}")).start().await?;
        app.connect(at).await?;
        Ok(app)
    }
}

async fn crowd<T>(size: &Size, connect: &impl AsyncFn(usize) -> Outcome<T>) -> Outcome<Vec<T>> {
    let connecting = stream::iter(0..size.links).map(|n| connect(n));
    connecting.buffer_unordered(AT_ONCE).try_collect().await
}

fn nats_server() -> Outcome<(Child, String)> {
    let port = std::net::TcpListener::bind("127.0.0.1:0")?
        .local_addr()?
        .port();
    let path = std::env::var("PATH")?;
    let child = Command::new("nats-server")
        .env("PATH", format!("{path}:/usr/sbin"))
        .args(["-a", "127.0.0.1", "-p", &port.to_string()])
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    Ok((child, format!("127.0.0.1:{port}")))
}

async fn of_nats(size: &Size, server: &Child, at: &str) -> Outcome<()> {
    let connected = async || -> Outcome<Client> {
        let options = async_nats::ConnectOptions::new().retry_on_initial_connect();
        Ok(options.connect(at).await?)
    };
    let (worker, caller) = (connected().await?, connected().await?);
    let mut asked = worker.subscribe("worker").await?;
    let replier = worker.clone();
    tokio::spawn(async move {
        while let Some(message) = asked.next().await {
            if let Some(reply) = message.reply {
                let _ = replier.publish(reply, message.payload).await;
            }
        }
    });
    // `flush` only writes. A round trip on the same connection shows that the server has the subscription.
    worker.request("worker", "1".into()).await?;
    let call = async || {
        caller.request("worker", "1".into()).await?;
        Ok(())
    };
    let connect = async |n: usize| {
        let client = connected().await?;
        let subscriber = client.subscribe(format!("idle-{n}")).await?;
        client.flush().await?;
        Ok((client, subscriber))
    };
    measure("nats-server", size, server, call, connect).await
}

async fn measure<T>(
    name: &str,
    size: &Size,
    server: &Child,
    call: impl AsyncFn() -> Outcome<()>,
    connect: impl AsyncFn(usize) -> Outcome<T>,
) -> Outcome<()> {
    let id = server.id().ok_or("the server has ended")?;
    let alone = latency(size, &call).await?;
    let before = memory(id)?;
    let start = Instant::now();
    let crowd = crowd(size, &connect).await?;
    let took = start.elapsed();
    // What connecting has left to do is done.
    sleep(size.idle / 10).await;
    let held = memory(id)?.saturating_sub(before);
    let (worked, start) = (cpu(id)?, Instant::now());
    sleep(size.idle).await;
    let worked = cpu(id)?.saturating_sub(worked).as_secs_f64() / start.elapsed().as_secs_f64();
    let together = latency(size, &call).await?;
    println!(
        "{name}: {} KiB a link, {:.2} % of a core for all, connected in {took:.1?}; a call takes {:?} ({:?}), alone {:?} ({:?})",
        held / size.links as u64,
        100.0 * worked,
        together[0],
        together[1],
        alone[0],
        alone[1],
    );
    drop(crowd);
    Ok(())
}

/// The median of calls one after another, and what one in a hundred takes longer than.
async fn latency(size: &Size, call: &impl AsyncFn() -> Outcome<()>) -> Outcome<[Duration; 2]> {
    let mut took = Vec::with_capacity(size.calls);
    for _ in 0..size.calls {
        let start = Instant::now();
        call().await?;
        took.push(start.elapsed());
    }
    took.sort_unstable();
    Ok([took[took.len() / 2], took[took.len() * 99 / 100]])
}

/// What a process has in memory, in KiB.
fn memory(id: u32) -> Outcome<u64> {
    let status = fs::read_to_string(format!("/proc/{id}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next());
    Ok(kib.ok_or("no memory is told")?.parse()?)
}

/// How long a process has computed.
fn cpu(id: u32) -> Outcome<Duration> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat"))?;
    let (_, fields) = stat.rsplit_once(')').ok_or("no time is told")?;
    let ticks = fields.split_whitespace().skip(11).take(2);
    let ticks = ticks.map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    // Linux counts hundredths of a second.
    Ok(Duration::from_millis(10 * ticks))
}

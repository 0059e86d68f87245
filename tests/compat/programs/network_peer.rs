//! The library's apps in the network that `interop/upgrade.rs` upgrades: a worker with a store, a hub behind the gateway, and callers.
//!
//! It runs in the network's folder, and prints its gateway's address. Then it reads one command per line, and replies with one line.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::time::Duration;
use std::{env, process};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use nacp::auth::{Admission, Allowed, Applicant, Grants};
use nacp::hub::HubConfig;
use nacp::store::JobStore;
use nacp::{Builder, HandlerError, Job, JobContext, NApp, RequestError};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::watch;
use tokio::time::sleep;

const SERVERS: [&str; 3] = ["store", "queue", "hub"];

/// The hub behind the gateway must not take the worker with a store for one of its own.
fn job_name(server: &str) -> &'static str {
    if server == "store" { "stored" } else { "work" }
}

/// The release needs these calls, and its own methods take precedence. The upgrade removes them.
trait Removed: Sized {
    fn isolate_users(self) -> Self {
        self
    }

    fn private_keys(self) -> Self {
        self
    }
}

impl Removed for Builder {}
impl Removed for Allowed {}

#[derive(Serialize, Deserialize)]
struct Order {
    /// Names the server, the user and the key. The job adds it to the file `effects`, and returns it.
    label: String,
    /// The job ends once this file exists.
    until: String,
}

/// Does what the script of `nacp-cli work` does in `interop/upgrade/network.rs`.
async fn work(ctx: JobContext, order: Order) -> Result<String, HandlerError> {
    if ctx.last_checkpoint::<bool>()?.is_none() {
        let mut effects = OpenOptions::new().append(true).open("effects")?;
        effects.write_all(format!("{}\n", order.label).as_bytes())?;
        ctx.checkpoint(&true).await?;
    }
    ctx.progress(&"committed")?;
    loop {
        sleep(Duration::from_millis(100)).await;
        if fs::exists(&order.until)? {
            return Ok(order.label);
        }
        ctx.check()?;
    }
}

/// The gateway has verified the id, whose first segment is the user.
async fn admit(applicant: Applicant) -> Admission {
    let user = applicant.app.as_str().split('/').next();
    Admission::admit().principal(user.unwrap_or_default())
}

fn server(name: &str, is_private: bool) -> Result<Builder> {
    let (builder, store) = (builder(name)?, JobStore::open(format!("{name}.redb"))?);
    if name == "store" {
        let builder = builder.jobs(store).job(job_name(name), work).at_most(64);
        return Ok(match is_private {
            true => builder.policy_with(admit).isolate_users(),
            false => builder,
        });
    }
    let builder = builder.hub(store, HubConfig::new(["work"]));
    if !is_private {
        return Ok(builder);
    }
    let caller = Allowed::default().run("work").private_keys();
    let grants = Grants::new(caller.clone());
    grants.set("backend/*".parse()?, caller.shared_jobs());
    grants.set("worker/*".parse()?, Allowed::default().offer("work"));
    Ok(builder.rights(grants))
}

fn builder(id: &str) -> Result<Builder> {
    let secret = fs::read_to_string(format!("{}.secret", id.trim_end_matches("/*")))?;
    // As on a new machine, a generated id is not that of the predecessor.
    let names = format!("names-{}", process::id());
    Ok(NApp::builder(id).auth(&secret).names_in(names))
}

#[derive(Clone)]
struct Caller {
    app: NApp,
    user: String,
}

impl Caller {
    fn label(&self, server: &str, key: &str) -> String {
        format!("{server}:{}:{key}", self.user)
    }

    async fn submit(&self, server: &str, key: &str, until: &str) -> Result<Job> {
        let (label, until) = (self.label(server, key), until.to_owned());
        let request = self
            .app
            .run(server, job_name(server), &Order { label, until });
        Ok(request.key(key).await?)
    }

    async fn check_result(&self, server: &str, key: &str, mut job: Job) -> Result<()> {
        let label = self.label(server, key);
        let result: String = job.response().await.context(label.clone())?;
        ensure!(result == label, "{label} has returned {result}");
        Ok(())
    }

    /// Runs one short job after another, and counts them. Every process begins at the first key, and so repeats its predecessor's.
    fn load(&self, server: &'static str) -> watch::Receiver<Result<u32, String>> {
        let (caller, (count, receiver)) = (self.clone(), watch::channel(Ok(0)));
        tokio::spawn(async move {
            for number in 1.. {
                let key = format!("load-{}-{number}", caller.user);
                let run = async {
                    let job = caller.submit(server, &key, ".").await?;
                    caller.check_result(server, &key, job).await
                };
                let outcome = run.await.map_err(|error| format!("{error:#}"));
                let has_failed = outcome.is_err();
                if count.send(outcome.map(|()| number)).is_err() || has_failed {
                    break;
                }
            }
        });
        receiver
    }

    async fn finds(&self, server: &str, key: &str) -> Result<bool> {
        let mut job = self.app.join(server, job_name(server), key).await?;
        if job.accepted().await.is_ok() {
            return Ok(true);
        }
        match job.response::<String>().await {
            Ok(_) => Ok(true),
            Err(RequestError::NotFound(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn held_keys(&self, server: &str) -> Result<String> {
        let jobs = self.app.jobs(server).await?;
        let keys = jobs.into_iter().filter_map(|job| job.key);
        let mut keys = Vec::from_iter(keys.filter(|key| !key.starts_with("load-")));
        keys.sort();
        Ok(keys.join(" "))
    }
}

async fn call(id: &str, gateway: &str, hub: &str) -> Result<()> {
    let app = builder(id)?.start().await?;
    app.connect(format!("gateway@{gateway}")).forever()?;
    app.connect(format!("hub@{hub}")).forever()?;
    for server in ["gateway", "hub"] {
        app.wait_online(&server.parse::<nacp::AppId>()?).await?;
    }
    let user = id.trim_end_matches("/*").to_owned();
    let caller = Caller { app, user };
    let mut loads = BTreeMap::from(SERVERS.map(|server| (server, caller.load(server))));
    let mut held = BTreeMap::new();
    reply_to_commands(gateway, async |words| {
        match *words {
            ["load", server, count] => {
                let (load, count) = (loads.get_mut(server).context("no load")?, count.parse()?);
                let reached = load.wait_for(|it| !matches!(it, Ok(done) if *done < count));
                reached.await?.clone().map_err(|error| anyhow!(error))?;
            }
            ["hold", server, key] => {
                let mut job = caller.submit(server, key, key).await?;
                if job.next().await.is_none() {
                    bail!("it has ended: {:?}", job.response::<String>().await);
                }
                held.insert(caller.label(server, key), job);
            }
            // A job that this process has not started must still exist.
            ["result", server, key] => {
                let job = match held.remove(&caller.label(server, key)) {
                    Some(job) => job,
                    None => caller.app.join(server, job_name(server), key).await?,
                };
                caller.check_result(server, key, job).await?;
                let repeated = caller.submit(server, key, key).await?;
                caller.check_result(server, key, repeated).await?;
            }
            ["finds", server, key] => return Ok(caller.finds(server, key).await?.to_string()),
            ["list", server] => return caller.held_keys(server).await,
            _ => bail!("unknown command: {words:?}"),
        }
        Ok("ok".to_owned())
    })
    .await
}

async fn serve(name: &str, gateway: &str, access: &str) -> Result<()> {
    let app = server(name, access == "private")?.start().await?;
    app.connect(format!("gateway@{gateway}")).forever()?;
    reply_to_commands(gateway, async |words| {
        ensure!(words == ["drain"], "unknown command: {words:?}");
        app.drain(Duration::from_secs(30)).await;
        Ok("ok".to_owned())
    })
    .await
}

async fn reply_to_commands(
    address: &str,
    mut execute: impl AsyncFnMut(&[&str]) -> Result<String>,
) -> Result<()> {
    writeln!(io::stdout(), "{address}")?;
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let reply = execute(&Vec::from_iter(line.split(' '))).await;
        let reply = reply.unwrap_or_else(|error| format!("error: {error:#}"));
        writeln!(io::stdout(), "{reply}")?;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Vec::from_iter(env::args().skip(1));
    match Vec::from_iter(args.iter().map(String::as_str))[..] {
        [name @ ("store" | "queue"), gateway, access] => serve(name, gateway, access).await,
        [id, gateway, hub] => call(id, gateway, hub).await,
        _ => bail!("usage: network_peer store|queue GATEWAY shared|private | ID GATEWAY HUB"),
    }
}

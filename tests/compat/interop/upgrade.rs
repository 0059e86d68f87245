//! A network of the last release is upgraded under load, one process at a time. No job is lost, repeated, or shown to an app that
//! could not reach it before.

mod files;
mod network;

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, Result, ensure};
use tokio::sync::Mutex;

use network::Network;

const CALLERS: [&str; 3] = ["ann", "bob", "backend/*"];
/// The apps that own jobs.
const SERVERS: [&str; 3] = ["store", "queue", "hub"];
const WORKERS: [&str; 3] = ["store", "work-queue", "work-hub"];
const HUBS: [&str; 2] = ["queue", "hub"];

/// How the servers of the release keep their callers apart.
#[derive(Clone, Copy, PartialEq)]
enum Access {
    /// By default, not at all.
    Shared,
    /// With `isolate_users` or private keys.
    Private,
}

/// A job that runs until a file has the name of its key.
#[derive(Clone)]
struct Held {
    server: &'static str,
    caller: &'static str,
    key: String,
    /// Whether every caller could reach it when it was submitted.
    is_shared: bool,
}

fn user(caller: &str) -> &str {
    caller.trim_end_matches("/*")
}

struct Upgrade {
    network: Network,
    /// The servers that still share all jobs.
    sharing: Vec<&'static str>,
    running: Vec<Held>,
    finished: Vec<Held>,
}

impl Upgrade {
    /// Has each caller start a job at each server, and waits for their checkpoints.
    async fn hold(&mut self, round: &str) -> Result<Vec<Held>> {
        let mut jobs = Vec::new();
        for (server, caller) in pairs() {
            let key = format!("{round}-{}", user(caller));
            let command = format!("hold {server} {key}");
            self.network.caller(caller).check(&command, "ok").await?;
            let is_shared = self.sharing.contains(&server);
            jobs.push(Held {
                server,
                caller,
                key,
                is_shared,
            });
        }
        self.running.extend(jobs.clone());
        Ok(jobs)
    }

    async fn release(&mut self, jobs: Vec<Held>) -> Result<()> {
        for job in &jobs {
            fs::write(self.network.path(&job.key), "")?;
            self.running.retain(|it| it.key != job.key);
        }
        self.check_results(&jobs).await?;
        self.finished.extend(jobs);
        Ok(())
    }

    /// Each job returns its result to its caller, also for a repeated key.
    async fn check_results(&mut self, jobs: &[Held]) -> Result<()> {
        for job in jobs {
            let (caller, server) = (self.network.caller(job.caller), job.server);
            let command = format!("result {server} {}", job.key);
            caller.check(&command, "ok").await?;
        }
        Ok(())
    }

    async fn check_lists(&mut self) -> Result<()> {
        for (server, caller) in pairs() {
            let is_open = self.sharing.contains(&server);
            let listed = self.running.iter().filter(|job| job.server == server);
            let listed = listed.filter(|job| is_open || job.caller == caller);
            let mut keys = Vec::from_iter(listed.map(|job| job.key.as_str()));
            keys.sort_unstable();
            let command = format!("list {server}");
            let caller = self.network.caller(caller);
            caller.check(&command, &keys.join(" ")).await?;
        }
        Ok(())
    }

    async fn check_keys(&mut self, jobs: &[Held]) -> Result<()> {
        for job in jobs {
            for other in CALLERS.into_iter().filter(|it| *it != job.caller) {
                let command = format!("finds {} {}", job.server, job.key);
                let other = self.network.caller(other);
                other.check(&command, &job.is_shared.to_string()).await?;
            }
        }
        Ok(())
    }

    /// Returns the label of each job that has run, and fails if one has run twice.
    fn effects(&self) -> Result<BTreeSet<String>> {
        let mut labels = BTreeSet::new();
        for label in fs::read_to_string(self.network.path("effects"))?.lines() {
            ensure!(labels.insert(label.to_owned()), "{label} has run twice");
        }
        Ok(labels)
    }

    /// Waits until each caller has the results of all its short jobs so far, and of a new one, from each server.
    async fn check_load(&mut self) -> Result<()> {
        let effects = self.effects()?;
        for (server, caller) in pairs() {
            let prefix = format!("{server}:{}:load-", user(caller));
            let started = effects.iter().filter(|it| it.starts_with(&prefix)).count();
            let command = format!("load {server} {}", started + 1);
            self.network.caller(caller).check(&command, "ok").await?;
        }
        self.effects().map(drop)
    }

    /// Replaces one process under running jobs.
    async fn step(&mut self, number: usize, process: &'static str) -> Result<()> {
        let jobs = self.hold(&format!("step{number}")).await?;
        self.network.upgrade(process).await?;
        self.sharing.retain(|server| *server != process);
        self.check_load().await?;
        self.check_lists().await?;
        self.check_keys(&jobs).await?;
        self.release(jobs).await
    }
}

fn pairs() -> impl Iterator<Item = (&'static str, &'static str)> {
    SERVERS
        .into_iter()
        .flat_map(|server| CALLERS.map(|caller| (server, caller)))
}

async fn upgrade(access: Access, order: &[&[&'static str]]) -> Result<()> {
    // One network's processes load a small machine fully.
    static ALONE: Mutex<()> = Mutex::const_new(());
    let _alone = ALONE.lock().await;
    let mut upgrade = Upgrade {
        network: Network::start(access).await?,
        sharing: Vec::from_iter(SERVERS.into_iter().filter(|_| access == Access::Shared)),
        running: Vec::new(),
        finished: Vec::new(),
    };
    upgrade.check_load().await?;
    let throughout = upgrade.hold("throughout").await?;
    for (number, process) in order.concat().into_iter().enumerate() {
        let step = upgrade.step(number, process).await;
        step.with_context(|| format!("step {number}, the upgrade of {process}"))?;
    }
    upgrade.release(throughout).await?;

    let all = upgrade.finished.clone();
    upgrade.check_results(&all).await?;
    upgrade.check_keys(&all).await?;
    let effects = upgrade.effects()?;
    for job in all {
        let label = format!("{}:{}:{}", job.server, user(job.caller), job.key);
        ensure!(effects.contains(&label), "{label} has not run");
    }
    Ok(())
}

/// The upgrade page leaves it open when a hub is upgraded, after its gateway.
const HUBS_FIRST: &[&[&str]] = &[&["gateway"], &HUBS, &WORKERS, &CALLERS];
/// The callers restart once more, to repeat all their keys at the upgraded hubs.
const HUBS_LAST: &[&[&str]] = &[&["gateway"], &WORKERS, &CALLERS, &HUBS, &CALLERS];

#[tokio::test]
async fn shared_jobs_outlast_an_upgrade_with_the_hubs_first() -> Result<()> {
    upgrade(Access::Shared, HUBS_FIRST).await
}

#[tokio::test]
async fn shared_jobs_outlast_an_upgrade_with_the_hubs_last() -> Result<()> {
    upgrade(Access::Shared, HUBS_LAST).await
}

#[tokio::test]
async fn private_jobs_outlast_an_upgrade_with_the_hubs_first() -> Result<()> {
    upgrade(Access::Private, HUBS_FIRST).await
}

#[tokio::test]
async fn private_jobs_outlast_an_upgrade_with_the_hubs_last() -> Result<()> {
    upgrade(Access::Private, HUBS_LAST).await
}

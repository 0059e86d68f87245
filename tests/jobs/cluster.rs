//! Callers and workers that crash, drain and restart in virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::identity;
use std::sync::Arc;
use std::time::Duration;

use nacp::connection::Reconnect;
use nacp::{Builder, HandlerError, Job, JobContext, NApp, RequestError};
use nacp_test_support::network::{Interface, Network};
use tokio_util::sync::CancellationToken;

use crate::disk::{Disk, Mount};
use crate::work::{Runs, Work, key};

pub(crate) type Outcome = Result<(), Box<dyn std::error::Error>>;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Topology {
    CallersDial,
    WorkersDial,
    Gateway,
}

struct Process {
    app: NApp,
    is_worker: bool,
    crashed: CancellationToken,
    dialled: BTreeSet<String>,
}

pub(crate) struct Cluster {
    pub(crate) network: Arc<Network>,
    pub(crate) runs: Runs,
    /// Whether workers started from now on have a store.
    pub(crate) has_stores: bool,
    topology: Topology,
    processes: BTreeMap<String, Process>,
    disks: BTreeMap<String, Disk>,
}

impl Cluster {
    pub(crate) async fn test(
        topology: Topology,
        test: impl AsyncFnOnce(&mut Self) -> Outcome,
    ) -> Outcome {
        nacp_test_support::logs::capture();
        let mut cluster = Self {
            network: Arc::default(),
            runs: Runs::default(),
            has_stores: true,
            topology,
            processes: BTreeMap::new(),
            disks: BTreeMap::new(),
        };
        let _gateway = cluster.builder("gateway").gateway().start().await?;
        let outcome = tokio::time::timeout(secs(3600), test(&mut cluster)).await;
        outcome.map_err(|_| format!("stuck after {:?}", cluster.runs))?
    }

    fn builder(&self, name: &str) -> Builder {
        let interface = Interface {
            network: Arc::clone(&self.network),
            app: name.to_owned(),
        };
        NApp::builder(name)
            .transport(interface)
            .listen(name)
            .reconnect(Reconnect::after(Duration::from_millis(1)))
    }

    pub(crate) fn disk(&mut self, worker: &str) -> Disk {
        self.disks.entry(worker.to_owned()).or_default().clone()
    }

    pub(crate) async fn caller(&mut self, name: &str) -> NApp {
        self.caller_with(name, identity).await
    }

    pub(crate) async fn caller_with(
        &mut self,
        name: &str,
        configure: impl FnOnce(Builder) -> Builder,
    ) -> NApp {
        self.start(
            configure(self.builder(name)),
            false,
            CancellationToken::new(),
        )
        .await
    }

    pub(crate) async fn worker(&mut self, name: &str) -> NApp {
        self.worker_with(name, identity).await
    }

    /// Starts a worker that has the job `work`.
    pub(crate) async fn worker_with(
        &mut self,
        name: &str,
        configure: impl FnOnce(Builder) -> Builder,
    ) -> NApp {
        let runs = self.runs.clone();
        self.custom_worker(name, |builder, crashed| {
            configure(builder.job("work", move |ctx: JobContext, work: Work| {
                let run = crashed
                    .clone()
                    .run_until_cancelled_owned(runs.clone().run(ctx, work));
                async { run.await.ok_or_else(|| HandlerError::failed("crashed"))? }
            }))
        })
        .await
    }

    /// Starts a worker without handlers. The token is cancelled when it crashes.
    pub(crate) async fn custom_worker(
        &mut self,
        name: &str,
        configure: impl FnOnce(Builder, CancellationToken) -> Builder,
    ) -> NApp {
        let crashed = CancellationToken::new();
        // A day of heartbeats would make the tests of retention slow.
        let mut builder = self.builder(name).keep_results(secs(600));
        if self.has_stores {
            builder = builder.jobs(Mount {
                disk: self.disk(name),
                crashed: crashed.clone(),
            });
        }
        self.start(configure(builder, crashed.clone()), true, crashed)
            .await
    }

    /// Returns 10 ms after the start, when the app is connected unless it is isolated.
    async fn start(
        &mut self,
        builder: Builder,
        is_worker: bool,
        crashed: CancellationToken,
    ) -> NApp {
        let app = builder.start().await.unwrap();
        let process = Process {
            app: app.clone(),
            is_worker,
            crashed,
            dialled: BTreeSet::new(),
        };
        self.processes
            .insert(app.app_id().as_str().to_owned(), process);
        let dials = |process: &Process| match self.topology {
            Topology::CallersDial => !process.is_worker,
            Topology::WorkersDial => process.is_worker,
            Topology::Gateway => true,
        };
        let listeners = self.processes.iter().filter(|(_, process)| !dials(process));
        let mut listeners: Vec<_> = listeners.map(|(name, _)| name.clone()).collect();
        listeners.extend((self.topology == Topology::Gateway).then(|| "gateway".to_owned()));
        for process in self.processes.values_mut().filter(|process| dials(process)) {
            for name in &listeners {
                if process.dialled.insert(name.clone()) {
                    tokio::spawn(
                        process
                            .app
                            .connect(format!("{name}@{name}"))
                            .keep_trying()
                            .into_future(),
                    );
                }
            }
        }
        pass(0.01).await;
        app
    }

    /// Stops an app without another write to its disk or its connections.
    pub(crate) async fn crash(&mut self, name: &str) {
        let process = self.processes.remove(name).unwrap();
        self.network.mute(name);
        self.network.isolate(name);
        process.crashed.cancel();
        process.app.terminate_now();
        pass(0.01).await;
        self.network.heal(name);
    }

    pub(crate) async fn drain(&mut self, name: &str) {
        self.processes[name].app.drain(secs(1)).await;
        self.crash(name).await;
    }

    /// Crashes a worker and starts it with the default options.
    pub(crate) async fn restart(&mut self, name: &str) -> NApp {
        self.crash(name).await;
        self.worker(name).await
    }

    /// Starts the worker `a` and returns a caller named `caller`.
    pub(crate) async fn pair(&mut self) -> NApp {
        self.worker("a").await;
        self.caller("caller").await
    }
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Advances virtual time.
pub(crate) async fn pass(seconds: f64) {
    tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
}

/// Sends a keyed job to the worker `a`.
pub(crate) async fn submit(caller: &NApp, work: Work) -> Job {
    caller
        .run("a", "work", &work)
        .key(key(work.id))
        .await
        .unwrap()
}

/// Queues a keyed job for any worker.
pub(crate) fn dispatch(caller: &NApp, work: Work) -> Job {
    caller
        .run_any::<u32>("work", &work)
        .key(key(work.id))
        .start()
        .unwrap()
}

/// As [`dispatch`], for a job that fails over after the failover delay.
pub(crate) fn dispatch_idempotent(caller: &NApp, work: Work) -> Job {
    let request = caller.run_any::<u32>("work", &work).key(key(work.id));
    request.idempotent().start().unwrap()
}

/// Returns the outcome of a job on the worker `a`.
pub(crate) async fn join(caller: &NApp, id: u32) -> Result<u32, RequestError> {
    result(caller.join("a", "work", key(id)).await?).await
}

pub(crate) async fn result(mut job: Job) -> Result<u32, RequestError> {
    job.response().await
}

pub(crate) async fn results(jobs: Vec<Job>) -> Result<Vec<u32>, RequestError> {
    futures_util::future::try_join_all(jobs.into_iter().map(result)).await
}

macro_rules! assert_fails {
    ($result:expr, $variant:ident) => {{
        let result = $result;
        std::assert_matches!(result, Err(nacp::RequestError::$variant { .. }));
        result.unwrap_err()
    }};
}

/// Makes each function a test in each topology. A function that is not listed is reported as dead code.
macro_rules! in_each_topology {
    ($($(#[$attribute:meta])* $name:ident,)+) => {$(
        mod $name {
            use crate::cluster::{Cluster, Outcome, Topology};

            #[tokio::test(start_paused = true)]
            $(#[$attribute])*
            async fn callers_dial() -> Outcome {
                Cluster::test(Topology::CallersDial, super::$name).await
            }

            #[tokio::test(start_paused = true)]
            $(#[$attribute])*
            async fn workers_dial() -> Outcome {
                Cluster::test(Topology::WorkersDial, super::$name).await
            }

            #[tokio::test(start_paused = true)]
            $(#[$attribute])*
            async fn gateway() -> Outcome {
                Cluster::test(Topology::Gateway, super::$name).await
            }
        }
    )+};
}

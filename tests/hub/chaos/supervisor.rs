//! Starts the processes and injects faults. The lease of a killed worker may still be running when the next fault begins.

use std::collections::{BTreeMap, VecDeque};
use std::io::PipeWriter;
use std::path::PathBuf;
use std::time::Duration;

use nacp_test_support::chaos::{History, Process, write_event};
use nacp_test_support::stopwatch::Stopwatch;
use rustix::process::Signal;
use tokio::time::sleep;

use super::database::Database;
use super::history::{BROKEN, Event, SLOW};
use super::roles::{HUBS, Order, Pace};
use crate::cluster::within;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    KillWorker,
    /// For longer than the lease.
    FreezeWorker,
    DrainWorker,
    KillHub,
    /// Until a worker has moved to the standby or, without one, for longer than the workers' lease.
    FreezeHub,
    DrainHub,
    RestartDatabase,
    CrashDatabase,
    /// A replica is promoted, and the former primary stays readable.
    SwitchOver,
    /// The primary crashes, and a replica is promoted.
    FailOver,
}

pub(super) struct Supervisor {
    folder: PathBuf,
    log: PipeWriter,
    history: History<Event>,
    hubs: BTreeMap<String, Process>,
    /// The first is the next to suffer a fault.
    workers: VecDeque<(String, Process)>,
    workers_started: usize,
    /// The broken worker and the slow one, which suffer no other fault.
    impaired: Vec<Process>,
    database: Option<Database>,
    pub(super) slowest_takeover: Duration,
}

#[track_caller]
fn until(mut holds: impl FnMut() -> bool) -> impl Future<Output = ()> {
    within(60, async move {
        while !holds() {
            sleep(Duration::from_millis(20)).await;
        }
    })
}

async fn exits(mut process: Process) {
    until(|| process.exit_status().is_some()).await;
    assert!(process.exit_status().unwrap().success());
}

impl Supervisor {
    pub(super) async fn start(
        folder: PathBuf,
        log: PipeWriter,
        history: History<Event>,
        database: Option<Database>,
    ) -> Self {
        let mut this = Self {
            folder,
            log,
            history,
            hubs: BTreeMap::new(),
            workers: VecDeque::new(),
            workers_started: 0,
            impaired: Vec::new(),
            database,
            slowest_takeover: Duration::ZERO,
        };
        this.replace_hubs();
        this.event_after(0, |event| matches!(event, Event::Active(_)))
            .await;
        this.replace_workers();
        this
    }

    /// Adds the broken and the slow worker. A hub can tell a broken worker only once it has seen a healthy one.
    pub(super) async fn add_impaired_workers(&mut self) {
        self.progress().await;
        let orders = [(BROKEN, Order::BrokenWorker), (SLOW, Order::SlowWorker)];
        self.impaired = orders
            .iter()
            .map(|(name, order)| self.spawn(name, order))
            .collect();
    }

    pub(super) fn faults(&self) -> Vec<Fault> {
        let mut faults = vec![
            Fault::KillWorker,
            Fault::FreezeWorker,
            Fault::DrainWorker,
            Fault::KillHub,
            Fault::FreezeHub,
            Fault::DrainHub,
        ];
        if self.database.is_some() {
            faults.extend([
                Fault::RestartDatabase,
                Fault::CrashDatabase,
                Fault::SwitchOver,
                Fault::FailOver,
            ]);
        }
        faults
    }

    /// Waits until the hub commits a checkpoint of the worker that is next to suffer a fault.
    pub(super) async fn progress(&self) {
        let seen = self.history.events().len();
        self.event_after(
            seen,
            |event| matches!(event, Event::Checkpointed(at) if at.worker == self.workers[0].0),
        )
        .await;
    }

    pub(super) async fn inject(&mut self, fault: Fault, duration: Duration) {
        self.replace_hubs();
        write_event(&Event::Fault(format!("{fault:?} {duration:?}")), &self.log);
        let beyond_lease = Pace::from_environment().lease * 5 / 4 + duration;
        let (hub, seen) = self.active_hub();
        match fault {
            Fault::KillWorker => {
                let (name, _killed) = self.workers.pop_front().unwrap();
                write_event(&Event::Absent(name), &self.log);
            }
            Fault::FreezeWorker => {
                let (name, worker) = &self.workers[0];
                write_event(&Event::Absent(name.clone()), &self.log);
                freeze(worker, sleep(beyond_lease)).await;
                self.workers.rotate_left(1);
            }
            Fault::DrainWorker => {
                let (_, mut worker) = self.workers.pop_front().unwrap();
                worker.begin_drain();
                exits(worker).await;
            }
            Fault::KillHub => {
                self.hubs.remove(&hub);
                self.takeover(seen).await;
            }
            Fault::FreezeHub if self.database.is_none() => {
                freeze(&self.hubs[&hub], sleep(beyond_lease)).await
            }
            Fault::FreezeHub => {
                let hub = self.hubs.remove(&hub).unwrap();
                freeze(&hub, async {
                    self.takeover(seen).await;
                    self.progress().await;
                })
                .await;
                exits(hub).await;
            }
            Fault::DrainHub => {
                let mut hub = self.hubs.remove(&hub).unwrap();
                hub.begin_drain();
                exits(hub).await;
                self.takeover(seen).await;
            }
            Fault::RestartDatabase | Fault::CrashDatabase => {
                let server = &mut self.database.as_mut().unwrap().primary;
                if fault == Fault::CrashDatabase {
                    server.crash()
                } else {
                    server.stop()
                }
                sleep(duration).await;
                server.start().await;
            }
            Fault::SwitchOver => self.database.as_mut().unwrap().switch_over(duration).await,
            Fault::FailOver => self.database.as_mut().unwrap().fail_over(duration).await,
        }
        self.replace_hubs();
        self.replace_workers();
    }

    /// Returns the name of the active hub's process, and the number of events so far.
    fn active_hub(&self) -> (String, usize) {
        let events = self.history.events();
        for event in events.iter().rev() {
            if let Event::Active(name) = event {
                return (name.clone(), events.len());
            }
        }
        unreachable!("`start` waits for a hub");
    }

    /// Waits for the standby, or restarts the hub if there is none.
    async fn takeover(&mut self, seen: usize) {
        let start = Stopwatch::start();
        if self.hubs.is_empty() {
            self.replace_hubs();
        }
        self.event_after(seen, |event| matches!(event, Event::Active(_)))
            .await;
        self.slowest_takeover = self.slowest_takeover.max(start.elapsed());
    }

    #[track_caller]
    fn event_after(
        &self,
        seen: usize,
        is_awaited: impl Fn(&Event) -> bool,
    ) -> impl Future<Output = ()> {
        until(move || self.history.events()[seen..].iter().any(&is_awaited))
    }

    fn replace_hubs(&mut self) {
        // A hub exits by itself if it loses the lease while the database restarts.
        self.hubs.retain(|name, hub| {
            hub.exit_status()
                .inspect(|status| assert!(status.success(), "{name}: {status}"))
                .is_none()
        });
        let (names, order) = match &self.database {
            Some(database) => (&HUBS[..], Order::PostgresHub(database.url.clone())),
            None => (&HUBS[..1], Order::FileHub),
        };
        for &name in names {
            if !self.hubs.contains_key(name) {
                self.hubs.insert(name.to_owned(), self.spawn(name, &order));
            }
        }
    }

    /// A name is never reused, as with a machine that is gone for good.
    fn replace_workers(&mut self) {
        while self.workers.len() < 3 {
            self.workers_started += 1;
            let name = format!("worker-{}", self.workers_started);
            let process = self.spawn(&name, &Order::Worker);
            self.workers.push_back((name, process));
        }
    }

    fn spawn(&self, name: &str, order: &Order) -> Process {
        let process = Process::spawn(name, &self.folder, &self.log);
        process.send(order);
        process
    }
}

async fn freeze(process: &Process, during: impl Future<Output = ()>) {
    process.signal(Signal::STOP);
    during.await;
    process.signal(Signal::CONT);
}

//! Submits jobs, injects one fault at a time, and checks that the cluster recovers.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::PipeWriter;
use std::path::PathBuf;
use std::time::Duration;

use nacp::NApp;
use nacp_test_support::chaos::{History, Process, write_event};
use rustix::process::Signal;
use tokio::time::{Instant, sleep, timeout};

use super::history::{CALLERS, Event, Id, Kind, Step, Verdict, WORKERS};
use super::roles::{self, FAILOVER_DELAY, Order};
use crate::cluster::secs;

const POLL: Duration = Duration::from_millis(50);
/// How much later than the supervisor the dispatcher may notice that a worker is back.
const OBSERVATION_MARGIN: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    Deploy,
    Kill,
    Stop,
    /// Writes beyond this offset fail.
    FullDisk(u64),
    KillOnFullDisk,
}

pub(super) struct Supervisor {
    folder: PathBuf,
    log: PipeWriter,
    history: History<Event>,
    observer: NApp,
    processes: RefCell<BTreeMap<&'static str, Process>>,
    submitted: Cell<usize>,
    /// The first job of the current dispatcher. Earlier jobs without a key have lost their caller.
    dispatcher_since: Cell<usize>,
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let poll = async {
        while !holds().await {
            sleep(POLL).await;
        }
    };
    assert!(
        timeout(secs(60), poll).await.is_ok(),
        "timed out waiting for {what}"
    );
}

impl Supervisor {
    pub(super) async fn start(folder: PathBuf, log: PipeWriter, history: History<Event>) -> Self {
        let observer = roles::builder("observer").start().await.unwrap();
        roles::connect(&observer, &folder, "gateway");
        let supervisor = Self {
            folder,
            log,
            history,
            observer,
            processes: RefCell::default(),
            submitted: Cell::new(0),
            dispatcher_since: Cell::new(0),
        };
        for name in ["gateway"].into_iter().chain(WORKERS).chain(CALLERS) {
            supervisor.spawn(name);
        }
        supervisor.reachable().await;
        supervisor
    }

    pub(super) fn submit(&self) {
        let id = Id(self.submitted.replace(self.submitted.get() + 1));
        if let Some(caller) = self.processes.borrow().get(id.caller()) {
            caller.send(&Order {
                id,
                is_accepted: false,
            });
        }
    }

    /// Returns the jobs whose outcome is still due, and whether each was accepted.
    fn unfinished(&self) -> BTreeMap<Id, bool> {
        let due = (0..self.submitted.get())
            .map(Id)
            .filter(|id| id.kind() != Kind::Once || id.0 >= self.dispatcher_since.get());
        let mut jobs: BTreeMap<_, _> = due.map(|id| (id, false)).collect();
        for event in &*self.history.events() {
            if let Event::Job(id, Step::Accepted) = event {
                jobs.insert(*id, true);
            } else if let Event::Job(id, Step::Reported(_)) = event {
                jobs.remove(id);
            }
        }
        jobs
    }

    fn spawn(&self, name: &'static str) {
        if name == "dispatcher" {
            self.dispatcher_since.set(self.submitted.get());
        }
        let process = Process::spawn(name, &self.folder, &self.log);
        for (id, is_accepted) in self.unfinished() {
            if id.caller() == name {
                process.send(&Order { id, is_accepted });
            }
        }
        self.processes.borrow_mut().insert(name, process);
    }

    fn take(&self, name: &str) -> Process {
        let mut process = self.processes.borrow_mut().remove(name).unwrap();
        assert_eq!(process.exit_status(), None, "{name} has exited");
        process
    }

    async fn is_healthy(&self, worker: &str) -> Option<bool> {
        for (name, process) in &mut *self.processes.borrow_mut() {
            assert_eq!(process.exit_status(), None, "{name} has exited");
        }
        let health = timeout(4 * POLL, self.observer.health(worker))
            .await
            .ok()?
            .ok()?;
        Some(health.store_error.is_none())
    }

    async fn reachable(&self) {
        for worker in WORKERS {
            until(&format!("{worker} to be healthy"), async || {
                self.is_healthy(worker).await == Some(true)
            })
            .await;
        }
    }

    async fn fill_disk(&self, worker: &str, offset: u64) {
        self.processes.borrow()[worker].limit_file_size(Some(offset));
        let mut probe = self
            .observer
            .run(worker, "probe", &())
            .key("probe")
            .timeout(secs(60))
            .await
            .unwrap();
        let error = probe.response::<()>().await.unwrap_err();
        assert!(roles::is_unavailable(&error), "{error}");
        assert!(
            self.observer
                .health(worker)
                .await
                .unwrap()
                .store_error
                .is_some()
        );
    }

    pub(super) async fn inject(&self, fault: Fault, name: &'static str, duration: Duration) {
        write_event(
            &Event::Fault(format!("{fault:?} {name} {duration:?}")),
            &self.log,
        );
        let start = Instant::now();
        match fault {
            Fault::Deploy => {
                let mut process = self.take(name);
                process.begin_drain();
                until("the drain", async || process.exit_status().is_some()).await;
                assert!(process.exit_status().unwrap().success());
            }
            Fault::Kill => drop(self.take(name)),
            Fault::Stop => self.processes.borrow()[name].signal(Signal::STOP),
            Fault::FullDisk(offset) => self.fill_disk(name, offset).await,
            Fault::KillOnFullDisk => self.fill_disk(name, 0).await,
        }
        sleep(duration).await;
        match fault {
            Fault::Deploy | Fault::Kill => self.spawn(name),
            Fault::Stop => self.processes.borrow()[name].signal(Signal::CONT),
            Fault::FullDisk(_) => self.processes.borrow()[name].limit_file_size(None),
            Fault::KillOnFullDisk => {
                drop(self.take(name));
                self.spawn(name);
            }
        }
        let end = Instant::now();
        self.reachable().await;
        // While the gateway is down the dispatcher is cut off too, and that time must not count.
        let outage = if name == "gateway" {
            end.elapsed()
        } else {
            start.elapsed()
        };
        let is_long =
            !matches!(fault, Fault::FullDisk(_)) && outage + OBSERVATION_MARGIN >= FAILOVER_DELAY;
        let absent = WORKERS
            .into_iter()
            .filter(|&worker| is_long && [worker, "gateway"].contains(&name));
        let event = Event::Recovered {
            absent: absent.map(String::from).collect(),
        };
        write_event(&event, &self.log);
    }

    /// Waits for all jobs, kills the workers, and reads every reported outcome from their stores. Returns how many.
    pub(super) async fn audit(&self) -> usize {
        for id in self.unfinished().into_keys() {
            until(&format!("the outcome of {id:?}"), async || {
                !self.unfinished().contains_key(&id)
            })
            .await;
        }
        for worker in WORKERS {
            until(&format!("{worker} to be idle"), async || {
                self.observer.jobs(worker).await == Ok(Vec::new())
            })
            .await;
            self.inject(Fault::Kill, worker, Duration::ZERO).await;
        }
        let events = self.history.events().clone();
        let mut audited = 0;
        for event in events {
            let Event::Job(id, Step::Reported(verdict)) = event else {
                continue;
            };
            let worker = if let (Kind::Dispatched, Verdict::Succeeded(run)) = (id.kind(), &verdict)
            {
                Some(&*run.worker)
            } else {
                id.worker()
            };
            if let Some(worker) = worker {
                let mut job = self
                    .observer
                    .join(worker, "work", id.key())
                    .timeout(secs(60))
                    .await
                    .unwrap();
                assert_eq!(
                    roles::verdict(job.response().await),
                    verdict,
                    "the retained outcome of {id:?}"
                );
                audited += 1;
            }
        }
        audited
    }
}

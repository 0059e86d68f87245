//! The caller's side. Each phase advances on observed progress and link changes.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{maybe_done, try_join_all};
use nacp::monitor::{LinkChange, LinkState, LinkWatch};
use nacp::{AppId, Job, NApp};
use tokio::time::sleep;

use super::findings::{CALLS, Findings};
use super::process::Process;
use super::relay::Relay;
use super::view::View;
use super::worker::{COUNTER, JOB, NAME, Progress, STEPS, Status};
use super::{cannot, unexpected};
use crate::client::dial::Plan;
use crate::client::probe::{self, Checks, Mode};
use crate::client::target::{Place, Target};
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Tone;
use crate::ui::running_time;

const CUT_AT_STEP: u32 = 10;
const OFFLINE_STEPS: usize = 12;
const KILL_AT_STEP: u32 = 32;
/// How long the worker stays down, so that the outage is visible.
const DOWNTIME: Duration = Duration::from_millis(1500);
const TIMEOUT: Duration = Duration::from_secs(50);

struct Scenario<'a, 'o> {
    process: &'a mut Process,
    view: &'a mut View<'o>,
    findings: &'a mut Findings,
    relay: Relay,
    caller: NApp,
    worker: AppId,
    changes: LinkWatch,
    state: LinkState,
    job: Job,
    progress: Progress,
    has_ended: bool,
}

pub(super) async fn run(
    process: &mut Process,
    view: &mut View<'_>,
    findings: &mut Findings,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let phases = async {
        view.heading("1. Start a worker and a job")?;
        let (pid, address) = process.start().await?;
        findings.worker_pids.push(pid);
        view.event("worker", format_args!("process {pid} listens on {address}"))?;
        probe(address, view, interrupt).await?;
        let mut scenario = Scenario::start(address, process, view, findings).await?;
        scenario.disconnect(address).await?;
        scenario.crash().await?;
        scenario.finish().await
    };
    let late = || {
        Failure::timed_out(
            "demo",
            format!("the demo did not finish within {TIMEOUT:?}"),
        )
    };
    running_time::timeout(TIMEOUT, Box::pin(phases))
        .await
        .ok_or_else(late)?
}

async fn probe(
    address: SocketAddr,
    view: &mut View<'_>,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let plan = Plan::with_defaults(Target {
        app: None,
        fallbacks: Vec::new(),
        allows_plain: false,
        address: Place::Tcp(address.into()),
    });
    let checks = Checks {
        count: 10,
        ..Checks::default()
    };
    let (report, failure) =
        probe::examine(plan, checks, Mode::Silent, view.output, interrupt).await?;
    if let Some(failure) = failure {
        return Err(failure.into());
    }
    let summary = report
        .heartbeat()
        .ok_or_else(|| unexpected("the probe measured nothing"))?;
    let (word, ms) = (Tone::Good.paint("healthy"), summary.p50_ms);
    Ok(view.event(
        "probe",
        format_args!("{word}, median round trip {ms:.2} ms"),
    )?)
}

impl<'a, 'o> Scenario<'a, 'o> {
    async fn start(
        address: SocketAddr,
        process: &'a mut Process,
        view: &'a mut View<'o>,
        findings: &'a mut Findings,
    ) -> Result<Self, Stop> {
        let mut relay = Relay::bind().await.map_err(cannot("listen on loopback"))?;
        relay.open(address);
        let caller = NApp::builder("caller")
            .start()
            .await
            .map_err(cannot("start the caller"))?;
        let changes = caller.watch_links();
        let worker = caller
            .connect(format!("{NAME}@{}", relay.address))
            .await
            .map_err(unexpected)?;
        // The key lets the caller find the job again in the restarted worker.
        let job = caller
            .run(&worker, JOB, &())
            .key("demo")
            .await
            .map_err(unexpected)?;
        view.event(
            "job",
            format_args!("count the primes below 1,000,000 in {STEPS} steps"),
        )?;
        view.show_bar();
        Ok(Self {
            process,
            view,
            findings,
            relay,
            caller,
            worker,
            changes,
            state: LinkState::Online,
            job,
            progress: Progress::default(),
            has_ended: false,
        })
    }

    async fn disconnect(&mut self, address: SocketAddr) -> Result<(), Stop> {
        self.until(|s| s.progress.step >= CUT_AT_STEP).await?;
        self.view
            .heading("2. Cut the connection while both sides keep sending")?;
        self.relay.cut();
        self.until(|s| s.state == LinkState::Offline).await?;

        let caller = self.caller.clone();
        let calls = (0..CALLS).map(|_| caller.request::<u32>(NAME, COUNTER, &()));
        let mut calls = pin!(maybe_done(try_join_all(calls)));
        // The first poll puts the calls into the backlog.
        calls.as_mut().now_or_never();
        let sent = caller
            .link(&self.worker)
            .map_or(0, |link| link.backlog.count);
        self.findings.caller_backlog = sent;
        self.until(|s| s.findings.queued_steps.len() >= OFFLINE_STEPS)
            .await?;
        let held = self.findings.worker_backlog;
        self.view.event(
            "backlog",
            format_args!("{sent} calls at the caller, {held} progress updates at the worker"),
        )?;

        self.relay.open(address);
        self.until(|s| s.findings.queued_steps.last() <= Some(&s.progress.step))
            .await?;
        calls.as_mut().await;
        let results = calls.take_output().transpose().map_err(unexpected)?;
        self.findings.call_results = results.unwrap_or_default();
        let (calls, steps) = (
            self.findings.call_results.len(),
            self.findings.replayed_steps.len(),
        );
        Ok(self.view.event(
            "replay",
            format_args!("{calls} calls answered, {steps} progress updates delivered"),
        )?)
    }

    async fn crash(&mut self) -> Result<(), Stop> {
        self.until(|s| s.progress.step >= KILL_AT_STEP).await?;
        self.view.heading("3. Kill the worker and restart it")?;
        self.process.kill()?;
        let step = self.progress.step;
        self.findings.killed_at = Some(step);
        self.view.event(
            "worker",
            format_args!("{} after step {step}", Tone::Bad.paint("killed")),
        )?;
        self.until(|s| s.state == LinkState::Offline).await?;
        // The old port is free now, and another program may take it.
        self.relay.cut();
        sleep(DOWNTIME).await;

        let (pid, address) = self.process.start().await?;
        self.findings.worker_pids.push(pid);
        self.view.event(
            "worker",
            format_args!("process {pid} starts with the same job store"),
        )?;
        self.relay.open(address);
        self.until(|s| s.progress.resumed_from > 0).await?;
        let step = self.progress.resumed_from;
        Ok(self.view.event(
            "job",
            format_args!("continues from the checkpoint of step {step}"),
        )?)
    }

    async fn finish(&mut self) -> Result<(), Stop> {
        self.until(|s| s.has_ended).await?;
        let result: Progress = self.job.response().await.map_err(unexpected)?;
        self.findings.primes = Some(result.primes);
        self.findings.resumed_from = Some(result.resumed_from);
        self.view
            .event("job", format_args!("finished: {} primes", result.primes))?;
        self.caller.terminate().await;
        Ok(())
    }

    /// Records and shows what happens until the condition holds.
    async fn until(&mut self, condition: impl Fn(&Self) -> bool) -> Result<(), Stop> {
        while !condition(self) {
            if self.has_ended {
                self.job.response::<Progress>().await.map_err(unexpected)?;
                return Err(
                    unexpected("the job finished without being interrupted and resumed").into(),
                );
            }
            tokio::select! {
                biased;
                Some(change) = self.changes.next() => self.link_changed(&change)?,
                status = self.process.status() => self.worker_reported(&status?),
                item = self.job.next() => match item {
                    Some(item) => self.progressed(item.decode().map_err(unexpected)?),
                    None => self.has_ended = true,
                },
            }
            self.view.update_bar(self.progress.step, self.summary());
        }
        Ok(())
    }

    fn link_changed(&mut self, change: &LinkChange) -> std::io::Result<()> {
        let before = std::mem::replace(&mut self.state, change.state);
        self.findings.link_states.push(change.state.as_str());
        if before == change.state {
            return Ok(());
        }
        let [before, now] = [before, change.state].map(|state| match state {
            LinkState::Online => Tone::Good.paint(state.as_str()),
            LinkState::Offline | LinkState::Dropped => Tone::Doubtful.paint(state.as_str()),
        });
        let session = match change.resumed {
            Some(true) => ", session resumed",
            Some(false) => ", new session",
            None => "",
        };
        self.view
            .event("link", format_args!("{before} → {now}{session}"))
    }

    fn worker_reported(&mut self, status: &Status) {
        // Later statuses race with the replay, since they take another path.
        if let Status::Queued { step, backlog } = *status
            && self.findings.queued_steps.len() < OFFLINE_STEPS
        {
            self.findings.queued_steps.push(step);
            self.findings.worker_backlog = backlog;
        }
    }

    fn progressed(&mut self, progress: Progress) {
        if self.findings.queued_steps.contains(&progress.step) {
            self.findings.replayed_steps.push(progress.step);
        }
        self.progress = progress;
    }

    fn summary(&self) -> String {
        let Findings {
            caller_backlog,
            worker_backlog,
            killed_at,
            ..
        } = &self.findings;
        match (self.state, killed_at) {
            (LinkState::Online, _) => format!("online, {} primes so far", self.progress.primes),
            (_, None) => {
                format!("offline, backlog: caller {caller_backlog}, worker {worker_backlog}")
            }
            (_, Some(_)) => "offline, waiting for the worker".to_owned(),
        }
    }
}

impl Drop for Scenario<'_, '_> {
    fn drop(&mut self) {
        self.caller.terminate_now();
    }
}

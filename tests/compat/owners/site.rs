//! A current worker or hub on a store of 0.2.7.

use std::mem;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use nacp::hub::{HubConfig, JobOptions};
use nacp::store::JobStore;
use nacp::{Builder, HandlerError, Headers, JobContext, NApp, RequestError};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::timeout;

use super::fixture::Report;
use super::{Host, Mode, connected};
use crate::hub::{CENTURY, Store};
use crate::store::StoreFile;

/// The submitter that a job has in its header if it is newer than the upgrade.
pub(super) const LATER: u8 = 99;

#[derive(Clone, Copy)]
pub(super) enum Server<'a> {
    Worker(&'a StoreFile),
    Hub(&'a Store),
}

impl Server<'_> {
    /// Starts it and runs `check`. Dropping the runtime closes the store, as a process exit would.
    pub(super) fn serve<T>(
        self,
        mode: Mode,
        check: impl AsyncFnOnce(&mut Site) -> Result<T>,
    ) -> Result<T> {
        let run = async {
            let mut site = self.start(mode).await?;
            let value = check(&mut site).await?;
            site.stop().await;
            Ok(value)
        };
        Runtime::new()?.block_on(async { timeout(Duration::from_secs(60), run).await? })
    }

    async fn start(self, mode: Mode) -> Result<Site> {
        let (handler, mut builder) = (Handler::default(), mode.server()?);
        let builder = match self {
            Self::Worker(file) => {
                let builder = builder.jobs(JobStore::open(file.path())?);
                handler.add_to(builder.keep_results(CENTURY))
            }
            Self::Hub(store) => {
                // Its worker needs the right to offer.
                if matches!(mode, Mode::Everybody | Mode::Policy) {
                    builder = builder.rights(mode.grants()?);
                }
                let mut config = HubConfig::new(["scan", "sweep"]);
                (config.keep_results, config.lease) = (CENTURY, Duration::from_secs(3600));
                store.attach(builder, config).await?
            }
        };
        Ok(Site {
            mode,
            is_hub: matches!(self, Self::Hub(_)),
            app: builder.start().await?,
            handler,
            worker: None,
        })
    }
}

/// A running server. Its jobs wait until it is told to finish them.
pub(super) struct Site {
    pub(super) mode: Mode,
    pub(super) is_hub: bool,
    pub(super) app: NApp,
    handler: Handler,
    worker: Option<NApp>,
}

impl Site {
    pub(super) async fn caller(&self, id: &str) -> Result<NApp> {
        connected(NApp::builder(id), &self.app).await
    }

    /// Lets all jobs finish. The stored ones with these keys fail.
    pub(super) async fn finish(&mut self, failing: &'static [&'static str]) -> Result<()> {
        if self.is_hub {
            // With the recorded worker's name, the hub learns at once that its attempts are lost.
            let worker = self.handler.add_to(NApp::builder("worker"));
            self.worker = Some(connected(worker, &self.app).await?);
        }
        self.handler.failing.send_replace(Some(failing));
        Ok(())
    }

    /// Returns the key and the submitter of each job that has started since the last call, in order.
    pub(super) fn take_started(&self) -> Vec<(String, u8)> {
        mem::take(&mut self.handler.started.lock().unwrap())
    }

    async fn stop(self) {
        if let Some(worker) = self.worker {
            worker.terminate().await;
        }
        match self.is_hub {
            true => _ = self.app.terminate().await,
            false => _ = self.app.drain(Duration::from_secs(10)).await,
        }
    }
}

/// Submits a job as its submitters do after the upgrade.
pub(super) async fn submit(
    caller: &NApp,
    (name, key): (&str, &str),
    argument: Host,
    options: Option<JobOptions>,
) -> Result<nacp::Job, RequestError> {
    let headers = Headers::from_iter([("submitter".into(), LATER.to_string())]);
    let request = caller.run("server", name, &argument);
    let request = request.key(key).headers(headers);
    match options {
        Some(options) => request.options(options).await,
        None => request.await,
    }
}

pub(super) async fn run(
    caller: &NApp,
    job: (&str, &str),
    argument: Host,
) -> Result<Report, RequestError> {
    submit(caller, job, argument, None).await?.response().await
}

pub(super) async fn join(caller: &NApp, (name, key): (&str, &str)) -> Result<Report, RequestError> {
    caller.join("server", name, key).await?.response().await
}

#[derive(Clone, Default)]
struct Handler {
    started: Arc<Mutex<Vec<(String, u8)>>>,
    /// `None` while no job may finish.
    failing: watch::Sender<Option<&'static [&'static str]>>,
}

impl Handler {
    async fn run(self, ctx: JobContext, argument: Host) -> Result<Report, HandlerError> {
        let (key, submitter) = (ctx.key().unwrap(), ctx.headers()["submitter"].parse()?);
        let start = (key.to_owned(), submitter);
        self.started.lock().unwrap().push(start);
        let mut failing = self.failing.subscribe();
        tokio::select! {
            _ = failing.wait_for(Option::is_some) => {}
            why = ctx.interrupted() => return Err(why.into()),
        }
        if failing.borrow().is_some_and(|keys| keys.contains(&key)) {
            return Err(HandlerError::failed("unreachable host"));
        }
        Ok(Report {
            argument,
            checkpoint: ctx.last_checkpoint()?,
            submitter,
        })
    }

    fn add_to(&self, builder: Builder) -> Builder {
        let handler = || (self.clone(), Self::run);
        builder
            .job("scan", handler())
            .at_most(20)
            .job("sweep", handler())
            .at_most(1)
    }
}

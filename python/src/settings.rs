//! The options of an app, as the package encodes them. Times are milliseconds.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use ciborium::Value;
use nacp::connection::{OverflowPolicy, Reconnect, Tls};
use nacp::hub::{HubConfig, HubJob, HubSchedule, JobOptions, Recurrence};
use nacp::store::JobStore;
use nacp::{AppId, Builder, NApp, Payload};
use serde::Deserialize;

use crate::access::{Credentials, Granted, Permissions};
use crate::failure::Failure;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    name: String,
    /// Whether the name was made up for this process.
    #[serde(default)]
    is_generated: bool,
    auth: Option<String>,
    #[serde(default)]
    expose_auth: bool,
    #[serde(default)]
    metered: bool,
    #[serde(default)]
    strict: bool,
    proxy: Option<String>,
    tls: Option<TlsFiles>,
    #[serde(default)]
    listen: Vec<String>,
    secrets: Option<BTreeMap<AppId, String>>,
    #[serde(default)]
    granted: Granted,
    store: Option<PathBuf>,
    keep_results: Option<u64>,
    hub: Option<HubSettings>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsFiles {
    keys: Option<PathBuf>,
    ca: Option<PathBuf>,
    identity: Option<(PathBuf, PathBuf)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HubSettings {
    jobs: BTreeMap<String, Queue>,
    schedules: BTreeMap<String, Schedule>,
    lease: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Queue {
    retries: u32,
    retry_delay: u64,
    attempt_timeout: Option<u64>,
    concurrency: Option<u32>,
    concurrency_per_key: Option<u32>,
    rate: Option<String>,
    rate_per_key: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Schedule {
    job: String,
    argument: Value,
    cron: Option<String>,
    timezone: String,
    every: Option<u64>,
    options: JobOptions,
}

impl Settings {
    /// Blocks while it opens the store and reads the certificates.
    pub(crate) fn builder(self) -> Result<Builder, Failure> {
        let name = AppId::new(&self.name)?;
        let mut builder = self
            .listen
            .iter()
            .fold(NApp::builder(&name), Builder::listen)
            .reconnect(Reconnect::default().holding_requests());
        if self.is_generated {
            builder = builder.config(|config| config.generated(name.clone()));
        }
        if let Some(auth) = &self.auth {
            builder = builder.auth(auth);
        }
        if self.expose_auth {
            builder = builder.expose_auth();
        }
        if self.metered {
            builder = builder.metered();
        }
        if self.strict {
            builder = builder.overflow(OverflowPolicy::Strict);
        }
        if let Some(proxy) = &self.proxy {
            builder = builder.proxy(proxy.parse().map_err(Failure::invalid)?);
        }
        let mut has_authority = false;
        if let Some(files) = self.tls {
            has_authority = !self.listen.is_empty() && (files.keys.is_some() || files.ca.is_some());
            builder = builder.tls(files.load(&name)?);
        }
        let has_policy = has_authority || self.secrets.is_some();
        if has_policy {
            let secrets = self.secrets.into_iter().flatten().collect();
            builder = builder.policy(Credentials::new(secrets));
        }
        if self.granted != Granted::default() {
            builder = builder.rights(Permissions {
                granted: self.granted,
                has_policy,
                // A worker may dial a gateway, and a hub does not.
                is_local: !has_policy && self.hub.is_some(),
            });
        }
        let keep_results = self.keep_results.map(Duration::from_millis);
        let open =
            |path| JobStore::open(path).map_err(|it| Failure::new("StartError", "store", it));
        Ok(match (self.store, self.hub) {
            (Some(path), Some(hub)) => {
                let mut config = hub.config()?;
                config.keep_results = keep_results.unwrap_or(config.keep_results);
                config.check_schedules(&config.schedules)?;
                builder.hub(open(path)?, config)
            }
            (path, _) => {
                builder = keep_results
                    .into_iter()
                    .fold(builder, Builder::keep_results);
                path.map(open)
                    .transpose()?
                    .into_iter()
                    .fold(builder, Builder::jobs)
            }
        })
    }
}

impl TlsFiles {
    fn load(self, name: &AppId) -> Result<Tls, Failure> {
        let has_identity = self.keys.is_some() || self.identity.is_some();
        let mut tls = self
            .keys
            .map_or_default(|folder| Tls::from_folder(folder, name.as_str()));
        if let Some((certificate, key)) = self.identity {
            tls = tls.identity(certificate, key);
        }
        tls = self.ca.into_iter().fold(tls, Tls::authorities);
        if has_identity {
            tls.check(name)
                .map_err(|error| Failure::new("StartError", "tls", error))?;
        }
        Ok(tls)
    }
}

impl HubSettings {
    fn config(self) -> Result<HubConfig, Failure> {
        let mut config = HubConfig::default();
        config.lease = self.lease.map_or(config.lease, Duration::from_millis);
        for (name, queue) in self.jobs {
            let rate = |text: Option<String>| {
                let rate = text.map(|text| text.parse()).transpose();
                rate.map_err(|error| Failure::invalid(format!("queue `{name}`: {error}")))
            };
            let mut job = HubJob::new(&name);
            (job.rate, job.rate_per_key) = (rate(queue.rate)?, rate(queue.rate_per_key)?);
            (job.retries, job.retry_delay) =
                (queue.retries, Duration::from_millis(queue.retry_delay));
            job.attempt_timeout = queue.attempt_timeout.map(Duration::from_millis);
            (job.concurrency, job.concurrency_per_key) =
                (queue.concurrency, queue.concurrency_per_key);
            config.jobs.push(job);
        }
        for (id, settings) in self.schedules {
            let recurrence = match (&settings.cron, settings.every) {
                (Some(cron), None) => Recurrence::cron(cron, &settings.timezone)?,
                (None, Some(every)) => Recurrence::every(Duration::from_millis(every))?,
                _ => {
                    return Err(Failure::invalid(format!(
                        "schedule `{id}` needs either `cron` or `every`"
                    )));
                }
            };
            let mut schedule = HubSchedule::new(id, settings.job, recurrence);
            (schedule.argument, schedule.options) =
                (Payload::new(&settings.argument)?, settings.options);
            config.schedules.push(schedule);
        }
        Ok(config)
    }
}

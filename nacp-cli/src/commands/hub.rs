//! The `hub` command.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::transport::Address;
use tokio::task::JoinSet;

use crate::client::target::{Place, address_to_listen_on};
use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::service::{Config, HubSection, JobSection, Location, Role, Service};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::Output;
use crate::value::duration::duration;
use crate::value::size::size;

const EXAMPLES: &str = r#"Examples:
  nacp-cli hub --store jobs.redb --job train   listen on 127.0.0.1:7420
  nacp-cli hub hub.toml                        run with a configuration file
  nacp-cli hub hub.toml --check                validate it and its store

Beyond loopback, a file admits apps and says which may work on which jobs:
  listen = ["tls://[::]:7420"]
  [tls]
  keys = "keys"
  [hub]
  store = "postgres://nacp@db/jobs"   # password from PGPASSWORD
  [hub.jobs.train]
  retries = 3
  [hub.schedules.nightly]
  job = "train"
  cron = "0 2 * * *"
  [apps."worker/*"]
  offer = ["train"]
  [apps."api/*"]                      # the replicas of `api` keep their jobs here
  offer = ["api/*"]

Options override the keys of the same name. With PostgreSQL, further hubs wait
as standbys, and a hub that has been replaced exits with code 6. SIGHUP reloads
credentials, permissions, jobs, limits and schedules. --check prints the store's
format, the rates and each schedule's next times.
docs/guide/gateway-hub-config.md describes each key."#;

/// Run a hub, which stores jobs durably and assigns them to workers
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct HubArgs {
    /// Configuration file, in TOML
    pub(crate) config: Option<PathBuf>,

    /// A file, or a postgres:// URL
    #[arg(long, value_name = "STORE", env = "NACP_HUB_STORE", hide_env = true)]
    pub(crate) store: Option<String>,

    /// A job name to accept; repeatable
    #[arg(long = "job", value_name = "NAME", value_delimiter = ',')]
    pub(crate) jobs: Vec<String>,

    /// Address to listen on; repeatable
    #[arg(long, value_name = "ADDR", env = "NACP_LISTEN", hide_env = true, value_parser = Place::to_listen_on)]
    pub(crate) listen: Vec<Place>,

    /// Serve /metrics and /ready at this address
    #[arg(long, value_name = "ADDR", value_parser = address_to_listen_on, hide_short_help = true)]
    pub(crate) metrics: Option<Address>,

    /// Validate the configuration and the store, then exit
    #[arg(long)]
    pub(crate) check: bool,

    /// Keep a consistent copy of the store's file here
    #[arg(long, value_name = "FILE")]
    pub(crate) backup: Option<PathBuf>,

    /// Time between backups [default: 1h]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    pub(crate) backup_every: Option<Duration>,

    /// Take over the database of the hub that had this name
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    pub(crate) renamed_from: Option<String>,

    /// How long a worker may be unreachable [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) lease: Option<Duration>,

    /// Retries of a failed job [default: 0]
    #[arg(long, value_name = "N")]
    pub(crate) retries: Option<u32>,

    /// Delay before the first retry; it doubles up to 1h, plus jitter [default: 1s]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    pub(crate) retry_delay: Option<Duration>,

    /// Time limit of each attempt [default: none]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    pub(crate) attempt_timeout: Option<Duration>,

    /// How long a retry waits for the previous attempt to stop [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    pub(crate) stop_timeout: Option<Duration>,

    /// How long outcomes are retained [default: 7d]
    #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
    pub(crate) keep_results: Option<Duration>,

    /// Lost workers without a new checkpoint until a job fails [default: 5]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub(crate) max_losses: Option<NonZeroU32>,

    /// Limit on unfinished jobs [default: 1048576]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub(crate) max_jobs: Option<NonZeroUsize>,

    /// Limit on one caller's unfinished jobs [default: 1048576]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub(crate) max_jobs_per_caller: Option<NonZeroUsize>,

    /// Limit on the total size of unfinished jobs [default: 4GiB]
    #[arg(long, value_name = "SIZE", value_parser = size, hide_short_help = true)]
    pub(crate) max_job_bytes: Option<u64>,

    /// Limit on retained outcomes [default: 1048576]
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub(crate) max_results: Option<NonZeroUsize>,

    /// Limit on the total size of retained outcomes [default: 4GiB]
    #[arg(long, value_name = "SIZE", value_parser = size, hide_short_help = true)]
    pub(crate) max_result_bytes: Option<u64>,

    /// Limit on one argument, checkpoint or result [default: 16MiB]
    #[arg(long, value_name = "SIZE", value_parser = size, hide_short_help = true)]
    pub(crate) max_value_bytes: Option<u64>,
}

pub(crate) async fn run(
    args: HubArgs,
    output: &mut Output,
    interrupt: &Interrupt,
) -> Result<(), Stop> {
    let only_checks = args.check;
    let mut service = Service::prepare(move || load(&args), output.notes()).await?;
    let hub = service.config().hub.clone();
    let store = hub.store()?;
    let backups = hub.backups()?;
    if let Some(backups) = &backups {
        backups.check(output.notes())?;
    }
    if only_checks {
        let format = store
            .check(service.builder(), hub.to_config(), output.notes())
            .await?;
        return service.report_valid(format, output);
    }
    service.serve_metrics(None).await?;
    let standby_error = service.standby_error();
    let start = async |builder, config| store.start_hub(builder, config, &standby_error).await;
    let (node, file) = if store.supports_standby() {
        match service.stand_by(start, output, interrupt).await? {
            Some(started) => started?,
            None => return Ok(()),
        }
    } else {
        let starting = start(service.builder(), hub.to_config());
        interrupt.guard("start", starting).await?
    };
    // Only now, so that a store which the hub refuses does not replace the backup.
    let mut tasks = JoinSet::new();
    if let Some((backups, file)) = backups.zip(file) {
        tasks.spawn(backups.run(file, node.app_id().clone()));
    }
    match service
        .serve(&node, node.fenced(), output, interrupt)
        .await?
    {
        None => Ok(()),
        // A new process returns as a standby without this one's stale metrics.
        Some(()) => {
            let message =
                "this hub has lost its lease on the store, or the store has gone back in time";
            let failure = Failure::new(Exit::LinkLost, "store", "fenced", message);
            Err(failure.hint("start it again to make it a standby").into())
        }
    }
}

fn load(args: &HubArgs) -> Result<Config, Failure> {
    let mut config = Config::load(Role::Hub, args.config.as_deref())?;
    if !args.listen.is_empty() {
        config.listen.clone_from(&args.listen);
    }
    config.metrics = args.metrics.clone().or(config.metrics);
    config.hub = config.hub.with_args(section(args)?, &config.folder)?;
    Ok(config)
}

/// Returns the options as a `[hub]` table.
fn section(args: &HubArgs) -> Result<HubSection, Failure> {
    let store = args.store.clone().map(Location::try_from).transpose();
    let job = |name: &String| (name.clone(), JobSection::default());
    Ok(HubSection {
        store: store.map_err(Failure::usage)?,
        jobs: args.jobs.iter().map(job).collect(),
        schedules: BTreeMap::new(),
        backup: args.backup.clone(),
        renamed_from: args.renamed_from.clone(),
        backup_every: args.backup_every,
        lease: args.lease,
        retries: args.retries,
        retry_delay: args.retry_delay,
        attempt_timeout: args.attempt_timeout,
        stop_timeout: args.stop_timeout,
        keep_results: args.keep_results,
        max_losses: args.max_losses,
        max_jobs: args.max_jobs,
        max_jobs_per_caller: args.max_jobs_per_caller,
        max_job_bytes: args.max_job_bytes,
        max_results: args.max_results,
        max_result_bytes: args.max_result_bytes,
        max_value_bytes: args.max_value_bytes,
    })
}

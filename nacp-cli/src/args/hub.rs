use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use nacp::transport::Address;

use super::duration::duration;
use super::size::size;
use crate::target::{Place, address_to_listen_on};

const EXAMPLES: &str = r#"Examples:
  nacp-cli hub --store jobs.redb --job train   listen on 127.0.0.1:7420
  nacp-cli hub hub.toml                        run with a configuration file
  nacp-cli hub hub.toml --check                validate it and its store

Beyond loopback, a file must say which apps may work on which jobs:
  listen = ["tls://[::]:7420"]
  [tls]
  keys = "keys"
  [hub]
  store = "postgres://nacp@db/jobs"   # password from PGPASSWORD
  [hub.jobs.train]
  retries = 3
  [apps."worker/*"]
  offer = ["train"]

Options override the keys of the same name. With PostgreSQL, further hubs wait
as standbys, and a hub that has been replaced exits with code 6. SIGHUP reloads
credentials and permissions. docs/guide/service.md describes each key."#;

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

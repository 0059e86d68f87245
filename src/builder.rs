//! The options of an app, and its start.

// The API reference lists the methods in the order of these modules.
mod start;

mod serving;

mod access;

mod transports;

mod jobs;

#[cfg(feature = "hub")]
mod hub;

mod limits;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use nacp_link::Config;
use nacp_proto::{AppId, AppIdError};

use crate::connection::{Sockets, Target};
use crate::store::Entries;
use crate::{Handlers, IntoAppId, NApp};
pub use start::StartError;

/// Configures and starts an [`NApp`]. Invalid settings are reported by [`start`](Self::start).
///
/// ```
/// use std::time::Duration;
///
/// use nacp::auth::Secrets;
/// use nacp::{AppId, HandlerError, JobContext, NApp};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let scan = async |ctx: JobContext, pages: u32| {
///     ctx.progress(&pages)?;
///     Ok::<_, HandlerError>(pages)
/// };
/// let archive = NApp::builder("archive")
///     .listen("127.0.0.1:0")
///     .job("scan", scan)
///     .at_most(2)
///     .policy(Secrets::new([(AppId::new("reader")?, "its secret")]))
///     .reconnect_grace(Duration::from_secs(600));
/// let archive = archive.start().await?;
/// assert_eq!(archive.listen_addresses().len(), 1);
/// # Ok(())
/// # }
/// ```
///
/// The guide's Configuration page lists all defaults and limits. Some options need a Cargo feature:
///
/// | Feature | Enables |
/// | --- | --- |
/// | `macros` | `#[nacp::service]` |
/// | `tower` | tower's layers as [middleware](crate::middleware), and clients as its services |
/// | `store` | `JobStore`, which persists [`jobs`](Self::jobs) in a file |
/// | `store-upgrade` | `store`, and opening a file of nacp 0.2.0 |
/// | `hub` | `Builder::hub`, which makes the app a [durable job queue](crate::hub) |
/// | `postgres` | `PostgresStore`, which stores a hub's jobs in PostgreSQL; implies `hub` |
/// | `tls` | `tls://` addresses and certificate authentication |
/// | `ws` | `ws://` addresses, for browsers; with `tls` also `wss://` |
/// | `streamable-http` | dialling `http://` addresses, such as NASDK's; with `tls` also `https://` |
/// | `deflate` | `Builder::compress`, for links that are slow or paid by the byte |
/// | `axum` | `nacp::axum::route`, which serves the app on an axum server's port |
/// | `schema` | JSON Schemas for handler arguments and results |
/// | `typescript` | `nacp::typescript::module`, which generates a service's TypeScript client |
/// | `cron` | cron expressions and time zones for a hub's schedules; implies `hub` |
/// | `metrics` | reporting through the `metrics` crate |
#[must_use = "a builder does nothing until `start` is called"]
pub struct Builder {
    config: Result<Config, StartError>,
    listens: Vec<String>,
    /// What the driver is started with. Its transport and its listeners are set at the start.
    options: nacp_runtime::Options,
    #[cfg(feature = "ws")]
    trusted_proxies: Vec<nacp_net::IpRange>,
    max_message_bytes: Option<u64>,
    handlers: Handlers,
    jobs: nacp_jobs::Config,
    /// Only [`jobs`](Self::jobs) names this function, so that a program without a store does not link its reader.
    restore: Option<fn(&Arc<nacp_runtime::Driver>, Entries)>,
    names: Option<PathBuf>,
    /// The hub that keeps the keyed jobs.
    jobs_at: Option<Target>,
}

/// # Creating an app
impl NApp {
    /// Returns a builder for an app with the given id.
    ///
    /// An id that ends in `/*` is a name prefix: `render/*` generates an id such as
    /// `render/7f3a9c0144d2e6b1`. It is unique among the running apps on this machine, and is
    /// reused after the app exits (see [`Builder::names_in`]).
    ///
    /// [`Builder::start`] returns an error if the id is invalid.
    pub fn builder(app: impl IntoAppId) -> Builder {
        Builder::new(app.into_app_id())
    }
}

impl Builder {
    fn new(app: Result<AppId, AppIdError>) -> Self {
        Self {
            config: app.map(started_with).map_err(StartError::from),
            listens: Vec::new(),
            options: nacp_runtime::Options::new(Arc::new(Sockets::default()), &[]),
            #[cfg(feature = "ws")]
            trusted_proxies: Vec::new(),
            max_message_bytes: None,
            handlers: Handlers::default(),
            jobs: nacp_jobs::Config::default(),
            restore: None,
            names: None,
            jobs_at: None,
        }
    }

    pub(crate) fn with(mut self, change: impl FnOnce(&mut Handlers)) -> Self {
        change(&mut self.handlers);
        self
    }

    fn fail(mut self, error: StartError) -> Self {
        self.config = self.config.and(Err(error));
        self
    }
}

fn started_with(app: AppId) -> Config {
    Config::new(app).system_memory(nacp_runtime::system_memory())
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("config", &self.config)
            .field("listens", &self.listens)
            .finish_non_exhaustive()
    }
}

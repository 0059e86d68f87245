//! Checks the builder's options, and starts the app.

use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use nacp_jobs::Endpoint;
use nacp_link::internal::Alias;
use nacp_link::{Admittance, Config, ConfigError, Node};
use nacp_proto::{AppId, AppIdError, Entry, PayloadError};
use nacp_runtime::{Driver, ReservedId, cooperate, now, wall_clock};
use nacp_transport_tcp::Options;
use thiserror::Error;

use super::Builder;
use crate::connection::{Listener, Target, Transport, TransportError};
use crate::serving::{DuplicateHandler, InvalidHandlers, MisplacedOption};
use crate::store::StorageError;
use crate::{ConnectError, NApp};

/// An error returned by [`Builder::start`].
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The app id is invalid.
    #[error(transparent)]
    App(#[from] AppIdError),
    /// An option is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Two handlers have the same name, or a handler has a reserved name.
    #[error(transparent)]
    DuplicateHandler(#[from] DuplicateHandler),
    /// An option such as `at_most` does not follow a handler to which it applies.
    #[error(transparent)]
    MisplacedOption(#[from] MisplacedOption),
    /// The credential cannot be encoded.
    #[error("cannot encode the credential: {0}")]
    Auth(PayloadError),
    /// The app would listen on a non-loopback address without authentication.
    #[error(
        "refusing to listen on `{address}` without authentication: set a policy, bind to \
         loopback, or call `admit_everybody`"
    )]
    Open {
        /// The listen address.
        address: String,
    },
    /// An app id could not be reserved for a name prefix such as `render/*`.
    #[error("cannot reserve an app id for `{kind}`: {why}")]
    Name {
        /// The name prefix.
        kind: AppId,
        /// The underlying error.
        why: std::io::Error,
    },
    /// A listener could not be bound.
    #[error("cannot listen on `{address}`: {why}")]
    Listen {
        /// The listen address.
        address: String,
        /// The underlying error.
        why: TransportError,
    },
    /// The job store could not be read.
    #[error("cannot load the stored jobs: {0}")]
    Jobs(StorageError),
    /// The target of [`jobs_at`](Builder::jobs_at) is invalid.
    #[error("cannot keep the jobs at this hub: {0}")]
    Hub(ConnectError),
    /// The target of [`jobs_at`](Builder::jobs_at) has no app id, or that of this app.
    #[error("`jobs_at` needs the name of another app, as in `hub@tls://HOST:PORT`")]
    UnnamedHub,
    /// A schedule of the hub is invalid.
    #[cfg(feature = "hub")]
    #[error(transparent)]
    Schedule(#[from] crate::hub::ScheduleError),
    /// The operating system could not provide the random seed for ids.
    #[error("no random bytes from the operating system: {0}")]
    Random(std::io::Error),
}

impl From<InvalidHandlers> for StartError {
    fn from(error: InvalidHandlers) -> Self {
        match error {
            InvalidHandlers::Duplicate(error) => error.into(),
            InvalidHandlers::Misplaced(error) => error.into(),
        }
    }
}

/// # Starting
impl Builder {
    /// Starts the app on the current tokio runtime.
    ///
    /// # Errors
    ///
    /// [`StartError`] for the first failure. Nothing is left running.
    ///
    /// # Panics
    ///
    /// Panics if called outside a tokio runtime with timers enabled.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no side effects.
    pub fn start(self) -> impl Future<Output = Result<NApp, StartError>> + Send {
        self.start_boxed()
    }

    // The body of an async function is compiled by each crate that awaits it, unless it is behind a trait object.
    fn start_boxed(self) -> BoxFuture<'static, Result<NApp, StartError>> {
        Box::pin(self.start_node())
    }

    async fn start_node(self) -> Result<NApp, StartError> {
        cooperate().await;
        let (mut decl, hub_jobs) = (self.handlers.decl(), self.checked_hub_jobs()?);
        decl.events.extend_from_slice(&hub_jobs);
        let handlers = self.handlers.checked(&hub_jobs)?;
        let config = self.config?;
        // A generated id may differ at each start, so a hub's store belongs to the prefix.
        #[cfg(feature = "hub")]
        let owner = config.app_id().clone();
        let (config, name) = reserve_name(config.decl(decl), self.names.as_deref())?;
        let (config, alias) = reserve_alias(
            config,
            name.is_some(),
            self.jobs_at.as_ref(),
            self.names.as_deref(),
        )?;
        let mut options = self.options;
        let config = complete(config, &mut options, self.max_message_bytes);

        let seed = random_seed()?;
        let node = Node::new(config, now(), wall_clock().as_millis() as f64, seed)?;
        let stored = match &options.storage {
            Some(storage) => storage.load().await.map_err(StartError::Jobs)?,
            None => Vec::new(),
        };
        #[cfg(feature = "hub")]
        let index = match &options.hub {
            Some(hub) => Some(hub.take_over_as(&owner).await.map_err(StartError::Jobs)?),
            None => None,
        };
        let listeners = bind(&*options.transport, self.listens).await?;
        check_listeners(&options, &listeners)?;
        let endpoint = Endpoint::new(node, self.jobs, now(), wall_clock());

        #[cfg(feature = "ws")]
        if !self.trusted_proxies.is_empty() {
            let trusted = self.trusted_proxies;
            options.on_accept = Some(Box::new(move |channel| channel.behind_proxies(&trusted)));
        }
        options.set_listeners(&listeners);
        options.guard = Some(Box::new((name, alias)));
        let driver = Driver::start(endpoint, handlers, options);
        let napp = NApp::new(Arc::clone(&driver));
        if let Some(restore) = self.restore {
            restore(&driver, stored);
        }
        #[cfg(feature = "hub")]
        if let Some(index) = index {
            driver.start_hub(index);
        }
        if let Some(hub) = self.jobs_at
            && let Err(error) = napp.connect(hub).forever()
        {
            driver.terminate_now();
            return Err(StartError::Hub(error));
        }
        for listener in listeners {
            driver.accept_from(listener);
        }
        Ok(napp)
    }

    fn checked_hub_jobs(&self) -> Result<Vec<Entry>, StartError> {
        #[cfg(feature = "hub")]
        if let Some(hub) = &self.options.hub {
            hub.check()?;
            return Ok(hub.entries().collect());
        }
        Ok(Vec::new())
    }
}

/// Replaces a name prefix with an id, which is this app's for as long as the reservation exists.
fn reserve_name(
    config: Config,
    folder: Option<&Path>,
) -> Result<(Config, Option<ReservedId>), StartError> {
    let kind = config.app_id().clone();
    if !kind.is_kind() {
        return Ok((config, None));
    }
    let name = ReservedId::new(&kind, folder).map_err(|why| StartError::Name { kind, why })?;
    Ok((config.generated(name.app.clone()), Some(name)))
}

/// Gives a replica the id by which its hub knows it. One that was generated already serves as that.
fn reserve_alias(
    config: Config,
    is_generated: bool,
    hub: Option<&Target>,
    folder: Option<&Path>,
) -> Result<(Config, Option<ReservedId>), StartError> {
    let (Some(hub), own) = (hub, config.app_id().clone()) else {
        return Ok((config, None));
    };
    let at = hub.app().filter(|it| **it != own).cloned();
    let at = at.ok_or(StartError::UnnamedHub)?;
    if is_generated {
        return Ok((config.alias(Alias { at, id: own }), None));
    }
    let kind = AppId::new(format!("{}/*", own.as_str()))?;
    let name = ReservedId::new(&kind, folder).map_err(|why| StartError::Name { kind, why })?;
    let id = name.app.clone();
    Ok((config.alias(Alias { at, id }), Some(name)))
}

/// Gives the link's options and the driver's what each implies for the other.
fn complete(
    config: Config,
    options: &mut nacp_runtime::Options,
    max_message_bytes: Option<u64>,
) -> Config {
    let mut config = config.longest_backoff(options.reconnect.raised_longest().unwrap_or_default());
    let has_policy = options.policy.is_some();
    let exposure = &mut options.exposure;
    if has_policy {
        config = config.admittance(Admittance::Ask);
    } else if exposure.admits_everybody {
        config = config.admittance(Admittance::Strangers);
    }
    let sockets = std::mem::take(&mut exposure.sockets).unix_world_accessible(has_policy);
    #[cfg(feature = "tls")]
    let sockets = sockets.certified_as(config.app_id().clone());
    exposure.sockets = sockets.options(|it| following(it, &config, max_message_bytes));
    if !exposure.has_custom_transport {
        options.transport = Arc::new(exposure.sockets.clone());
    }
    config
}

fn check_listeners(
    options: &nacp_runtime::Options,
    listeners: &[Box<dyn Listener>],
) -> Result<(), StartError> {
    match beyond_loopback(listeners) {
        Some(address) if options.is_local_only() => Err(StartError::Open { address }),
        _ => Ok(()),
    }
}

async fn bind(
    transport: &dyn Transport,
    addresses: Vec<String>,
) -> Result<Vec<Box<dyn Listener>>, StartError> {
    let mut listeners = Vec::with_capacity(addresses.len());
    for address in addresses {
        match transport.listen(&address).await {
            Ok(listener) => listeners.push(listener),
            Err(why) => return Err(StartError::Listen { address, why }),
        }
    }
    Ok(listeners)
}

/// Returns the address of a listener that other machines can reach.
fn beyond_loopback(listeners: &[Box<dyn Listener>]) -> Option<String> {
    let exposed = listeners.iter().find(|listener| {
        listener
            .local_addr()
            .is_some_and(|addr| !addr.ip().to_canonical().is_loopback())
    });
    Some(exposed?.local_address())
}

/// Returns the socket options with what the link's options imply.
fn following(mut options: Options, config: &Config, max_message_bytes: Option<u64>) -> Options {
    if let Some(bytes) = max_message_bytes {
        let limits = options.get_limits().max_message_bytes(bytes);
        options = options.limits(limits);
    }
    // Without heartbeats, keepalive has its default, as with frequent ones.
    let options = options.heartbeat_interval(config.get_heartbeat_interval().unwrap_or_default());
    options.handshake_timeout(config.waits().handshake_timeout)
}

fn random_seed() -> Result<[u8; 32], StartError> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|why| StartError::Random(why.into()))?;
    Ok(seed)
}

//! What the gateway and the hub share: the configuration file, TLS, access control, reloading and monitoring.

mod access;
mod addresses;
mod apps;
mod backup;
mod config;
mod creation_time;
pub(crate) mod http;
mod hub;
mod monitor;
#[cfg(feature = "nats")]
mod nats;
#[cfg(not(feature = "nats"))]
mod no_nats;
#[cfg(not(feature = "postgres"))]
mod no_postgres;
#[cfg(feature = "postgres")]
mod postgres;
mod schedule;
mod store;
pub(crate) mod store_file;
mod system;
mod values;

use std::io;
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::time::SystemTime;

use nacp::connection::Sockets;
use nacp::hub::{HubConfig, StoreFormat};
use nacp::{AppId, Builder, NApp};
use serde::Serialize;
use tokio::sync::watch;

pub(crate) use self::access::Access;
use self::access::Rules;
pub(crate) use self::config::{Config, Role};
use self::hub::JobRates;
pub(crate) use self::hub::{HubSection, JobSection};
use self::monitor::Monitor;
pub(crate) use self::nats::Status;
#[cfg(not(feature = "nats"))]
use self::no_nats as nats;
#[cfg(not(feature = "postgres"))]
use self::no_postgres as postgres;
use self::schedule::Preview;
pub(crate) use self::store::Location;
use self::system::{Hangup, State};
use crate::error::failure::{Failure, Stop};
use crate::ui::interrupt::Interrupt;
use crate::ui::output::{Notes, Output};

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Event<'a> {
    Listening {
        app: &'a str,
        addresses: Vec<String>,
        metrics: Option<&'a str>,
    },
    Standby {
        metrics: Option<&'a str>,
    },
    Reloaded(Reloaded),
}

#[derive(Default, Serialize)]
struct Reloaded {
    /// Why the running configuration differs from the file.
    failure: Option<String>,
    /// Top-level keys, as scripts know them. `failure` names those within `[hub]`.
    needs_restart: Vec<&'static str>,
    disconnected: Vec<String>,
}

#[derive(Serialize)]
struct Checked<'a> {
    listen: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    store_format: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    rates: Vec<JobRates<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    schedules: Vec<Preview>,
}

pub(crate) struct Service {
    load: Box<dyn Fn() -> Result<Config, Failure>>,
    /// The settings in effect.
    config: Config,
    access: Access,
    sockets: Sockets,
    hangup: Hangup,
    monitor: Option<Monitor>,
    standby_error: watch::Sender<Option<String>>,
}

impl Service {
    /// Does everything that precedes binding, so `--check` and a start cannot disagree.
    pub(crate) async fn prepare(
        load: impl Fn() -> Result<Config, Failure> + 'static,
        notes: Notes,
    ) -> Result<Self, Failure> {
        let hangup =
            Hangup::listen().map_err(|error| Failure::local("signals", error.to_string()))?;
        let config = load()?;
        config.validate()?;
        addresses::check(&config.listen, config.metrics.as_ref()).await?;
        let rules = Rules::load(&config)?;
        config.warn(notes);
        let sockets = Sockets::default()
            .options(|it| if config.metered { it.metered() } else { it })
            .tls(config.tls())
            .certified_as(config.name())
            .origins(&config.origins)
            .trusted_proxies(config.trusted_proxies.iter().copied())
            // A hub that authenticates no app must not be open to other users.
            .unix_world_accessible(config.role == Role::Gateway || !config.everybody);
        let service = Self {
            load: Box::new(load),
            access: Access::new(rules),
            config,
            sockets,
            hangup,
            monitor: None,
            standby_error: watch::Sender::default(),
        };
        let mut checked = Ok(());
        drop(service.builder().config(|link| {
            checked = link.validate();
            link
        }));
        checked.map_err(|error| Failure::usage(error.to_string()))?;
        Ok(service)
    }

    pub(crate) const fn config(&self) -> &Config {
        &self.config
    }

    /// Returns where a hub reports why it cannot use its store, until it is active.
    pub(crate) fn standby_error(&self) -> watch::Sender<Option<String>> {
        self.standby_error.clone()
    }

    /// Prints the result of `--check`.
    pub(crate) fn report_valid(
        &self,
        format: Option<StoreFormat>,
        output: &mut Output,
    ) -> Result<(), Stop> {
        let listen = self.config.listen.iter().map(ToString::to_string).collect();
        let (now, sections) = (SystemTime::now(), self.config.hub.schedules.iter());
        let schedules: Vec<_> = sections.map(|(id, it)| it.preview(id, now)).collect();
        let rates = self.config.hub.rates();
        rates.iter().try_for_each(|job| output.word(job))?;
        for line in schedules.iter().flat_map(Preview::lines) {
            output.word(line)?;
        }
        if let Some(format) = format {
            output.word(format_args!("the store has {format}"))?;
        }
        output.word("the configuration is valid")?;
        let checked = Checked {
            listen,
            store_format: format.map(StoreFormat::number),
            rates,
            schedules,
        };
        Ok(output.document(self.config.role.name(), checked, None)?)
    }

    /// Starts the HTTP endpoint, if there is one. Call it before the node starts recording.
    pub(crate) async fn serve_metrics(
        &mut self,
        nats: Option<watch::Receiver<Status>>,
    ) -> Result<(), Failure> {
        if let Some(address) = &self.config.metrics {
            let (name, error) = (self.config.name(), self.standby_error.subscribe());
            self.monitor = Some(Monitor::start(address, name, nats, error).await?);
        }
        Ok(())
    }

    pub(crate) fn builder(&self) -> Builder {
        let mut builder = NApp::builder(self.config.name())
            .transport(self.sockets.clone())
            .policy(self.access.clone())
            .rights(self.access.clone());
        for address in &self.config.listen {
            builder = builder.listen(nacp::connection::Target::from(address).address());
        }
        if let Some(bytes) = self.config.memory_max {
            builder = builder.memory_max(bytes);
        }
        if self.config.metered {
            builder = builder.metered();
        }
        if self.config.compress {
            builder = builder.compress();
        }
        if let Some(interval) = self.config.heartbeat {
            builder = builder.heartbeat_interval(Some(interval));
        }
        if let Some(grace) = self.config.grace {
            builder = builder.reconnect_grace(grace);
        }
        builder
    }

    /// Announces a standby, and handles reloads until `activate` completes, or until an interrupt, which returns `None`.
    ///
    /// A hub acts on its jobs and schedules as it starts, so a reload that changes its options cancels `activate` and calls it again.
    pub(crate) async fn stand_by<T>(
        &mut self,
        activate: impl AsyncFn(Builder, HubConfig) -> T,
        output: &mut Output,
        interrupt: &Interrupt,
    ) -> io::Result<Option<T>> {
        let metrics = self.monitor.as_ref().map(Monitor::url);
        output
            .notes()
            .note("on standby until no other hub is active");
        self.report(Event::Standby { metrics }, output)?;
        loop {
            let config = self.config.hub.to_config();
            let mut activation = pin!(activate(self.builder(), config.clone()));
            while self.config.hub.to_config() == config {
                let next = self.reload_before(None, activation.as_mut(), output, interrupt);
                if let ControlFlow::Break(ended) = next.await? {
                    return Ok(ended);
                }
            }
        }
    }

    /// Announces the node and runs it until `end` completes, or until an interrupt, which returns `None`.
    pub(crate) async fn serve(
        &mut self,
        node: &NApp,
        end: impl Future<Output = ()>,
        output: &mut Output,
        interrupt: &Interrupt,
    ) -> io::Result<Option<()>> {
        if let Some(monitor) = &self.monitor {
            monitor.observe(node);
        }
        let (app, addresses) = (node.app_id(), node.listen_addresses());
        for address in &addresses {
            output.human(format_args!("{app}@{address}"))?;
        }
        let metrics = self.monitor.as_ref().map(Monitor::url);
        self.report(
            Event::Listening {
                app: app.as_str(),
                addresses,
                metrics,
            },
            output,
        )?;
        interrupt.allow_slow_shutdown();
        let ended = self.reload_until(node, end, output, interrupt).await;
        system::notify(&State::Stopping);
        if self.config.role == Role::Hub {
            // Without an unregister, callers' requests wait for the next hub. All that it confirmed is committed.
            node.terminate_now();
        }
        tokio::select! {
            _ = node.terminate() => {}
            () = interrupt.times(2) => {}
        }
        node.terminate_now();
        ended
    }

    async fn reload_until(
        &mut self,
        node: &NApp,
        end: impl Future<Output = ()>,
        output: &mut Output,
        interrupt: &Interrupt,
    ) -> io::Result<Option<()>> {
        let mut end = pin!(end);
        loop {
            let next = self.reload_before(Some(node), end.as_mut(), output, interrupt);
            if let ControlFlow::Break(ended) = next.await? {
                return Ok(ended);
            }
        }
    }

    /// Handles one reload, unless `end` or an interrupt comes first.
    async fn reload_before<T>(
        &mut self,
        node: Option<&NApp>,
        end: Pin<&mut impl Future<Output = T>>,
        output: &mut Output,
        interrupt: &Interrupt,
    ) -> io::Result<ControlFlow<Option<T>>> {
        system::notify(&State::Ready);
        tokio::select! {
            biased;
            () = interrupt.times(1) => return Ok(ControlFlow::Break(None)),
            // Before `end`, so that a standby does not take over with options that it was told to replace.
            () = self.hangup.recv() => {}
            ended = end => return Ok(ControlFlow::Break(Some(ended))),
        }
        system::notify(&State::Reloading);
        let reloaded = self.reload(node, output.notes()).await;
        if let Some(monitor) = &self.monitor {
            monitor.record_reload(reloaded.failure.is_none());
        }
        self.report(Event::Reloaded(reloaded), output)?;
        Ok(ControlFlow::Continue(()))
    }

    async fn reload(&mut self, node: Option<&NApp>, notes: Notes) -> Reloaded {
        let mut reloaded = Reloaded::default();
        let fixed = match self.apply(node, notes) {
            Ok(keys) => keys,
            Err(failure) => {
                notes.warning(format_args!(
                    "reload failed, and nothing changed: {}",
                    failure.message
                ));
                reloaded.failure = Some(failure.message.clone());
                return reloaded;
            }
        };
        let tops = fixed.iter().filter_map(|key| key.split('.').next());
        reloaded.needs_restart = tops.collect();
        reloaded.needs_restart.dedup();
        if let Some(node) = node {
            let apps = node.revise_policy().await;
            reloaded.disconnected = apps.iter().map(AppId::as_str).map(str::to_owned).collect();
            node.revise_rights();
        }
        if fixed.is_empty() {
            notes.note("reloaded the configuration");
        } else {
            let keys = fixed.join(", ");
            let message = format!("reloaded, except for keys that need a restart: {keys}");
            notes.warning(&message);
            reloaded.failure = Some(message);
        }
        reloaded
    }

    /// Applies all reloadable settings or none. Returns the changed keys that need a restart.
    fn apply(&mut self, node: Option<&NApp>, notes: Notes) -> Result<Vec<&'static str>, Failure> {
        let mut config = (self.load)()?;
        config.validate()?;
        let needs_restart = config.keep_fixed_keys(&self.config)?;
        let rules = Rules::load(&config)?;
        if config.uses_tls() {
            let reloaded = self.sockets.reload_tls(config.tls());
            reloaded.map_err(|error| Failure::local("tls", error.to_string()))?;
        }
        if let Some(hub) = node.filter(|_| config.role == Role::Hub) {
            // It cannot fail after the certificates have changed: loading and `keep_fixed_keys` have made its checks.
            let replaced = hub.reconfigure_hub(config.hub.to_config());
            replaced.map_err(|error| Failure::usage(error.to_string()))?;
        }
        self.access.replace(rules);
        config.warn(notes);
        self.config = config;
        Ok(needs_restart)
    }

    fn report(&self, event: Event<'_>, output: &mut Output) -> io::Result<()> {
        output.record(&format!("{}-event", self.config.role.name()), event)
    }
}

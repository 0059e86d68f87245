//! The configuration file and its rules.

use std::path::{Path, PathBuf};
use std::time::Duration;

use nacp::AppId;
use nacp::connection::{OverflowPolicy, Tls};
use nacp::net::{IpRange, text};
use nacp::transport::Address;
use serde::Deserialize;

use super::addresses::is_local;
use super::apps::{Apps, Entry};
use super::hub::HubSection;
use super::nats::NatsSection;
use super::values::{self, keep};
use crate::client::target::Place;
use crate::client::tls::TlsArgs;
use crate::error::failure::Failure;
use crate::ui::output::Notes;
use crate::value::toml_text::from_toml;

/// The configuration without a file.
const DEFAULT: &str = "listen = ['127.0.0.1:7420']\neverybody = true";

/// Anything less is a forgotten unit.
const MIN_MEMORY: u64 = 1 << 20;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Role {
    #[default]
    Gateway,
    Hub,
}

impl Role {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Gateway => "gateway",
            Self::Hub => "hub",
        }
    }
}

/// The metered grace period. The default would rerun a job after any short outage, and its renewals would outweigh all else.
const METERED_LEASE: Duration = Duration::from_mins(15);

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Config {
    #[serde(deserialize_with = "values::name")]
    name: Option<AppId>,
    #[serde(deserialize_with = "values::listeners")]
    pub(crate) listen: Vec<Place>,
    #[serde(deserialize_with = "values::address")]
    pub(crate) metrics: Option<Address>,
    #[serde(deserialize_with = "values::size")]
    pub(super) memory_max: Option<u64>,
    #[serde(deserialize_with = "values::duration")]
    pub(super) grace: Option<Duration>,
    pub(super) metered: bool,
    pub(super) compress: bool,
    #[serde(deserialize_with = "values::duration")]
    pub(super) heartbeat: Option<Duration>,
    #[serde(deserialize_with = "values::overflow")]
    pub(crate) overflow: Option<OverflowPolicy>,
    #[serde(deserialize_with = "values::origins")]
    pub(super) origins: Vec<String>,
    #[serde(deserialize_with = "values::ranges")]
    pub(super) trusted_proxies: Vec<IpRange>,
    pub(crate) nats: Option<NatsSection>,
    pub(crate) hub: HubSection,
    pub(super) everybody: bool,
    #[serde(deserialize_with = "values::tls")]
    tls: TlsArgs,
    pub(super) apps: Apps,
    #[serde(skip)]
    pub(super) role: Role,
    /// The base of relative file names.
    #[serde(skip)]
    pub(crate) folder: PathBuf,
}

impl Config {
    /// Parses the file. Without one, the service listens on loopback and admits every app.
    pub(crate) fn load(role: Role, path: Option<&Path>) -> Result<Self, Failure> {
        let Some(path) = path else {
            return Ok(Self {
                role,
                ..from_toml(DEFAULT).map_err(Failure::usage)?
            });
        };
        if path.to_string_lossy().contains("://") {
            return Err(Failure::usage("expected a configuration file, not a URL"));
        }
        let shown = path.display();
        let text = text::read(path)
            .map_err(|error| Failure::local("config", format!("{shown}: {error}")))?;
        let mut config: Self =
            from_toml(&text).map_err(|error| Failure::usage(format!("{shown}: {error}")))?;
        for schedule in config.hub.schedules.values_mut() {
            schedule.locate(&shown, &text);
        }
        let folder = path.parent().map_or_default(Path::to_owned);
        let mut hub = config.hub;
        if config.metered && role == Role::Hub {
            hub.lease.get_or_insert(METERED_LEASE);
        }
        Ok(Self {
            role,
            hub,
            tls: TlsArgs::default().or(config.tls, &folder),
            folder,
            ..config
        })
    }

    pub(super) fn name(&self) -> AppId {
        let name = self
            .name
            .clone()
            .or_else(|| AppId::new(self.role.name()).ok());
        name.unwrap_or_else(|| unreachable!("a role's name is a valid app id"))
    }

    pub(super) fn tls(&self) -> Tls {
        self.tls.to_tls(&self.name())
    }

    pub(super) fn uses_tls(&self) -> bool {
        self.listen.iter().any(Place::is_encrypted)
    }

    /// Checks that the settings are consistent, and that the TLS and NATS files are usable.
    pub(super) fn validate(&self) -> Result<(), Failure> {
        if let Some(conflict) = self.conflict() {
            return Err(Failure::usage(conflict));
        }
        if self.uses_tls() {
            let exists = self.tls.check_to_listen(&self.name(), &self.listen);
            exists.map_err(|failure| {
                failure.hint("create one with `nacp-cli keys NAME`, and set `keys` under [tls]")
            })?;
            let usable = self.tls().check(&self.name());
            usable.map_err(|error| Failure::local("listen", error.to_string()))?;
        }
        self.nats
            .as_ref()
            .map_or(Ok(()), |nats| nats.check(&self.folder))
    }

    fn conflict(&self) -> Option<&'static str> {
        let has_web = self
            .listen
            .iter()
            .any(|place| matches!(place, Place::Web(_)));
        let is_gateway = self.role == Role::Gateway;
        let apps = &self.apps;
        let rules = [
            (
                is_gateway && self.hub != HubSection::default(),
                "[hub] belongs to `nacp-cli hub`, not to a gateway",
            ),
            (
                !is_gateway && self.nats.is_some(),
                "[nats] belongs to a gateway; hubs fail over through PostgreSQL",
            ),
            (
                self.listen.is_empty(),
                "`listen` must have at least one address",
            ),
            (
                !is_gateway && self.overflow.is_some(),
                "`overflow` is only for a gateway: a hub must not evict results",
            ),
            (
                self.memory_max.is_some_and(|bytes| bytes < MIN_MEMORY),
                "`memory-max` must be at least 1 MiB: a bare number is bytes, so add a unit, as in \"2GiB\"",
            ),
            (
                self.tls != TlsArgs::default() && !self.uses_tls(),
                "[tls] is set, but no `listen` address starts with tls:// or wss://",
            ),
            (
                self.tls.is_incomplete(),
                "[tls] must set `cert` and `key` together",
            ),
            (
                self.serves_sites() && !has_web,
                "`origins` and `trusted-proxies` need a ws:// or wss:// address in `listen`",
            ),
            (
                !self.everybody && self.apps.named.is_empty() && !self.tls.knows_apps(),
                "no app could authenticate: set `keys` or `ca` under [tls], list [apps], or set `everybody = true`",
            ),
            (
                is_gateway && apps.any(|it| it.run.is_some() || it.control.is_some()),
                "a gateway cannot enforce `run` or `control`: set them at the hub or worker that owns the jobs",
            ),
            (
                is_gateway && apps.any(|it| it.watch.iter().flatten().any(|name| name != "*")),
                "a gateway has no jobs to watch: set `watch` at the hub, or `watch = [\"*\"]` for the gateway's own links and events",
            ),
            (
                is_gateway && apps.any(|it| it.max_priority.is_some()),
                "a gateway cannot enforce `max-priority`: set it at the hub",
            ),
            // The next two would read as if they restricted the apps that they do not name.
            (
                !is_gateway
                    && apps.others.run.is_none()
                    && apps
                        .any(|it| it.run.is_some() || it.watch.is_some() || it.control.is_some()),
                "`run`, `watch` or `control` is set, but not what other apps may run: under [apps.\"*\"], add `run = []` for no job, or `run = [\"*\"]` for all",
            ),
            (
                self.is_local() && apps.others.offer.is_none() && apps.any(|it| it.offer.is_some()),
                "`offer` is set, but not what other local apps may offer: under [apps.\"*\"], add `offer = []` for no name, or `offer = [\"*\"]` for all",
            ),
        ];
        rules
            .into_iter()
            .find_map(|(is_broken, message)| is_broken.then_some(message))
    }

    /// Returns whether the service serves only this machine and authenticates nobody, so that all callers are the local user.
    pub(super) fn is_local(&self) -> bool {
        self.everybody
            && !self.has_credentials()
            && !self.serves_sites()
            && self.listen.iter().all(is_local)
    }

    fn has_credentials(&self) -> bool {
        self.tls.knows_apps() || self.apps.any(Entry::has_credential)
    }

    const fn serves_sites(&self) -> bool {
        !self.origins.is_empty() || !self.trusted_proxies.is_empty()
    }

    /// Prints settings that are valid but probably unintended.
    pub(super) fn warn(&self, notes: Notes) {
        let apps = &self.apps;
        if self.tls.is_one_folder()
            && let Err(error) = self.tls().check_issuer()
        {
            notes.warning(error);
        }
        for (id, schedule) in &self.hub.schedules {
            schedule.warn(id, notes);
        }
        if !self.everybody && !self.has_credentials() {
            notes.warning("no app can authenticate: set `secret-file` or `user` under [apps]");
        }
        for (app, entry) in &apps.named {
            for name in entry.granted().filter(|name| {
                // Only the wildcard and the names of services have one.
                self.role == Role::Hub && !name.contains('*') && !self.hub.jobs.contains_key(*name)
            }) {
                notes.warning(format_args!(
                    "`{app}` has a permission for `{name}`, which is not a job of this hub; \
                     keep it only while stored jobs have that name"
                ));
            }
            let is_unclaimed = apps.table(app, Entry::has_credential).is_none();
            if self.everybody && is_unclaimed && entry.granted().next().is_some() {
                notes.warning(format_args!("with `everybody = true`, any client can claim the name `{app}` and its permissions"));
            }
        }
    }

    /// Resets the settings that a reload cannot change to their `running` values, and returns the keys that differed.
    ///
    /// # Errors
    ///
    /// Fails if the remaining changes are invalid or unsafe without those.
    pub(super) fn keep_fixed_keys(&mut self, running: &Self) -> Result<Vec<&'static str>, Failure> {
        self.name = Some(self.name());
        let keys = [
            ("name", keep(&mut self.name, &Some(running.name()))),
            ("listen", keep(&mut self.listen, &running.listen)),
            ("metrics", keep(&mut self.metrics, &running.metrics)),
            (
                "memory-max",
                keep(&mut self.memory_max, &running.memory_max),
            ),
            ("grace", keep(&mut self.grace, &running.grace)),
            ("metered", keep(&mut self.metered, &running.metered)),
            ("compress", keep(&mut self.compress, &running.compress)),
            ("heartbeat", keep(&mut self.heartbeat, &running.heartbeat)),
            ("overflow", keep(&mut self.overflow, &running.overflow)),
            ("origins", keep(&mut self.origins, &running.origins)),
            (
                "trusted-proxies",
                keep(&mut self.trusted_proxies, &running.trusted_proxies),
            ),
            ("nats", keep(&mut self.nats, &running.nats)),
        ];
        let keys: Vec<_> = keys
            .into_iter()
            .chain(self.hub.keep_fixed_keys(&running.hub))
            .filter_map(|(key, differed)| differed.then_some(key))
            .collect();
        // The file may open access only because it also stops listening publicly.
        let exposes = self.everybody
            && !running.everybody
            && keys.iter().any(|key| matches!(*key, "listen" | "origins"));
        if exposes
            || self.conflict().is_some()
            || (self.uses_tls() && self.tls().check(&self.name()).is_err())
        {
            return Err(Failure::usage(format!(
                "the changes depend on keys that need a restart: {}",
                keys.join(", ")
            )));
        }
        Ok(keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_address_is_the_one_that_clients_dial() {
        let config = Config::load(Role::Gateway, None).unwrap();
        let listen = config.listen.iter().map(ToString::to_string);
        assert!(listen.eq(["127.0.0.1:7420"]));
    }
}

//! The `[apps]` tables: credentials and permissions by app name.

use std::collections::BTreeMap;
use std::path::PathBuf;

use nacp::{AppId, AppIdError};
use serde::Deserialize;

use super::values;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Entry {
    pub(super) secret_file: Option<PathBuf>,
    /// The user id of its process, on a Unix socket.
    pub(super) user: Option<u32>,
    #[serde(deserialize_with = "values::offers")]
    pub(super) offer: Option<Vec<String>>,
    #[serde(deserialize_with = "values::names")]
    pub(super) run: Option<Vec<String>>,
    #[serde(deserialize_with = "values::names")]
    pub(super) watch: Option<Vec<String>>,
    #[serde(deserialize_with = "values::names")]
    pub(super) control: Option<Vec<String>>,
    /// Read only to be refused with its remedy.
    private_keys: Option<bool>,
    pub(super) shared_jobs: Option<bool>,
    pub(super) max_priority: Option<i32>,
}

impl Entry {
    pub(super) const fn has_credential(&self) -> bool {
        self.secret_file.is_some() || self.user.is_some()
    }

    /// Returns the names in all of its permissions.
    pub(super) fn granted(&self) -> impl Iterator<Item = &String> {
        let lists = [&self.offer, &self.run, &self.watch, &self.control];
        lists.into_iter().flatten().flatten()
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, Entry>")]
pub(super) struct Apps {
    pub(super) named: BTreeMap<AppId, Entry>,
    /// The entry `*`.
    pub(super) others: Entry,
}

impl Apps {
    pub(super) fn with_only_worker(worker: AppId) -> Self {
        let offering = |names| Entry {
            offer: Some(names),
            ..Entry::default()
        };
        Self {
            named: [(worker, offering(vec!["*".to_owned()]))].into(),
            others: offering(Vec::new()),
        }
    }

    /// Returns a setting from the most specific entry that has it: the app's name, its prefix, or `*`.
    pub(super) fn setting<T>(&self, app: &AppId, key: fn(&Entry) -> &Option<T>) -> Option<&T> {
        app.lookup(|app| key(self.named.get(app)?).as_ref())
            .or_else(|| key(&self.others).as_ref())
    }

    /// Returns whether an app's permission has a name; `None` if no table of the app sets it.
    pub(super) fn lists(
        &self,
        app: &AppId,
        key: fn(&Entry) -> &Option<Vec<String>>,
        name: &str,
    ) -> Option<bool> {
        let names = self.setting(app, key)?;
        Some(names.iter().any(|listed| listed == "*" || listed == name))
    }

    /// Returns the prefix with which `shared-jobs` lets this app own its jobs.
    pub(super) fn co_owners(&self, app: &AppId) -> Option<AppId> {
        let shares = self.setting(app, |it| &it.shared_jobs) == Some(&true);
        shares.then(|| app.kind())?
    }

    /// Returns the name of an app's most specific table that passes a test, other than `*`.
    pub(super) fn table(&self, app: &AppId, test: fn(&Entry) -> bool) -> Option<AppId> {
        app.lookup(|name| test(self.named.get(name)?).then(|| name.clone()))
    }

    pub(super) fn any(&self, test: fn(&Entry) -> bool) -> bool {
        self.named.values().chain([&self.others]).any(test)
    }
}

impl TryFrom<BTreeMap<String, Entry>> for Apps {
    type Error = String;

    fn try_from(entries: BTreeMap<String, Entry>) -> Result<Self, String> {
        let mut apps = Self::default();
        for (name, entry) in entries {
            if entry.private_keys.is_some() {
                return Err(format!(
                    "remove `private-keys` from `{name}`: each credential has its own keys, and the apps without one share theirs. \
                     To keep the apps of one prefix's credential apart, set `shared-jobs = false`"
                ));
            }
            if entry.shared_jobs == Some(true) && !name.ends_with("/*") {
                return Err(format!(
                    "`shared-jobs` needs a prefix such as `backend/*`, and `{name}` is not one"
                ));
            }
            let mut offers = entry.offer.iter().flatten();
            if let Some(prefix) = offers.find(|it| it.ends_with("/*") && **it != name) {
                return Err(format!(
                    "`offer` of `{name}` takes exact names: `{prefix}` is the right of a service's replicas, under [apps.{prefix:?}]"
                ));
            }
            if entry.secret_file == Some(PathBuf::new()) {
                return Err(format!("`secret-file` of `{name}` must name a file"));
            }
            if name != "*" {
                let app = name
                    .parse()
                    .map_err(|error: AppIdError| error.to_string())?;
                apps.named.insert(app, entry);
            } else if entry.has_credential() {
                return Err(
                    "`*` cannot have a credential: use a prefix such as `worker/*`".to_owned(),
                );
            } else {
                apps.others = entry;
            }
        }
        Ok(apps)
    }
}

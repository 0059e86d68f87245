//! The network's configuration files, as 0.2.7 has them and after the steps of the upgrade page.

use super::Access;
use crate::process::Version;

/// Each has a secret in the file of its name.
pub(super) const APPS: [&str; 6] = ["ann", "bob", "backend/*", "worker/*", "store", "queue"];

const OFFER: &str = "offer = [\"work\"]\n";
const HUB: &str = "[hub]\nstore = \"hub.redb\"\n[hub.jobs.work]\n";

/// What the current hub says of a private file before each of its steps.
pub(super) const REFUSALS: [&str; 2] = ["`private-keys`", "under [apps.\"*\"], add `run = []`"];

fn tables(listen: &str, settings: impl Fn(&str) -> &'static str) -> String {
    let table = |app: &str| {
        let (name, settings) = (app.trim_end_matches("/*"), settings(app));
        format!("[apps.\"{app}\"]\nsecret-file = \"{name}.secret\"\n{settings}")
    };
    format!("listen = [\"{listen}\"]\n{}", APPS.map(table).concat())
}

pub(super) fn gateway(version: Version, listen: &str) -> String {
    tables(listen, |app| match (version, app) {
        (Version::Current, "worker/*") => OFFER,
        _ => "",
    })
}

/// Returns the hub's file of 0.2.7, and then that file after each step.
pub(super) fn hub(access: Access, listen: &str) -> Vec<String> {
    if access == Access::Shared {
        let file = |version| gateway(version, listen) + HUB;
        return vec![file(Version::Released), file(Version::Current)];
    }
    let settings = |app: &str| match app {
        "ann" | "bob" => "run = [\"work\"]\nprivate-keys = true\n",
        "backend/*" => "run = [\"work\"]\nprivate-keys = true\nshared-jobs = true\n",
        "worker/*" => OFFER,
        _ => "",
    };
    let released = tables(listen, settings) + HUB;
    let without_private_keys = released.replace("private-keys = true\n", "");
    let with_others = without_private_keys.clone() + "[apps.\"*\"]\nrun = []\n";
    vec![released, without_private_keys, with_others]
}

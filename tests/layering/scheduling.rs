//! Finds code that spawns a task or arms a timer, by the names that it uses.

use crate::source::{Crate, Module, Path};

const SPAWNERS: [&str; 6] = [
    "spawn",
    "spawn_blocking",
    "spawn_local",
    "spawn_on",
    "JoinSet",
    "TaskTracker",
];

/// Returns each offending name with its module.
pub(crate) fn find(source: &Crate) -> Vec<String> {
    let mut found = Vec::new();
    for (at, module) in &source.modules {
        let paths = module.paths.iter().map(|path| expand(module, path));
        let globs = module.globs.iter().map(|glob| glob.join("::") + "::*");
        let names = paths.chain(globs).chain(module.members.iter().cloned());
        found.extend(
            names
                .filter(|name| schedules(name))
                .map(|name| format!("{}: {name}", at.join("::"))),
        );
    }
    found.sort();
    found.dedup();
    found
}

fn expand(module: &Module, path: &Path) -> String {
    let head = module
        .imports
        .get(&path[0])
        .map_or_else(|| &path[..1], Vec::as_slice);
    [head, &path[1..]].concat().join("::")
}

fn schedules(path: &str) -> bool {
    match path.split("::").collect::<Vec<_>>().as_slice() {
        ["tokio", "time", "Instant" | "Duration" | "error", ..] => false,
        ["tokio" | "tokio_util", "time", _, ..] | ["std", "thread", "sleep"] => true,
        segments => segments.iter().any(|segment| SPAWNERS.contains(segment)),
    }
}

#[test]
fn tasks_and_timers_are_told_from_similar_names() {
    let found = |code| find(&Crate::parse(&format!("mod m {{ {code} }}")));
    assert_eq!(found("fn f() { tokio::spawn(g()); }"), ["m: tokio::spawn"]);
    assert_eq!(found("fn f() { handle.spawn(g()); }"), ["m: spawn"]);
    assert_eq!(
        found("use tokio::time as t; fn f() { t::sleep(d); }"),
        ["m: tokio::time::sleep"]
    );
    assert_eq!(
        found("use tokio::time::Instant; fn f() { call.timeout(timeout); }"),
        [""; 0]
    );
}

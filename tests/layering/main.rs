//! The structure of the workspace: dependencies, the order of modules, scheduling and tracked files.

mod checkout;
mod front_page;
mod runtime;
mod scheduling;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// The workspace crates on which each crate may depend.
const ARROWS: &[(&str, &[&str])] = &[
    ("nacp-proto", &[]),
    ("nacp-queue", &[]),
    ("nacp-bus", &[]),
    ("nacp-macros", &[]),
    ("nacp-typescript", &[]),
    ("nacp-link", &["nacp-proto", "nacp-queue"]),
    ("nacp-transport-tcp", &["nacp-proto"]),
    ("nacp-transport-ws", &["nacp-proto"]),
    (
        "nacp-net",
        &["nacp-proto", "nacp-transport-tcp", "nacp-transport-ws"],
    ),
    ("nacp-store", &[]),
    ("nacp-jobs", &["nacp-link", "nacp-proto"]),
    ("nacp-hub", &["nacp-jobs", "nacp-link", "nacp-proto"]),
    (
        "nacp-runtime",
        &[
            "nacp-bus",
            "nacp-hub",
            "nacp-jobs",
            "nacp-link",
            "nacp-net",
            "nacp-proto",
            "nacp-store",
            "nacp-transport-tcp",
        ],
    ),
    (
        "nacp",
        &[
            "nacp-bus",
            "nacp-hub",
            "nacp-jobs",
            "nacp-runtime",
            "nacp-link",
            "nacp-macros",
            "nacp-net",
            "nacp-proto",
            "nacp-store",
            "nacp-transport-tcp",
            "nacp-transport-ws",
            "nacp-typescript",
        ],
    ),
    ("nacp-fabric-nats", &["nacp"]),
    ("nacp-spool", &["nacp"]),
    ("nacp-js", &[]),
    (
        "nacp-cli",
        &["nacp", "nacp-fabric-nats", "nacp-js", "nacp-spool"],
    ),
    (
        "nacp-fuzz",
        &[
            "nacp",
            "nacp-cli",
            "nacp-hub",
            "nacp-jobs",
            "nacp-link",
            "nacp-proto",
            "nacp-spool",
            "nacp-test-support",
            "nacp-transport-tcp",
        ],
    ),
    (
        "nacp-test-support",
        &[
            "nacp-jobs",
            "nacp-link",
            "nacp-net",
            "nacp-proto",
            "nacp-transport-tcp",
        ],
    ),
    ("nacp-test-deployed", &["nacp", "nacp-test-support"]),
    ("nacp-compat", &[]),
    ("nacp-fleet", &["nacp", "nacp-spool"]),
    ("nacp-guide", &["nacp", "nacp-spool"]),
    (
        "nacp-call-path",
        &[
            "nacp",
            "nacp-link",
            "nacp-proto",
            "nacp-queue",
            "nacp-test-support",
        ],
    ),
];

/// Crates that spawn no task and arm no timer.
const PASSIVE: &[&str] = &[
    "nacp",
    "nacp-hub",
    "nacp-jobs",
    "nacp-bus",
    "nacp-link",
    "nacp-proto",
    "nacp-queue",
    "nacp-transport-ws",
];

#[test]
fn passive_crates_spawn_no_task_and_arm_no_timer() {
    let mut found = Vec::new();
    for name in PASSIVE {
        let package = if *name == "nacp" { "." } else { name };
        found.extend(scheduling::in_crate(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join(package),
        ));
    }
    assert_eq!(found, [""; 0]);
}

/// Runs Cargo at the root of the workspace, and returns its output.
fn cargo(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(args)
        .args(["--offline", "--color=never"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn released_features_can_be_selected_at_the_root_without_a_package() {
    let features = "--features=cron,metrics,postgres,redb,schema,store,tls,ws";
    let tree = cargo(&["tree", "--depth=0", "--format={lib} {f}", features]);
    let facade = tree.lines().find_map(|line| line.strip_prefix("nacp "));
    assert_eq!(
        facade,
        Some(
            "cron,deflate,hub,macros,metrics,postgres,schema,store,store-upgrade,streamable-http,tls,tower,ws"
        )
    );
}

#[test]
fn dependencies_between_the_crates_point_down_only() {
    let metadata = cargo(&["metadata", "--no-deps", "--format-version=1"]);
    let metadata: serde_json::Value = serde_json::from_str(&metadata).unwrap();
    let packages = metadata["packages"].as_array().unwrap();

    let known: BTreeSet<&str> = ARROWS.iter().map(|(name, _)| *name).collect();
    let found: BTreeSet<&str> = packages
        .iter()
        .map(|p| p["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        found, known,
        "every member of the workspace has its arrows listed here"
    );

    for package in packages {
        let name = package["name"].as_str().unwrap();
        let (_, allowed) = ARROWS.iter().find(|(known, _)| *known == name).unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            let target = dependency["name"].as_str().unwrap();
            let is_dev = dependency["kind"] == "dev";
            assert!(
                !known.contains(target) || is_dev || allowed.contains(&target),
                "{name} must not depend on {target}"
            );
        }
    }
}

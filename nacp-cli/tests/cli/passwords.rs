//! No command prints the password of a store, wherever and however it was typed.

use std::fs;

use tempfile::TempDir;

use crate::input::assert_fails;
use crate::support::{Run, closed_port, command, finish};

/// `HOST` is a closed port.
const CONNECTION_STRINGS: [&str; 9] = [
    "postgres://u:hunter2@HOST/db",
    "postgresql://u:a@b/hunter2@HOST",
    "postgresql+asyncpg://u:hunter2@HOST/db",
    "postgres:/u:hunter2@HOST",
    "postgres://u@HOST/db?password=hunter2&sslmode=disable",
    "postgres://HOST/db?pass%77ord=hunter2",
    "jdbc:postgresql://HOST/db?user=u&password=hunter2",
    "user=u password = 'a hunter2'",
    "Server=HOST,1433;Pwd=hunter2",
];

/// A URL, keywords with spaces, and a list: the shapes that a parser may split differently before it quotes a part.
const SHAPES: [&str; 3] = [
    CONNECTION_STRINGS[1],
    CONNECTION_STRINGS[7],
    CONNECTION_STRINGS[8],
];

/// Runs a command in which `STORE` stands for `store`, as it does in the file `settings.toml`.
#[track_caller]
fn run_with(args: &str, variable: Option<(&str, &str)>, settings: &str, store: &str) -> Run {
    let folder = TempDir::new().unwrap();
    let store = store.replace("HOST", &closed_port().to_string());
    let settings = settings.replace("STORE", &store);
    fs::write(folder.path().join("settings.toml"), &settings).unwrap();
    let mut command = command();
    command.current_dir(&folder);
    command.envs(variable.map(|(name, value)| (name, value.replace("STORE", &store))));
    command.args(args.split(' ').map(|word| word.replace("STORE", &store)));
    let run = finish(command.spawn().unwrap());
    let printed = format!("{}{}", run.stdout, run.stderr);
    assert!(
        !printed.contains("hunter2"),
        "{args} {store} {settings}: {printed}"
    );
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1, "{args} {store}");
    run
}

#[test]
fn a_command_that_needs_a_file_refuses_a_connection_string() {
    for store in CONNECTION_STRINGS.into_iter().chain(["u:hunter2@HOST/db"]) {
        let lines = [
            "serve 127.0.0.1:0 --store STORE",
            #[cfg(unix)]
            "work j --json --listen unix:own --store STORE -- cat",
        ];
        for args in lines {
            let run = run_with(args, None, "", store);
            assert_eq!(
                (run.code, run.stderr.lines().next()),
                (2, Some("error: the store must be a file name"))
            );
        }
    }
}

#[test]
fn a_connection_string_in_the_wrong_place_is_not_echoed() {
    for store in CONNECTION_STRINGS {
        for args in ["STORE", "hub --job j STORE", "jobs STORE --json"] {
            assert_ne!(run_with(args, None, "", store).code, 0, "{args} {store}");
        }
    }
    for store in SHAPES {
        for args in [
            "hub settings.toml STORE --json",
            "hub --listen STORE",
            "hub --metrics=STORE",
            "hub --lease STORE",
            "gateway STORE --check",
            "serve STORE",
            "jobs -tSTORE",
            "jobs --store STORE",
        ] {
            assert_ne!(run_with(args, None, "", store).code, 0, "{args} {store}");
        }
        assert_eq!(
            run_with("jobs", Some(("NACP_TARGET", "STORE")), "", store).code,
            2
        );
    }
}

#[test]
fn a_configuration_error_does_not_quote_a_connection_string() {
    for store in SHAPES {
        for settings in [
            r#"store = "STORE""#,
            r#"listen = ["STORE"]"#,
            r#"hub = "STORE""#,
            r#"hub.lease = "STORE""#,
            "hub.store = STORE",
        ] {
            assert_eq!(
                run_with("hub settings.toml --check", None, settings, store).code,
                2
            );
        }
        let config = Some(("NACP_CONFIG", "settings.toml"));
        assert_eq!(
            run_with("jobs", config, r#"store = "STORE""#, store).code,
            2
        );
    }
}

#[test]
fn a_password_after_the_wrong_separator_does_not_become_part_of_a_name() {
    for store in [
        "postgres://u@HOST/db&password=hunter2",
        "postgres://HOST/db password=hunter2",
        "postgres://HOST/db?user=u;Password=hunter2",
        "postgres://HOST?dbname=db?password=hunter2",
    ] {
        let run = run_with("hub --job j --check --store STORE", None, "", store);
        assert_fails(&run, 2, "write its password as ?password=");
    }
}

#[test]
fn a_check_warns_of_an_unreachable_server_or_refuses_the_store() {
    let args = "hub --job j --listen 127.0.0.1:0 --check --store STORE -vv";
    let codes = CONNECTION_STRINGS.map(|store| run_with(args, None, "", store).code);
    assert_eq!(codes, [0, 2, 2, 2, 0, 0, 2, 2, 2]);
}

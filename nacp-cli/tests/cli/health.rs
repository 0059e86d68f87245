//! Every finding of a probe reaches its verdict, also inside a container.

use std::time::Duration;

use nacp::auth::{Allowed, Grants};
use nacp::proto::{Outcome, Payload};
use serde_json::json;

use crate::input::assert_fails;
use crate::support::fake_peer::FakePeer;
use crate::support::native::NativePeer;
use crate::support::{NEVER_SLOW, Served, command, finish, run, server};

/// Returns an app that permits only what every app may do.
fn restricted() -> NativePeer {
    NativePeer::start("shop", |app| app.rights(Grants::new(Allowed::default())))
}

#[test]
fn a_draining_app_is_unhealthy_in_every_format() {
    let peer = restricted();
    peer.runtime.block_on(peer.node.finish_jobs(Duration::ZERO));
    for (args, code, text) in [
        ("probe", 1, "health      FAIL"),
        ("probe -o csv", 1, "shop is draining"),
        ("probe -o ndjson", 1, r#""reason":"unhealthy""#),
        (
            "probe --nagios",
            2,
            "NACP CRITICAL - shop is draining | rtt=",
        ),
        ("check", 1, "CRITICAL - shop: shop is draining"),
        ("check --format nagios", 2, "NACP CRITICAL"),
        ("check --format prometheus", 1, "app=\"shop\"} 2\n"),
    ] {
        let run = finish(
            command()
                .args(args.split(' '))
                .arg(peer.target())
                .spawn()
                .unwrap(),
        );
        assert_eq!(run.code, code, "{args}: {run:?}");
        assert!(run.stdout.contains(text), "{args}: {run:?}");
    }
}

#[test]
fn nagios_shows_every_warning() {
    let peer = restricted();
    for (limit, first) in [(NEVER_SLOW, "subscribe"), ("--warn=1ns", "heartbeat")] {
        let run = run(&["probe", "--nagios", limit, &peer.target()]);
        assert_eq!(run.code, 1, "{run:?}");
        assert!(
            run.stdout.starts_with(&format!("NACP WARNING - {first}: ")),
            "{run:?}"
        );
        assert!(run.stdout.contains("subscription was refused"), "{run:?}");
    }
}

#[test]
fn advice_on_speed_is_shown_without_an_alert() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "gateway");
        peer.accept();
        peer.serve(|name| {
            std::thread::sleep(Duration::from_millis(60));
            let payload = Payload::new(&json!({"events": [], "abilities": []})).unwrap();
            Some((
                Outcome::Ok,
                if name == "NApp.heartbeat" {
                    Payload::new(&true).unwrap()
                } else {
                    payload
                },
            ))
        });
    });
    let run = run(&["probe", "--nagios", "-n2", &format!("gateway@{address}")]);
    let text = "NACP OK - gateway is well; heartbeat: this is slow for loopback";
    assert!(run.code == 0 && run.stdout.starts_with(text), "{run:?}");
}

#[test]
fn a_critical_probe_keeps_its_measurements() {
    let served = Served::start();
    let probe = |format| run(&["probe", "-n2", "-c", "1ns", format, &served.target]);
    let nagios = probe("--nagios");
    assert_eq!(
        (nagios.code, nagios.stdout.matches(" | rtt=").count()),
        (2, 1)
    );
    assert_eq!(probe("--json").json()["heartbeat"]["count"], 2);
}

#[test]
fn an_inherited_app_id_is_traced_to_its_variable() {
    let peer = NativePeer::start("shop", |app| app);
    for target in [peer.address(), peer.target()] {
        let probe = command()
            .args(["probe", &target])
            .env("NACP_AS", "shop")
            .spawn();
        assert_fails(
            &finish(probe.unwrap()),
            4,
            "NACP_AS sets our app id to shop",
        );
    }
}

#[test]
#[cfg(target_os = "linux")]
fn an_unusable_home_has_no_configuration_but_an_unreadable_file_is_an_error() {
    use std::fs::{self, File, Permissions};
    use std::os::unix::fs::PermissionsExt as _;
    use std::os::unix::process::CommandExt as _;
    use std::path::Path;
    use std::process::{Command, Stdio};

    let (served, home) = (Served::start(), tempfile::tempdir().unwrap());
    let probe = |variable: &str, path: &Path| {
        // Another user may not be able to reach the binary by its path.
        let mut probe = Command::new("/proc/self/fd/0");
        probe.stdin(File::open(command().get_program()).unwrap());
        if rustix::process::geteuid().is_root() {
            probe.uid(65534);
        }
        probe
            .args(["probe", "-q", &served.target])
            .stderr(Stdio::null());
        finish(probe.env_clear().env(variable, path).spawn().unwrap()).code
    };
    let chmod =
        |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    let file = home.path().join(".config/nacp-cli/config.toml");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, "").unwrap();
    chmod(&file, 0o000);
    chmod(home.path(), 0o000);
    let closed = [probe("HOME", home.path()), probe("NACP_CONFIG", &file)];
    chmod(home.path(), 0o755);
    file.ancestors()
        .skip(1)
        .take(2)
        .for_each(|folder| chmod(folder, 0o755));
    assert_eq!(closed, [0, 8]);
    assert_eq!(probe("HOME", home.path()), 8);
    assert_eq!(probe("HOME", Path::new("/dev/null")), 0);
}

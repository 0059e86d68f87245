//! Compares terminal output at two sizes with the images in `docs/screens`. `INSTA_UPDATE=always`
//! rewrites those that differ.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;

use nacp::JobContext;
use nacp::proto::Body;

use crate::every::folder;
use crate::support::fake_peer::FakePeer;
use crate::support::native::NativePeer;
use crate::support::picture::draw;
use crate::support::stepped::Stepped;
use crate::support::terminal::Terminal;
use crate::support::{NEVER_SLOW, Served, closed_port, command, counting, linked, server};

/// Rows and columns.
const SIZES: [(u16, u16); 2] = [(24, 80), (40, 120)];

/// What is typed, by the name of its picture; TARGET is a peer that is well, HUB a gateway and CLOSED nobody.
const SCENES: &[(&str, &[&str])] = &[
    ("help", &[]),
    ("probe", &["probe", "TARGET"]),
    ("probe-failed", &["probe", "CLOSED"]),
    ("probe-slow", &["probe", "TARGET", "--warn", "1us"]),
    ("ls", &["ls"]),
    ("ls-gateway", &["ls", "HUB"]),
    ("call", &["call", "add", r#"{"a":1,"b":2}"#]),
    ("call-job", &["call", "countdown", r#"{"from":3,"ms":1}"#]),
    ("call-wrong", &["call", "add", r#"{"a":"1"}"#]),
    (
        "call-late",
        &["call", "sleep", r#"{"ms":60000}"#, "--timeout", "2s"],
    ),
    ("sub", &["sub", "-n", "2"]),
    ("jobs", &["jobs"]),
    ("explain", &["explain", "appId-in-use"]),
    ("bench", &["bench", "rtt", "-d", "100ms"]),
    ("call-help", &["call", "-h"]),
];

/// A picture without what differs from run to run: numbers, how wide they are, and how many lines of them follow each
/// other.
fn settled(picture: &str) -> Vec<String> {
    let settle = |word: &str| {
        let text = word.split('>').nth(1).unwrap_or(word);
        if text.len() == 8 && text.chars().all(|c| c.is_ascii_hexdigit()) {
            return "JOB".to_owned();
        }
        let mut settled = String::new();
        for c in word.chars() {
            if !c.is_ascii_digit() && c != '.' {
                settled.push(c);
            } else if !settled.ends_with('#') {
                settled.push('#');
            }
        }
        settled
    };
    let lines = picture.lines();
    let lines = lines.map(|line| {
        line.split_whitespace()
            .map(settle)
            .collect::<Vec<_>>()
            .join(" ")
    });
    let mut lines: Vec<_> = lines.collect();
    lines.dedup();
    lines
}

fn assert_current(name: &str, (rows, cols): (u16, u16), picture: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let file = format!("screens/{name}-{cols}x{rows}.svg");
    let page = fs::read_to_string(folder.join("screens.md")).unwrap();
    assert!(page.contains(&file), "docs/screens.md does not show {file}");
    let path = folder.join(file);
    let recorded = fs::read_to_string(&path).unwrap_or_default();
    if settled(&recorded) == settled(picture) {
        return;
    }
    if std::env::var("INSTA_UPDATE").is_ok_and(|wish| wish == "always") {
        return fs::write(&path, picture).unwrap();
    }
    assert_eq!(settled(&recorded), settled(picture), "{}", path.display());
}

/// The screen as if each peer were where the documentation has it.
fn shown(typed: &[&str], output: &str, places: &[(&str, &str)]) -> String {
    let quoted = |word: &&str| match word.contains('"') {
        true => format!("'{word}'"),
        false => (*word).to_owned(),
    };
    let typed: Vec<_> = typed.iter().map(quoted).collect();
    let line = format!("$ nacp-cli {}", typed.join(" "));
    let screen = format!("{}\r\n{output}", line.trim_end());
    places
        .iter()
        .fold(screen, |screen, (here, there)| screen.replace(here, there))
}

/// Replaces the latencies of `bench` if a stall has made them so long that their line would wrap.
fn with_usual_latencies(output: &str) -> String {
    let mut lines = output.lines();
    let Some(line) = lines.find(|line| line.contains(" p99.9 ") && width(line) >= 80) else {
        return output.to_owned();
    };
    let words = line.split(' ').map(|word| match word.split_once('.') {
        Some((whole, fraction)) if whole.parse::<u64>().is_ok() => format!("0.{fraction}"),
        _ => word.to_owned(),
    });
    output.replace(line, &Vec::from_iter(words).join(" "))
}

/// How wide a line is that has no more than colours in it.
fn width(line: &str) -> usize {
    let parts = line.split('\u{1b}').enumerate();
    let visible = parts.map(|(nth, part)| match nth {
        0 => part,
        _ => part.split_once('m').unwrap().1,
    });
    visible.map(|part| part.chars().count()).sum()
}

/// What a command has shown up to its end is as recorded, and no line is wider than the screen; its exit code.
fn check(
    name: &str,
    size: (u16, u16),
    typed: &[&str],
    terminal: Terminal,
    places: &[(&str, &str)],
) -> u32 {
    let (code, _, output) = terminal.finish_with_bytes();
    // A bar is drawn again and again in one line.
    if name != "bench" {
        let mut lines = output.split("\r\n");
        let too_wide = lines.find(|line| width(line) > usize::from(size.1));
        assert_eq!(too_wide, None, "{name}");
    }
    let screen = shown(typed, &with_usual_latencies(&output), places);
    assert_current(name, size, &draw(size, screen.as_bytes()));
    code
}

/// An app at the gateway that offers more than a line holds.
fn worker(gateway: &str) -> NativePeer {
    let worker = NativePeer::start("worker", |builder| {
        let abilities = ["formats", "thumbnail", "metadata", "checksum", "preview"];
        let jobs = [
            "transcode",
            "normalise-audio",
            "detect-scenes",
            "burn-subtitles",
        ];
        let ability = async |_, payload| Ok(payload);
        let job = async |_: JobContext, payload| Ok(payload);
        let builder = abilities
            .into_iter()
            .fold(builder, |builder, name| builder.ability_raw(name, ability));
        jobs.into_iter()
            .fold(builder, |builder, name| builder.job_raw(name, job))
    });
    let connecting = worker.node.connect(gateway);
    worker.runtime.block_on(async { connecting.await.unwrap() });
    worker
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn every_screen_is_as_recorded_and_no_line_is_wider_than_it() {
    let served = Served::start();
    let hub = Served::gateway("hub");
    let worker = worker(hub.address());
    let closed = closed_port().to_string();
    let mut apps = [
        counting(&served.target, "studio", 3_600_000),
        counting(&served.target, "archive", 3_600_000),
        linked(&hub.target, "studio"),
    ];
    let places = [
        (served.address(), "127.0.0.1:7420"),
        (hub.address(), "127.0.0.1:7430"),
        (closed.as_str(), "127.0.0.1:7421"),
    ];
    for size in SIZES {
        for (name, typed) in SCENES {
            let at = |word: &&str| match *word {
                "TARGET" => served.address().to_owned(),
                "HUB" => hub.address().to_owned(),
                "CLOSED" => closed.clone(),
                other => other.to_owned(),
            };
            let typed: Vec<_> = typed.iter().map(at).collect();
            let typed: Vec<_> = typed.iter().map(String::as_str).collect();
            let variables = [("NACP_TARGET", served.address())];
            let mut args = typed.clone();
            args.extend((*name == "probe").then_some(NEVER_SLOW));
            let terminal = Terminal::start_sized(size, &args, &variables);
            check(name, size, &typed, terminal, &places);
        }
    }
    drop(worker);
    for app in &mut apps {
        app.kill().unwrap();
        app.wait().unwrap();
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn the_screen_of_a_job_that_is_steered_by_keys_is_as_recorded() {
    let served = Stepped::start();
    let address = served.peer.address();
    let typed = ["call", "countdown", r#"{"from":9,"ms":400}"#];
    for size in SIZES {
        let mut terminal = Terminal::start_sized(size, &typed, &[("NACP_TARGET", &address)]);
        for (steps, line, key) in [
            (1, r#"{"left":8}"#, "p"),
            (0, "paused", "r"),
            (0, "running", ""),
            (2, r#"{"left":6}"#, "a"),
        ] {
            served.advance(steps);
            terminal.wait_for(line);
            terminal.press(key);
        }
        assert_eq!(check("call-keys", size, &typed, terminal, &[]), 1);
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn the_screens_of_what_goes_on_until_ctrl_c_are_as_recorded() {
    let served = Served::start();
    let listen = closed_port().to_string();
    let folder = folder();
    let config = format!("{folder}/gateway.toml");
    let text = format!("listen = [\"{listen}\"]\neverybody = true\n");
    fs::write(&config, text).unwrap();
    let places = [
        (served.address(), "127.0.0.1:7420"),
        (listen.as_str(), "127.0.0.1:7421"),
        (config.as_str(), "gateway.toml"),
    ];
    for size in SIZES {
        for (name, typed, last) in [
            ("serve", &["serve", &listen][..], "Ctrl-C to stop"),
            ("gateway", &["gateway", &config], "gateway@"),
            ("proxy", &["proxy", &listen, served.address()], "c cut"),
            ("probe-watch", &["probe", "--watch", served.address()], "ok"),
        ] {
            // A second probe must not come before the interrupt.
            let watch = ["probe", "--watch=1h", NEVER_SLOW, served.address()];
            let args = if name == "probe-watch" { &watch } else { typed };
            let mut terminal = Terminal::start_sized(size, args, &[]);
            terminal.wait_for(last);
            terminal.interrupt();
            check(name, size, typed, terminal, &places);
        }
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn the_screens_of_a_job_and_of_events_over_a_cut_are_as_recorded() {
    let served = Stepped::start();
    let listen = closed_port().to_string();
    let mut proxy = Terminal::start(&["proxy", &listen, &served.peer.address()]);
    proxy.wait_for("c cut");
    // Without the app's name it would take two connections.
    let target = format!("nacp-cli-serve@{listen}");
    let places = [(listen.as_str(), "127.0.0.1:7421")];
    let back = "is online again";
    for size in SIZES {
        let typed = ["call", &target, "countdown", r#"{"from":8,"ms":500}"#];
        let mut call = Terminal::start_sized(size, &typed, &[]);
        served.advance(1);
        call.wait_for(r#"{"left":7}"#);
        proxy.press("c");
        call.wait_for(back);
        served.advance(7);
        assert_eq!(check("call-cut", size, &typed, call, &places), 0);

        let typed = ["sub", "-t", &target, "clock:tick"];
        let mut sub = Terminal::start_sized(size, &typed, &[]);
        sub.wait_for("listening at");
        served.tick(5);
        sub.wait_for("clock:tick 5");
        proxy.press("c");
        sub.wait_for(back);
        served.tick(6);
        sub.wait_for("clock:tick 6");
        sub.interrupt();
        check("sub-cut", size, &typed, sub, &places);
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs a Unix terminal")]
fn the_screens_of_what_is_done_to_a_job_and_of_certificates_are_as_recorded() {
    let served = Served::start();
    let log = server(|stream| {
        let mut peer = FakePeer::new(stream, "log");
        let Some(app) = peer.accept() else { return };
        let target_sub_name = "order:7".into();
        peer.send(&app, Body::Subscribe { target_sub_name });
        peer.serve_heartbeats();
    });
    let (log, shown_log) = (format!("log@{log}"), "log@127.0.0.1:7422");
    let mut call = command();
    call.args([
        "call",
        &served.target,
        "countdown",
        r#"{"from":1000,"ms":100}"#,
    ]);
    let mut call = call.args(["--job-key", "film-7"]).spawn().unwrap();
    let mut line = String::new();
    let mut lines = BufReader::new(call.stdout.take().unwrap());
    lines.read_line(&mut line).unwrap();
    for size in SIZES {
        // The usual temporary folder of macOS would not fit on a line.
        let temporary = tempfile::tempdir_in("/tmp").unwrap();
        let folder = temporary.path().display().to_string();
        let (option, file) = (format!(" --dir {folder}"), format!("{folder}/"));
        let places = [
            (option.as_str(), ""),
            (file.as_str(), ""),
            (&log, shown_log),
        ];
        for (name, typed) in [
            ("pause", &["pause", "film-7"][..]),
            ("signal", &["signal", "film-7", "1000"]),
            ("resume", &["resume", "film-7"]),
            ("emit", &["emit", "-t", &log, "order:7", r#"{"paid":true}"#]),
            ("keys", &["keys", "--dir", &folder]),
            ("keys-apps", &["keys", "worker", "client", "--dir", &folder]),
            ("keys-again", &["keys", "--dir", &folder]),
        ] {
            let variables = [("NACP_TARGET", served.address())];
            let terminal = Terminal::start_sized(size, typed, &variables);
            check(name, size, typed, terminal, &places);
        }
    }
    call.kill().unwrap();
    call.wait().unwrap();
}

//! Every command against every faulty peer: the exit code is timely and independent of the output
//! format.

use std::io::{Read, Write};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use nacp::proto::{Body, Outcome, Payload};

use crate::support::fake_peer::FakePeer;
use crate::support::system::{BELOW_A_FILE, NULL};
use crate::support::{Run, Served, closed_port, command, finish, run, server, signal, stay_silent};

/// The commands that dial, with what they are to do at TARGET.
const DIALLING: &[&[&str]] = &[
    &["probe", "TARGET"],
    &["call", "-t", "TARGET", "echo"],
    &["jobs", "TARGET"],
    &["result", "TARGET", "run-7"],
    &["logs", "TARGET", "run-7"],
    &["retry", "TARGET", "run-7"],
    &["start", "TARGET", "run-7"],
    &["submit", "TARGET", "train", NULL],
    &["queues", "TARGET"],
    &["results", "TARGET"],
    &["priority", "TARGET", "1", "run-7"],
    &["delete", "TARGET", "run-7"],
    &["ls", "TARGET"],
    &["pause", "TARGET", "request-1"],
    &["resume", "TARGET", "request-1"],
    &["abort", "TARGET", "request-1"],
    &["signal", "request-1", "-t", "TARGET"],
    &["sub", "-t", "TARGET", "a:b"],
    &["watch", "TARGET"],
    &["emit", "-t", "TARGET", "a:b"],
    &["bench", "rtt", "TARGET"],
];

const NO_DIAL: [&str; 13] = [
    // It retries instead of failing.
    "work",
    "demo",
    "hub",
    "console",
    "gateway",
    "mcp",
    "serve",
    "proxy",
    "explain",
    "keys",
    "spool",
    "completions",
    "man",
];

const FORMS: [&[&str]; 3] = [&[], &["--json"], &["-o", "ndjson"]];

/// Runs a command that must fail. All formats share the code that reports a failure, so the tables take them in turn.
fn fails(args: &[&str], turn: usize, code: i32) -> Run {
    let form = FORMS[turn % FORMS.len()];
    let run = run(&[args, form].concat());
    assert_eq!(run.code, code, "{args:?} {form:?}: {run:?}");
    assert!(!run.stderr.contains("panicked"), "{args:?} {run:?}");
    if form.is_empty() {
        assert!(!run.stdout.contains("error:"), "{args:?} {run:?}");
    } else {
        let last = run.json_or_last_line();
        assert_eq!(last["exit"], code, "{args:?} {run:?}");
        assert_eq!(last["ok"], false, "{args:?} {run:?}");
        let message = &last["error"]["message"];
        assert!(message.as_str().is_some_and(|text| !text.is_empty()));
    }
    run
}

fn as_text_and_json(args: &[&str], code: i32) {
    for turn in 0..2 {
        fails(args, turn, code);
    }
}

fn aimed<'a>(args: &[&'a str], target: &'a str) -> Vec<&'a str> {
    let fill = |arg: &&'a str| if *arg == "TARGET" { target } else { *arg };
    args.iter().map(fill).collect()
}

/// Lets all commands that dial meet a peer that reacts. A short timeout would race with it, and they must not wait for a long one.
fn each_dialling(target: &str, code: i32, said: &str) {
    each_dialling_with("30s", target, code, said);
}

/// Runs the commands beside each other, which delays them. They still end in half of the default timeout.
fn each_dialling_with(timeout: &str, target: &str, code: i32, said: &str) {
    // Several such crowds at once would starve each other, and the other tests.
    static CROWD: Mutex<()> = Mutex::new(());
    let _exclusive = CROWD.lock().unwrap_or_else(PoisonError::into_inner);
    std::thread::scope(|scope| {
        // Over the exit codes, each command meets each format.
        for (args, turn) in DIALLING.iter().zip(usize::try_from(code).unwrap()..) {
            let args = [&aimed(args, target)[..], &["--timeout", timeout]].concat();
            scope.spawn(move || {
                let run = fails(&args, turn, code);
                assert!(run.stderr.starts_with("error: "), "{args:?} {run:?}");
                assert!(run.stderr.contains(said), "{said}: {args:?} {run:?}");
                assert!(run.ended_within(Duration::from_secs(5)), "{args:?} {run:?}");
            });
        }
    });
}

#[test]
fn every_command_is_here() {
    for command in crate::help::commands() {
        let dials = DIALLING.iter().any(|args| args[0] == command);
        assert!(dials || NO_DIAL.contains(&command.as_str()), "{command}");
    }
}

/// Windows gives the main thread 1 MiB, and its frames are somewhat larger.
#[cfg(unix)]
#[test]
fn every_command_fits_a_small_stack() {
    let target = closed_port();
    let limit = ["sh", "-c", r#"ulimit -s 768; exec "$0" "$@""#];
    for args in DIALLING {
        let mut limited =
            crate::support::through(&limit, command().args(aimed(args, &target.to_string())));
        let run = finish(limited.spawn().unwrap());
        assert_eq!(run.code, 3, "{args:?} {}", run.stderr);
    }
}

#[test]
fn a_usage_error_ends_with_2() {
    for (turn, command) in crate::help::commands().iter().enumerate() {
        fails(&[command, "--frobnicate"], turn, 2);
    }
    let bad = ["host", "host:x", "::1:7000", "host:0"];
    for (turn, args) in DIALLING.iter().enumerate() {
        fails(&aimed(args, bad[turn % bad.len()]), turn, 2);
    }
    for missing in [
        &["call"][..],
        &["pause"],
        &["signal"],
        &["bench"],
        &["proxy", "h:1"],
    ] {
        as_text_and_json(missing, 2);
    }
}

#[test]
fn an_unreachable_peer_ends_with_3() {
    each_dialling(&closed_port().to_string(), 3, "refused");
}

#[test]
fn a_silent_peer_ends_with_5() {
    each_dialling_with("2s", &server(stay_silent).to_string(), 5, "no answer");
}

#[test]
fn an_http_server_ends_with_7() {
    let http = server(|mut stream| {
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        stay_silent(stream);
    });
    each_dialling(&http.to_string(), 7, "an HTTP server answers there");
}

#[test]
fn a_refused_register_ends_with_4() {
    let strict = server(|stream| FakePeer::new(stream, "strict").refuse("unauthorized"));
    each_dialling(&format!("strict@{strict}"), 4, "unauthorized");
}

#[test]
fn a_peer_that_hangs_up_ends_with_6() {
    let rude = server(|stream| {
        FakePeer::new(stream, "rude").recv();
    });
    each_dialling(&rude.to_string(), 6, "closed the connection");
}

#[test]
fn a_failed_request_or_check_ends_with_1() {
    let served = Served::start();
    let no = server(|stream| {
        let mut peer = FakePeer::new(stream, "no");
        peer.accept();
        peer.serve(|_| {
            let why = Some("no-processor".into());
            Some((Outcome::NotOk { why }, Payload::empty()))
        });
    });
    let (well, no) = (served.target.as_str(), format!("no@{no}"));
    for args in [
        &["call", "-t", well, "fail"][..],
        &["call", "-t", well, "add", r#"{"a":"x"}"#],
        &["call", "-t", well, "nothing-of-the-kind"],
        &["call", "-t", well, "nothing-of-the-kind", "--job"],
        &["probe", well, "-c", "1ns"],
        &["probe", well, "--ability", "fly"],
        &["sub", "-t", well, "nacp:internal:*:*"],
        &["emit", "--listen", "127.0.0.1:0", "a:b", "--timeout", "1ms"],
        &["probe", &no],
        &["bench", "rtt", &no],
        &["bench", "signal", &no],
        &["bench", "notify", &no],
    ] {
        as_text_and_json(args, 1);
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn ctrl_c_while_connecting_ends_with_130() {
    for args in DIALLING {
        let (came, connected) = std::sync::mpsc::channel();
        let address = server(move |mut stream| {
            // The register has come: its answer is waited for.
            stream.read_exact(&mut [0; 32]).unwrap();
            came.send(()).unwrap();
            stay_silent(stream);
        });
        let address = address.to_string();
        let args = aimed(args, &address);
        let child = command().args(&args).arg("--json").spawn().unwrap();
        connected.recv_timeout(Duration::from_secs(30)).unwrap();
        signal(child.id(), "INT");
        let run = finish(child);
        assert_eq!(run.code, 130, "{args:?} {run:?}");
        assert!(run.ended_within(Duration::from_secs(2)), "{args:?} {run:?}");
        assert!(run.stderr.contains("interrupted"), "{args:?} {run:?}");
        assert_eq!(run.json_or_last_line()["exit"], 130, "{args:?} {run:?}");
    }
}

#[test]
fn a_peer_that_unregisters_during_a_command_ends_with_6() {
    for args in [
        &["sub", "-t", "TARGET", "a:b"][..],
        &["call", "-t", "TARGET", "echo"],
        &["bench", "rtt", "TARGET"],
        &["probe", "TARGET"],
    ] {
        // It unregisters as soon as it has registered the caller.
        let leaving = server(|stream| {
            let mut peer = FakePeer::new(stream, "leaving");
            let Some(app) = peer.accept() else { return };
            peer.send(&app, Body::Unregister);
            while peer.recv().is_some_and(|message| {
                let is_answer = matches!(message.body, Body::Response(_));
                !is_answer
            }) {}
        });
        let target = format!("leaving@{leaving}");
        as_text_and_json(&aimed(args, &target), 6);
    }
}

#[test]
fn local_problems_end_with_8() {
    let served = Served::start();
    let used = served.address();
    for args in [
        &["serve", used][..],
        &["serve", "127.0.0.1:0", "--store", BELOW_A_FILE],
        &["proxy", used, "h:1"],
        &["emit", "--listen", used, "a:b"],
        &["probe", used, "--report", "/nonexistent/report.md"],
        &[
            "bench",
            "rtt",
            used,
            "-d",
            "5ms",
            "--save",
            "/nonexistent/result",
        ],
        &["probe", "h:1", "--auth-file", "/nonexistent/token"],
        &["man", "--dir", BELOW_A_FILE],
    ] {
        as_text_and_json(args, 8);
    }
}

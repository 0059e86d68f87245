//! What happens to a run whose output goes nowhere, or that is interrupted.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use nacp::link::Cause;
use nacp::monitor::LinkState;

use crate::support::fake_peer::FakePeer;
use crate::support::farm::Farm;
use crate::support::native::NativePeer;
use crate::support::system::unwritable;
use crate::support::{
    Served, closed_port, command, finish, run, server, signal, stay_silent, wait,
};

/// Runs a shell line in which `$cli` is the binary, and `$closed` a closed port. Spaces in them split no word.
fn shell(line: &str, target: &str) -> crate::support::Run {
    let binary = command().get_program().to_owned();
    let mut shell = Command::new("bash");
    shell
        .args(["-o", "pipefail", "-c", &format!("IFS=; {line}")])
        .env("cli", binary)
        .env("closed", closed_port().to_string())
        .env("NACP_TARGET", target)
        .env("NO_COLOR", "1");
    shell
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    finish(shell.spawn().unwrap())
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_closed_pipe_is_success() {
    let served = Served::start();
    for line in [
        "$cli --help | true",
        "$cli probe --help | true",
        "$cli probe | true",
        "$cli probe --json | true",
    ] {
        let run = shell(line, &served.target);
        assert_eq!(run.code, 0, "{line}: {run:?}");
        assert!(!run.stderr.contains("panicked"), "{line}: {run:?}");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn closed_streams_are_no_panic() {
    let served = Served::start();
    for line in [
        "$cli probe >&-",
        "$cli probe 2>&-",
        "$cli probe >&- 2>&-",
        "$cli probe --json >&- 2>&-",
        "$cli probe $closed 2>&-; test $? = 3",
        "$cli probe $closed --json >&- 2>&-; test $? = 3",
    ] {
        let run = shell(line, &served.target);
        assert_eq!(run.code, 0, "{line}: {run:?}");
        assert!(!run.stderr.contains("panicked"), "{line}: {run:?}");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn a_command_with_a_verdict_reaches_it_without_a_reader() {
    let farm = Farm::new();
    let _worker = farm.worker("", "exit 1");
    std::fs::write(farm.path("in"), "a").unwrap();
    let expected = [
        ("probe -c 1ns", 1),
        ("probe -c 1ns -o csv", 1),
        ("probe -c 1ns --watch=1ms", 1),
        ("probe --watch=1ms", 0),
        ("probe -c 1ns --nagios", 2),
        ("probe --nagios --nonsense", 3),
        ("probe --json --nonsense", 2),
        ("check -c 1ns --format prometheus", 1),
        ("submit train in --lines --wait", 1),
    ];
    let codes = expected.map(|(args, _)| {
        let (reader, closed) = std::io::pipe().unwrap();
        drop(reader);
        (
            args,
            finish(farm.command(args).stdout(closed).spawn().unwrap()).code,
        )
    });
    assert_eq!(codes, expected);
}

#[test]
fn a_full_disk_is_an_error() {
    let served = Served::start();
    for args in [
        &["probe", &served.target][..],
        &["probe", &served.target, "--json"],
        &["--help"],
        &["explain"],
        &[],
    ] {
        let full = unwritable();
        let run = finish(command().args(args).stdout(full).spawn().unwrap());
        assert_eq!(run.code, 8, "{args:?} {run:?}");
        assert!(
            run.stderr.contains("cannot write the output"),
            "{args:?} {run:?}"
        );
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn the_code_is_the_same_in_a_pipe_and_in_a_file() {
    let served = Served::start();
    for (tail, code) in [("probe", 0), ("probe $closed", 3), ("probe x", 2)] {
        for form in ["", " --json"] {
            for into in [" | cat >/dev/null", " >/dev/null"] {
                let line = format!("$cli {tail}{form}{into}");
                assert_eq!(shell(&line, &served.target).code, code, "{line}");
            }
        }
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn ctrl_c_while_waiting_ends_with_130_within_a_second_also_in_json() {
    for form in [&[][..], &["--json"]] {
        let (came, connected) = std::sync::mpsc::channel();
        let address = server(move |mut stream| {
            // The register has come: the probe waits for its answer.
            let mut first = [0; 32];
            stream.read_exact(&mut first).unwrap();
            came.send(()).unwrap();
            stay_silent(stream);
        });
        let mut probe = command();
        probe.arg("probe").arg(address.to_string()).args(form);
        let child = probe.spawn().unwrap();
        connected.recv_timeout(Duration::from_secs(30)).unwrap();
        signal(child.id(), "INT");
        let run = finish(child);
        assert_eq!(run.code, 130, "{run:?}");
        assert!(run.ended_within(Duration::from_secs(2)), "{run:?}");
        assert!(run.stderr.contains("interrupted"), "{run:?}");
        if !form.is_empty() {
            assert_eq!(run.json()["exit"], 130);
            assert_eq!(run.json()["failed"], "register");
        }
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn ctrl_c_unregisters_at_the_peer() {
    let (ended, end) = std::sync::mpsc::channel();
    let address = server(move |stream| {
        let mut peer = FakePeer::new(stream, "fake");
        peer.accept();
        let mut said = Vec::new();
        while let Some(message) = peer.recv() {
            said.push(message.message_type().as_str().to_owned());
            if said.last().is_some_and(|last| last == "request") {
                peer.ack(&message);
                ended.send(said.clone()).unwrap();
            } else if said.last().is_some_and(|last| last == "unregister") {
                ended.send(said.clone()).unwrap();
                peer.ack(&message);
                peer.answer(
                    &message,
                    nacp::proto::Outcome::Ok,
                    nacp::proto::Payload::empty(),
                );
            }
        }
    });
    let call = command()
        .args(["call", "wait", "-t", &format!("fake@{address}")])
        .spawn()
        .unwrap();
    end.recv_timeout(Duration::from_secs(30)).unwrap();
    signal(call.id(), "INT");
    loop {
        let said = end.recv_timeout(Duration::from_secs(30)).unwrap();
        if said.iter().any(|word| word == "unregister") {
            break;
        }
    }
    let run = finish(call);
    assert_eq!(run.code, 130, "{run:?}");
    assert!(run.ended_within(Duration::from_secs(2)), "{run:?}");
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn a_second_ctrl_c_does_not_wait_for_a_peer_that_is_silent() {
    let (came, called) = std::sync::mpsc::channel();
    let address = server(move |stream| {
        let mut peer = FakePeer::new(stream, "fake");
        peer.accept();
        while let Some(message) = peer.recv() {
            if message.message_type().as_str() == "request" {
                came.send(()).unwrap();
            }
        }
    });
    let call = command()
        .args(["call", "wait", "-t", &format!("fake@{address}")])
        .spawn()
        .unwrap();
    called.recv_timeout(Duration::from_secs(30)).unwrap();
    signal(call.id(), "INT");
    signal(call.id(), "TERM");
    let run = finish(call);
    assert_eq!(run.code, 130, "{run:?}");
    assert!(run.ended_within(Duration::from_secs(2)), "{run:?}");
}

/// What the system has told to end ends within this time.
const AT_ONCE: Duration = Duration::from_secs(1);

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn the_system_s_request_ends_what_goes_on_within_a_second() {
    let served = Served::start();
    let (target, address) = (served.target.as_str(), served.address());
    let job = [
        "call",
        "countdown",
        r#"{"from":1000000,"ms":1}"#,
        "-t",
        target,
    ];
    for args in [
        &["serve", "127.0.0.1:0"][..],
        &["proxy", "127.0.0.1:0", address],
        &["console", target],
        &["sub", "-t", target],
        &["probe", "--watch=1ms", target],
        &job,
    ] {
        let mut child = command().args(args).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        lines.next().unwrap().unwrap();
        signal(child.id(), "TERM");
        let reading = std::thread::spawn(|| lines.for_each(drop));
        assert_eq!(wait(&mut child, AT_ONCE), 130, "{args:?}");
        reading.join().unwrap();
        let mut said = String::new();
        child.stderr.unwrap().read_to_string(&mut said).unwrap();
        assert!(!said.contains("Ctrl-C again"), "{args:?} {said}");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn the_system_s_request_ends_a_job_within_a_second_whose_peer_answers_nothing() {
    let (came, called) = std::sync::mpsc::channel();
    let address = server(move |stream| {
        let mut peer = FakePeer::new(stream, "stuck");
        peer.accept();
        while let Some(message) = peer.recv_past_heartbeats() {
            if message.message_type().as_str() == "request" {
                came.send(()).unwrap();
            }
        }
    });
    let mut call = command();
    call.args(["call", "--job", "work", "-t", &format!("stuck@{address}")]);
    let mut call = call.spawn().unwrap();
    called.recv_timeout(Duration::from_secs(30)).unwrap();
    signal(call.id(), "TERM");
    assert_eq!(wait(&mut call, AT_ONCE), 130);
}

#[test]
fn input_that_goes_on_is_left_after_the_timeout() {
    let served = Served::start();
    let target = &served.target;
    // Neither connects first, which the timeout would cover too.
    let within = ["--timeout", "300ms"];
    for (args, line) in [
        (["call", "echo", "-", "-t", target], ""),
        (["emit", "--listen", "127.0.0.1:0", "--as", "emitter"], "\n"),
    ] {
        let mut run = command();
        run.args(args).args(within).stdin(Stdio::piped());
        let mut child = run.spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        let (ended, end) = std::sync::mpsc::channel::<()>();
        let writing = std::thread::spawn(move || match line {
            "" => drop(end.recv()),
            line => while input.write_all(line.as_bytes()).is_ok() {},
        });
        let run = finish(child);
        drop(ended);
        writing.join().unwrap();
        assert_eq!(run.code, 5, "{args:?}: {run:?}");
        assert!(
            run.stderr
                .contains("standard input is still open after 300ms"),
            "{run:?}"
        );
        assert!(
            run.ended_within(Duration::from_millis(1300)),
            "{args:?}: {run:?}"
        );
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn sigpipe_is_left_as_an_error_of_the_write() {
    let run = shell("trap '' PIPE; $cli probe | true", &Served::start().target);
    assert_eq!(run.code, 0, "{run:?}");
    assert_eq!(run.stderr, "", "{run:?}");
}

#[test]
fn a_probe_that_goes_well_says_nothing_on_standard_error() {
    let served = Served::start();
    let run = run(&["probe", &served.target, "--json"]);
    assert_eq!((run.code, run.stderr.as_str()), (0, ""), "{run:?}");
}

/// A peer that emits `x:y` with numbers, a hundred a second.
fn busy_peer() -> NativePeer {
    let peer = NativePeer::start("busy", |builder| builder);
    let node = peer.node.clone();
    peer.runtime.spawn(async move {
        let mut pace = tokio::time::interval(Duration::from_millis(10));
        for number in 0..=u64::MAX {
            pace.tick().await;
            node.emit("x:y", &number).unwrap();
        }
    });
    peer
}

#[test]
#[cfg_attr(windows, ignore = "needs sh")]
fn sub_unregisters_and_succeeds_when_its_reader_closes_the_pipe() {
    let peer = busy_peer();
    let mut changes = peer.node.watch_links();
    let target = peer.target();
    for line in [
        format!("$cli sub -t {target} 'x:*' | head -n 1"),
        format!("$cli sub -t {target} 'x:*' --json | head -n 1"),
        format!("$cli sub -t {target} 'x:*' -o csv | head -n 1"),
    ] {
        let run = shell(&line, &target);
        assert_eq!(run.code, 0, "{line}: {run:?}");
        assert!(!run.stderr.contains("panicked"), "{line}: {run:?}");
        assert!(!run.stderr.contains("error:"), "{line}: {run:?}");
        assert!(run.ended_within(Duration::from_secs(2)), "{line}: {run:?}");
        let cause = peer.wait_for(&mut changes, LinkState::Dropped);
        assert_eq!(cause, Cause::Unregistered, "{line}");
    }
}

#[cfg(target_os = "linux")]
#[derive(serde::Serialize)]
struct Numbered {
    number: u64,
    padding: bytes::Bytes,
}

/// Emits as many events as that, no faster than the app at the other end takes them.
#[cfg(target_os = "linux")]
fn emit(peer: &NativePeer, numbers: std::ops::Range<u64>) {
    peer.runtime.block_on(async {
        for number in numbers {
            let padding = vec![0; 4096].into();
            let hit = peer.node.emit("x:y", &Numbered { number, padding });
            hit.unwrap();
            if number % 256 == 0 {
                // What is answered behind them shows that they have come.
                peer.node.heartbeat("reader").await.unwrap();
            }
        }
        peer.node.heartbeat("reader").await.unwrap();
    });
}

#[test]
#[cfg(target_os = "linux")]
fn sub_with_a_stalled_reader_stays_online_in_bounded_memory_and_counts_missed_events() {
    let peer = NativePeer::start("busy", |builder| builder);
    let mut changes = peer.node.watch_links();
    let mut sub = command();
    sub.args([
        "sub",
        "-t",
        &peer.target(),
        "x:*",
        "--as",
        "reader",
        "--json",
    ]);
    // With an arena for each thread, glibc keeps the buffer's 4 MiB twice if the reading task changes its thread.
    sub.env("MALLOC_ARENA_MAX", "1");
    let mut child = sub.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    assert_eq!(notes.next().unwrap().unwrap(), "listening at busy");

    // Nobody reads its output: far more than a pipe and a stream hold comes, twice.
    emit(&peer, 0..3_000);
    let before = most_memory(child.id());
    emit(&peer, 3_000..8_000);
    // The kernel's count is off by some pages either way.
    let grown = most_memory(child.id()).saturating_sub(before);
    assert!(grown < 4 << 10, "{grown} KiB more for 20 MB of events");
    let states = peer.node.link(&"reader".parse().unwrap()).unwrap().state;
    assert_eq!(states, LinkState::Online);

    // Whatever did not come is counted by what came next.
    let mut expected = 0;
    while expected < 8_000 {
        let line = lines.next().unwrap().unwrap();
        let event: serde_json::Value = serde_json::from_str(&line).unwrap();
        let number = event["payload"]["number"].as_u64().unwrap();
        assert_eq!(number, expected + event["missed"].as_u64().unwrap());
        expected = number + 1;
    }
    signal(child.id(), "INT");
    lines.for_each(drop);
    notes.for_each(drop);
    assert_eq!(finish(child).code, 130);
    let cause = peer.wait_for(&mut changes, LinkState::Dropped);
    assert_eq!(cause, Cause::Unregistered);
}

/// The most that a process has had in memory, in KiB.
#[cfg(target_os = "linux")]
fn most_memory(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:"));
    line.unwrap()
        .split_whitespace()
        .nth(1)
        .unwrap()
        .parse()
        .unwrap()
}

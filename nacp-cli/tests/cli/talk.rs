//! Output in each format against a healthy peer.

use crate::support::fake_peer::FakePeer;
use crate::support::native::NativePeer;
use crate::support::{NEVER_SLOW, Served, command, finish, run, run_with_input, server, signal};

use insta::{assert_snapshot, with_settings};
use nacp::HandlerError;
use nacp::proto::{Body, MessageType, Outcome, Payload};
use std::io::{BufRead, BufReader};

/// What differs from run to run, made alike.
const FILTERS: [(&str, &str); 6] = [
    (r"127\.0\.0\.1:\d+", "127.0.0.1:PORT"),
    (r"nacp-cli-[0-9a-f]{12}\b", "nacp-cli-RANDOM"),
    // How wide it is differs, too.
    (r" +\d+\.\d+ ms", " TIME ms"),
    (r"median \d+\.\d+", "median TIME"),
    (r#"("(?:[a-z0-9]+_)?ms": )\d+(\.\d+)?(e-\d+)?"#, "${1}TIME"),
    // It follows from the memory of the machine.
    (r#"("max_message_bytes": )\d+"#, "${1}NUMBER"),
];

macro_rules! assert_output {
    ($name:literal, $output:expr) => {
        with_settings!({filters => FILTERS.to_vec(), omit_expression => true}, {
            assert_snapshot!($name, $output);
        });
    };
}

#[test]
fn without_a_target_probe_and_bench_look_where_serve_listens_as_the_others_do() {
    // The default port is probed only if this test owns it, so that no other program is contacted.
    match std::net::TcpListener::bind("127.0.0.1:7420") {
        Ok(_owned) => {
            let probe = run(&["probe", "--json", "--timeout", "200ms"]);
            assert_eq!(probe.json()["target"], "127.0.0.1:7420");
        }
        Err(_) => assert!(run(&["probe", "--help"]).stdout.contains("127.0.0.1:7420")),
    }
    let served = Served::start();
    for args in [&["probe", "--json"][..], &["bench", "rtt", "-d", "5ms"]] {
        let mut there = command();
        there.args(args).env("NACP_TARGET", served.address());
        assert_eq!(finish(there.spawn().unwrap()).code, 0, "{args:?}");
    }
}

#[test]
fn a_probe_shows_what_it_found_in_both_forms() {
    let served = Served::start();
    let human = run(&["probe", served.address(), NEVER_SLOW]);
    assert_eq!((human.code, human.stderr.as_str()), (0, ""), "{human:?}");
    assert_output!("probe_human", human.stdout);
    let json = run(&["probe", served.address(), NEVER_SLOW, "--json"]);
    assert_eq!((json.code, json.stderr.as_str()), (0, ""), "{json:?}");
    assert_output!("probe_json", json.stdout);
}

#[test]
fn probe_learns_the_name_of_a_peer_and_unregisters_at_the_end() {
    let served = Served::start();
    let run = run(&["probe", served.address(), NEVER_SLOW, "--json", "-n", "3"]);
    assert_eq!(run.code, 0, "{run:?}");
    let document = run.json();
    assert_eq!(document["peer"]["app"], "nacp-cli-serve");
    assert_eq!(document["heartbeat"]["count"], 3);
    let stages = document["stages"].as_array().unwrap().iter();
    let names: Vec<_> = stages
        .clone()
        .map(|stage| stage["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        names,
        [
            "resolve",
            "connect",
            "register",
            "introduce",
            "heartbeat",
            "subscribe",
            "unregister"
        ]
    );
    assert!(
        stages.clone().all(|stage| stage["status"] == "ok"),
        "{document}"
    );
}

#[test]
fn a_failed_probe_shows_what_it_found_in_both_forms() {
    let address = server(|stream| FakePeer::new(stream, "strict").refuse("appId-in-use"));
    let target = format!("strict@{address}");
    let human = run(&["probe", &target]);
    assert_output!("probe_refused_human", human.stdout);
    assert_output!("probe_refused_stderr", human.stderr);
    assert_output!(
        "probe_refused_json",
        run(&["probe", &target, "--json"]).stdout
    );
}

#[test]
fn a_foreign_peer_without_an_ack_gets_a_warning() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "old");
        if let Some(register) = peer.recv() {
            let info = nacp::proto::PeerInfo::default();
            peer.answer(&register, Outcome::Ok, info.to_payload());
        }
        peer.serve(|target| {
            let payload = match target {
                "NApp.heartbeat" => Payload::new(&true).unwrap(),
                _ => Payload::new(&nacp::monitor::Decl::default()).unwrap(),
            };
            Some((Outcome::Ok, payload))
        });
    });
    let run = run(&["probe", &format!("old@{address}"), "--json"]);
    assert_eq!(run.code, 0, "{run:?}");
    let document = run.json();
    assert_eq!(document["peer"]["native"], false);
    assert_eq!(document["stages"][2]["name"], "register");
    assert_eq!(document["stages"][2]["status"], "warn");
}

#[test]
fn an_ability_name_with_control_characters_is_shown_escaped() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "a\u{1b}]0;x\u{7}b");
        peer.accept();
        peer.serve(|target| {
            let entry = nacp::monitor::Entry {
                name: "rm\u{1b}[2J".into(),
                description: "".into(),
                ..nacp::monitor::Entry::default()
            };
            let decl = nacp::monitor::Decl {
                abilities: vec![entry],
                ..nacp::monitor::Decl::default()
            };
            Some((
                Outcome::Ok,
                match target {
                    "NApp.heartbeat" => Payload::new(&true).unwrap(),
                    _ => Payload::new(&decl).unwrap(),
                },
            ))
        });
    });
    for args in [&["probe"][..], &["probe", "--json"], &["ls"]] {
        let run = run(&[args, &[&address.to_string()]].concat());
        assert_eq!(run.code, 0, "{run:?}");
        assert!(
            !run.stdout.contains('\u{1b}') && !run.stderr.contains('\u{1b}'),
            "{run:?}"
        );
    }
    let human = run(&["probe", &address.to_string()]);
    assert!(human.stdout.contains(r"rm\u{1b}[2J"), "{human:?}");
}

#[test]
fn a_peer_that_closes_in_the_middle_loses_the_link_at_that_stage() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "brief");
        peer.accept();
        while let Some(message) = peer.recv() {
            if message.message_type().as_str() == "request" {
                return;
            }
        }
    });
    let run = run(&["probe", &address.to_string(), "--json"]);
    assert_eq!(run.code, 6, "{run:?}");
    assert_eq!(run.json()["failed"], "introduce");
}

#[test]
fn call_prints_the_answer_and_nothing_else() {
    let served = Served::start();
    let call = |args: &[&str]| run(&[&["call", "-t", &served.target], args].concat());
    let added = call(&["add", r#"{"a":1,"b":2}"#]);
    assert_eq!(
        (added.code, added.stdout.as_str(), added.stderr.as_str()),
        (0, "3\n", "")
    );
    assert_output!(
        "call_json",
        call(&["add", r#"{"a":1,"b":2.5}"#, "--json"]).stdout
    );
    let echoed = call(&["echo", r#"{"$bytes":"00ff"}"#]);
    assert_eq!(echoed.stdout, "{\n  \"$bytes\": \"00ff\"\n}\n");
    assert_eq!(
        call(&["sink", r#"{"$bytes":"00ff"}"#]).stdout,
        "{\n  \"bytes\": 2\n}\n"
    );
    assert_eq!(call(&["sleep", r#"{"ms":1}"#]).code, 0);
}

#[test]
fn call_takes_its_argument_from_standard_input_and_from_a_file() {
    let served = Served::start();
    let args = ["call", "-t", &served.target, "echo", "-"];
    let run = run_with_input(&args, b"[1, 2]");
    assert_eq!(run.stdout, "[\n  1,\n  2\n]\n", "{run:?}");
    let file = std::env::temp_dir().join(format!("nacp-cli-{}.json", std::process::id()));
    std::fs::write(&file, "\"from a file\"").unwrap();
    let at = format!("@{}", file.display());
    let from_file = crate::support::run(&["call", "-t", &served.target, "echo", &at]);
    std::fs::remove_file(&file).unwrap();
    assert_eq!(from_file.stdout, "\"from a file\"\n", "{from_file:?}");
}

#[test]
fn a_peer_that_says_no_ends_with_1_and_tells_why() {
    let served = Served::start();
    for (args, reason, text) in [
        (&["fail"][..], "processor-failed", "as asked for"),
        (
            &["fail", r#"{"error":"on\u001b purpose"}"#],
            "processor-failed",
            r"on\u{1b} purpose",
        ),
        (
            &["nothing"],
            "processor-failed",
            "no ability handler registered",
        ),
        (
            &["countdown", r#"{"from":18446744073709551616}"#],
            "processor-rejected",
            "cannot read the argument",
        ),
    ] {
        let args = [&["call", "-t", &served.target], args].concat();
        let human = run(&args);
        assert_eq!(human.code, 1, "{human:?}");
        assert_eq!(human.stdout, "");
        assert!(human.stderr.contains(text), "{text:?} is not in {human:?}");
        let json = run(&[&args[..], &["--json"]].concat());
        assert_eq!(json.code, 1, "{json:?}");
        assert_eq!(json.json()["error"]["reason"], reason);
    }
}

#[test]
fn a_request_that_is_refused_gets_the_hint_that_fits_why() {
    let peer = NativePeer::start("worker", |builder| {
        let double = async |n: u32| Ok::<_, HandlerError>(2 * n);
        let busy = async |()| Err::<(), _>(HandlerError::rejected("too many wait"));
        builder.ability("double", double).ability("busy", busy)
    });
    let target = peer.target();
    let ls = "hint: `nacp-cli ls` shows the argument's schema, if the app declares one\n";
    for (args, told, hint) in [
        (
            &["double"][..],
            "double takes an argument, and none was given",
            ls,
        ),
        (
            &["double", "{}"],
            "refused: cannot read the argument: invalid type: map, expected u32",
            ls,
        ),
        (
            &["busy"],
            "refused: too many wait",
            "hint: the refusal is temporary: try again later\n",
        ),
    ] {
        let run = run(&[&["call", &target], args].concat());
        assert_eq!(run.code, 1, "{run:?}");
        assert_eq!(run.stderr, format!("error: {told}\n{hint}"));
    }
    // What the app tells beforehand is told alike.
    let served = Served::start();
    let none = run(&["call", &served.target, "add"]).stderr;
    let told = "error: add takes an argument, and none was given\nhint: add takes {a: number, b: number}\n";
    assert_eq!(none, told);
}

#[test]
fn who_calls_a_gateway_for_what_an_app_at_it_offers_is_told_how() {
    let hub = Served::gateway("hub");
    let run = run(&["call", &hub.target, "render"]);
    assert_eq!(run.code, 1, "{run:?}");
    let address = hub.address();
    let hint = format!(
        "hint: this is a gateway: call an app behind it as APP@{address}; `nacp-cli ls` lists them\n"
    );
    assert!(run.stderr.ends_with(&hint), "{run:?}");
}

#[test]
fn a_call_to_an_app_that_the_gateway_lacks_names_the_reason_code() {
    let gateway = Served::gateway("gateway");
    let target = format!("absent@{}", gateway.address());
    let run = run(&["call", "-t", &target, "echo", "5"]);
    let error = "error: introduce: undelivered: no-route";
    assert_eq!((run.code, run.stderr.lines().next()), (6, Some(error)));
}

#[test]
fn a_call_whose_peer_leaves_is_not_reported_as_undelivered() {
    let (address, next) = FakePeer::listen("fake");
    let target = format!("fake@{address}");
    let call = command().args(["call", "-t", &target, "charge"]).spawn();
    let mut peer = next();
    let caller = peer.accept().unwrap();
    let is_call =
        |body| matches!(body, Body::Request { target: Some(name), .. } if name == "charge");
    while !is_call(peer.expect(MessageType::Request).body) {}
    peer.send(&caller, Body::Unregister);
    let run = finish(call.unwrap());
    let expected = "error: the app has left, or was unreachable for too long (peer-gone)\n\
                hint: connect again; a call may have run, so repeat it only if that is safe\n";
    assert_eq!((run.code, &*run.stderr), (6, expected));
}

#[test]
fn probe_goes_further_when_it_is_asked_to() {
    let served = Served::start();
    let args = [
        "probe",
        &served.target,
        "--resume",
        "--ability",
        "add",
        NEVER_SLOW,
    ];
    let human = run(&args);
    assert_eq!(human.code, 0, "{human:?}");
    assert_output!("probe_everything_human", human.stdout);
    let json = run(&[&args[..], &["--json"]].concat());
    assert_eq!(json.code, 0, "{json:?}");
    assert_eq!(json.json()["resume"]["resumed"], true);
}

#[test]
fn a_report_for_a_bug_tracker_has_the_stages() {
    let file = std::env::temp_dir().join(format!("nacp-cli-report-{}.md", std::process::id()));
    let path = file.to_str().unwrap();
    let served = Served::start();
    let probe = run(&["probe", &served.target, NEVER_SLOW, "--report", path]);
    let report = std::fs::read_to_string(&file).unwrap();
    std::fs::remove_file(&file).unwrap();
    assert_eq!(probe.code, 0, "{probe:?}");
    for stage in ["resolve", "connect", "register", "heartbeat", "unregister"] {
        assert!(
            report.contains(&format!("| {stage} | ok |")),
            "{stage} is not in {report}"
        );
    }
    assert_eq!(
        run(&[
            "probe",
            &served.target,
            "--report",
            "/nonexistent/report.md"
        ])
        .code,
        8
    );
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn a_watching_probe_goes_on_over_failures_and_ends_with_130() {
    let address = crate::support::closed_port().to_string();
    let mut probe = command();
    probe
        .args(["probe", &address, "--watch=1ms", "--json"])
        .stderr(std::process::Stdio::null());
    let mut child = probe.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    for _ in 0..3 {
        let document: serde_json::Value =
            serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
        assert_eq!(document["exit"], 3);
    }
    signal(child.id(), "INT");
    lines.for_each(drop);
    assert_eq!(finish(child).code, 130);
}

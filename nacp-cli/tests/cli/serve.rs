//! `serve`: listening, reporting, and duplicate app ids.

use std::io::{BufRead, BufReader};

use nacp::Payload;
use serde_json::json;

use crate::every::check_fields;
use crate::support::farm::Daemon;
use crate::support::native::NativePeer;
use crate::support::{Served, closed_port, command, counting, finish, run, signal};

#[test]
fn serve_tells_where_it_listens_in_a_form_that_can_be_dialled() {
    for listen in [
        "127.0.0.1:0",
        "[::1]:0",
        "0.0.0.0:0",
        "[::]:0",
        "localhost:0",
    ] {
        let served = Served::start_with(&[listen, "--as", "a@b", "--everybody"]);
        assert!(served.target.starts_with("a@b@"), "{}", served.target);
        let run = run(&["probe", &served.target]);
        assert_eq!(run.code, 0, "{listen} {run:?}");
    }
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn serve_reports_links_as_json_lines() {
    let mut serve = command();
    serve.args(["serve", "127.0.0.1:0", "--json"]);
    let mut child = serve.spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut next =
        || -> serde_json::Value { serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap() };
    let listening = next();
    assert_eq!(listening["schema"], "nacp-cli/serve-event/1");
    assert_eq!(listening["event"], "listening");
    let target = listening["target"].as_str().unwrap();
    assert_eq!(run(&["probe", target, "--as", "visitor"]).code, 0);
    let (online, dropped) = (next(), next());
    assert_eq!(
        (&online["app"], &online["state"]),
        (&"visitor".into(), &"online".into())
    );
    assert_eq!(
        (&dropped["app"], &dropped["state"]),
        (&"visitor".into(), &"dropped".into())
    );
    signal(child.id(), "INT");
    assert_eq!(finish(child).code, 130);
}

#[test]
fn with_a_store_a_job_with_a_key_goes_on_after_a_restart_and_its_caller_hears_the_end() {
    let file = std::env::temp_dir().join(format!("nacp-cli-jobs-{}", std::process::id()));
    let store = ["--store", file.to_str().unwrap()];
    // It stays reserved during the restart.
    let address = closed_port().to_string();
    let mut first = Served::start_with(&[&[&*address][..], &store].concat());
    let mut call = command();
    call.args(["call", &first.target, "countdown", r#"{"from":20,"ms":50}"#]);
    let mut call = call.args(["--job-key", "c1"]).spawn().unwrap();
    let mut lines = BufReader::new(call.stdout.take().unwrap()).lines();
    while lines.next().unwrap().unwrap() != r#"{"left":15}"# {}
    first.child().kill().unwrap();
    first.child().wait().unwrap();
    let _second = Served::start_with(&[&[&*address][..], &store].concat());
    let lines: Vec<_> = lines.map(Result::unwrap).collect();
    assert_eq!(lines[lines.len() - 3..], ["{", r#"  "counted": 20"#, "}"]);
    assert_eq!(finish(call).code, 0);
    std::fs::remove_file(&file).unwrap();
}

#[test]
fn a_port_in_use_is_a_local_problem() {
    let served = Served::start();
    let run = run(&["serve", served.address()]);
    assert_eq!(run.code, 8, "{run:?}");
    assert!(run.stderr.contains("cannot listen"), "{run:?}");
}

#[test]
#[cfg_attr(windows, ignore = "needs signals")]
fn two_runs_under_one_app_id_are_told_so() {
    let served = Served::start();
    let mut first = command()
        .args(["sub", "-t", &served.target, "--as", "twin"])
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(first.stdout.take().unwrap()).lines();
    assert!(lines.next().unwrap().unwrap().starts_with("clock:tick "));
    let second = run(&[
        "call",
        "echo",
        "-t",
        &served.target,
        "--as",
        "twin",
        "--json",
    ]);
    signal(first.id(), "INT");
    assert_eq!(finish(first).code, 130);
    assert_eq!(second.code, 4, "{second:?}");
    assert_eq!(second.json()["error"]["reason"], "appId-in-use");
    assert!(
        second.json()["error"]["heals"]
            .as_str()
            .unwrap()
            .contains("2 s"),
        "{second:?}"
    );
}

#[test]
fn serve_is_slow_or_fails_if_it_is_asked_to() {
    let slow = Served::start_with(&["127.0.0.1:0", "--latency", "50ms"]);
    let call = run(&["call", "echo", "-t", &slow.target, "--json"]);
    assert!(call.json()["took_ms"].as_f64().unwrap() >= 50.0, "{call:?}");
    let failing = Served::start_with(&["127.0.0.1:0", "--error-rate", "100%"]);
    let call = run(&["call", "echo", "-t", &failing.target]);
    assert_eq!(call.code, 1, "{call:?}");
    assert!(call.stderr.contains("as --error-rate asks for"), "{call:?}");
}

#[test]
#[cfg_attr(windows, ignore = "needs Unix sockets")]
fn a_unix_socket_is_a_target_like_others() {
    let address = format!("unix:{}/socket", crate::every::folder());
    let served = Served::start_with(&[&address]);
    assert_eq!(served.target, format!("nacp-cli-serve@{address}"));
    let probed = run(&["probe", &served.target]);
    assert_eq!(probed.code, 0, "{probed:?}");
}

#[test]
fn serve_watch_prints_causes_queues_and_warnings_as_json() {
    let mut serve = command();
    serve.args(["serve", "127.0.0.1:0", "--watch", "--json"]);
    let server = Daemon::start(serve.args(["--queue-max-bytes", "1"]));
    let listening = server.json();
    let mut sub = command();
    sub.args(["sub", "--as", "visitor", "clock:tick", "-t"]);
    let mut sub = Daemon::start(sub.arg(listening["target"].as_str().unwrap()));
    sub.line();
    sub.kill();
    let next = |event: &str| loop {
        let mut record = server.json();
        check_fields(include_str!("../../docs/json.md"), "serve-event", &record);
        let fields = record.as_object_mut().unwrap();
        assert_eq!(fields.remove("schema").unwrap(), "nacp-cli/serve-event/1");
        assert_eq!(fields.remove("app").unwrap(), "visitor");
        if fields.remove("event").unwrap() == event {
            break record;
        }
    };
    let online = json!({"state": "online", "resumed": false, "cause": "registered"});
    assert_eq!(next("link"), online);
    let offline = json!({"state": "offline", "resumed": null, "cause": "disconnected"});
    assert_eq!(next("link"), offline);
    // The first tick is kept because it is alone, and the second does not fit.
    let queues = next("queues");
    let empty = json!({"count": 0, "bytes": 0});
    assert_eq!([&queues["in_flight"], &queues["ack_pending"]], [&empty; 2]);
    assert_eq!(queues["subscriptions"], 1);
    let warning = json!({
        "name": "nacp:internal:backlog:warning",
        "reason": "notify-dropped",
        "message": {"type": "notify", "number": null},
    });
    assert_eq!(next("warning"), warning);
}

#[test]
fn serve_forwards_between_its_apps_as_a_gateway() {
    let gateway = Served::start_with(&["127.0.0.1:0", "--gateway"]);
    let probe = run(&["probe", &gateway.target, "--json"]);
    assert_eq!(probe.json()["peer"]["gateway"], true, "{probe:?}");
    let near = NativePeer::start("near", |builder| builder);
    let far = NativePeer::start("far", |builder| {
        builder.ability_raw("mirror", async |_, payload| Ok(payload))
    });
    for peer in [&near, &far] {
        let connecting = peer.node.connect(gateway.address());
        peer.runtime.block_on(async { connecting.await.unwrap() });
    }
    let sent = Payload::new(&7).unwrap();
    let request = near.node.request_raw("far", "mirror", sent.clone());
    let answer = near.runtime.block_on(async { request.await.unwrap() });
    assert_eq!(answer, sent);
}

#[test]
fn no_tool_listens_beyond_loopback_without_certificates_or_everybody() {
    let hint = "without authentication\n\
        hint: require certificates with tls:// and --keys, or admit any client with --everybody\n";
    for args in [
        &["serve", "0.0.0.0:0"][..],
        &["serve", "ws://[::]:0"],
        &["emit", "--listen", "0.0.0.0:0", "a:b"],
        &["top", "--once", "--listen", "0.0.0.0:0"],
    ] {
        let run = run(args);
        assert!(run.code == 2 && run.stderr.ends_with(hint), "{run:?}");
    }
    let top = run(&["top", "--once", "--listen", "0.0.0.0:0", "--everybody"]);
    assert_eq!(top.code, 0, "{top:?}");
    let emit = ["emit", "--listen", "0.0.0.0:0", "a:b", "--timeout", "1ms"];
    let emit = run(&[&emit[..], &["--everybody"]].concat());
    assert!(emit.stderr.contains("no app subscribed"), "{emit:?}");
}

#[test]
fn the_proxy_listens_beyond_loopback_only_for_everybody() {
    let run = run(&["proxy", "0.0.0.0:0", "127.0.0.1:1"]);
    let hint = "hint: bind to loopback, or admit any client with --everybody\n";
    assert!(run.code == 2 && run.stderr.ends_with(hint), "{run:?}");
}

#[test]
fn clients_are_one_local_user_unless_serve_admits_everybody() {
    for (flags, listed) in [(&[][..], true), (&["--everybody"], false)] {
        let served = Served::start_with(&[&["127.0.0.1:0"], flags].concat());
        let mut caller = counting(&served.target, "ann", 60_000);
        let jobs = run(&["jobs", "-t", &served.target]);
        caller.kill().unwrap();
        caller.wait().unwrap();
        assert_eq!(
            (jobs.code, jobs.stdout.contains("countdown")),
            (0, listed),
            "{jobs:?}"
        );
    }
}

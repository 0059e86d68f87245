//! Peers that are not NACP apps or refuse registration. Each case reports the stage, cause and hint
//! within the timeout, as text and as JSON.

use std::io::{Read, Write};
use std::time::Duration;

use nacp::proto::{Outcome, Payload};

use crate::support::fake_peer::FakePeer;
use crate::support::native::NativePeer;
use crate::support::{
    NEVER_SLOW, Run, UNRESOLVABLE, closed_port, command, finish, run, server, stay_silent,
};

/// Probes a target in both forms and returns both runs; they must agree.
fn probe(target: &str, timeout: &str) -> (Run, Run) {
    let args = ["probe", target, "--timeout", timeout];
    let json = command().args(args).arg("--json").spawn().unwrap();
    let (human, json) = (run(&args), finish(json));
    assert_eq!(human.code, json.code, "{human:?} {json:?}");
    for run in [&human, &json] {
        assert!(run.ended_within(Duration::from_secs(3)), "{run:?}");
        assert!(!run.stderr.contains("panicked"), "{run:?}");
        assert!(run.stderr.contains("error:"), "{run:?}");
    }
    assert_eq!(json.json()["exit"], json.code);
    assert_eq!(json.json()["ok"], false);
    (human, json)
}

struct Expected<'a> {
    code: i32,
    stage: &'a str,
    reason: &'a str,
    message: &'a str,
    hint: &'a str,
}

fn expect(target: &str, expected: &Expected<'_>) {
    let Expected {
        code,
        stage,
        reason,
        message,
        hint,
    } = *expected;
    // A short timeout would race with any other outcome.
    let timeout = if reason.ends_with("-timeout") {
        "2s"
    } else {
        "1h"
    };
    let (human, json) = probe(target, timeout);
    assert_eq!(human.code, code, "{human:?}");
    let failing: Vec<_> = human
        .stdout
        .lines()
        .filter(|line| line.contains(" FAIL "))
        .collect();
    assert_eq!(failing.len(), 1, "{human:?}");
    assert_eq!(
        failing[0].split_whitespace().next(),
        Some(stage),
        "{human:?}"
    );
    assert_eq!(human.stdout.lines().last(), Some(failing[0]), "{human:?}");
    for text in [message, hint] {
        assert_eq!(human.stdout.matches(text).count(), 0, "{human:?}");
        assert_eq!(human.stderr.matches(text).count(), 1, "{text:?}: {human:?}");
    }
    let document = json.json();
    assert_eq!(document["schema"], "nacp-cli/probe/1");
    assert_eq!(document["failed"], stage);
    assert_eq!(document["error"]["stage"], stage);
    assert_eq!(document["error"]["reason"], reason);
    assert!(
        document["error"]["hint"].as_str().unwrap().contains(hint),
        "{json:?}"
    );
    let statuses = document["stages"].as_array().unwrap().iter();
    let after = statuses.skip_while(|known| known["name"] != stage).skip(1);
    assert!(after.clone().count() > 0);
    for later in after {
        assert_eq!(later["status"], "skipped", "{json:?}");
    }
}

#[test]
fn a_name_that_does_not_resolve_cannot_be_connected_to() {
    expect(
        UNRESOLVABLE,
        &Expected {
            code: 3,
            stage: "resolve",
            reason: "unresolvable",
            message: "cannot resolve",
            hint: "spelling",
        },
    );
}

#[test]
fn a_closed_port_cannot_be_connected_to() {
    expect(
        &closed_port().to_string(),
        &Expected {
            code: 3,
            stage: "connect",
            reason: "connection-refused",
            message: "refused",
            hint: "check that the app is running",
        },
    );
}

#[test]
fn a_silent_port_times_out_at_the_register_and_names_nasdk_peers() {
    let address = server(stay_silent);
    expect(
        &address.to_string(),
        &Expected {
            code: 5,
            stage: "register",
            reason: "response-timeout",
            message: "no answer to the register within 2s",
            hint: "NASDK",
        },
    );
}

#[test]
fn a_native_peer_of_another_name_is_named() {
    let served = crate::support::Served::start();
    expect(
        &format!("weather@{}", served.address()),
        &Expected {
            code: 4,
            stage: "register",
            reason: "expect-mismatch",
            message: "nacp-cli-serve answered instead of weather",
            hint: &format!("use {}", served.target),
        },
    );
}

#[test]
fn an_http_server_is_recognised() {
    let address = server(|mut stream| {
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
        stay_silent(stream);
    });
    expect(
        &address.to_string(),
        &Expected {
            code: 7,
            stage: "register",
            reason: "not-nacp",
            message: "an HTTP server answers there",
            hint: "check the port number",
        },
    );
}

#[test]
fn a_banner_shorter_than_a_frame_header_is_recognised() {
    let address = server(|mut stream| {
        let _ = stream.write_all(b"SSH-2.0-X\r\n");
        stay_silent(stream);
    });
    expect(
        &address.to_string(),
        &Expected {
            code: 7,
            stage: "register",
            reason: "not-nacp",
            message: "an SSH server answers there",
            hint: "check the port number",
        },
    );
}

#[test]
fn random_bytes_are_a_violation_and_are_shown() {
    let address = server(|mut stream| {
        let _ = stream.write_all(&[0x9e; 64]);
        stay_silent(stream);
    });
    expect(
        &address.to_string(),
        &Expected {
            code: 7,
            stage: "register",
            reason: "version-mismatch",
            message: "its first bytes are 9e 9e",
            hint: "belongs to a NACP app",
        },
    );
}

#[test]
fn a_frame_with_the_wrong_magic_is_a_violation() {
    let address = server(|mut stream| {
        let mut header = [0; 32];
        header[30] = 0xce;
        header[31] = 1;
        let _ = stream.write_all(&header);
        stay_silent(stream);
    });
    expect(
        &address.to_string(),
        &Expected {
            code: 7,
            stage: "register",
            reason: "bad-magic",
            message: "not a NACP app: bad-magic",
            hint: "belongs to a NACP app",
        },
    );
}

#[test]
fn garbage_after_a_good_register_is_a_violation_at_once() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "mad");
        peer.accept();
        peer.write(&[0x9e; 64]);
        while peer.recv().is_some() {}
    });
    let run = run(&["probe", &address.to_string(), "--timeout", "20s", "--json"]);
    assert_eq!(run.code, 7, "{run:?}");
    assert!(run.ended_within(Duration::from_secs(10)), "{run:?}");
    let document = run.json();
    assert_eq!(document["error"]["stage"], "introduce");
    assert_eq!(document["error"]["reason"], "version-mismatch");
}

#[test]
fn a_peer_that_hangs_up_loses_the_link() {
    let address = server(|stream| {
        FakePeer::new(stream, "rude").recv();
    });
    expect(
        &address.to_string(),
        &Expected {
            code: 6,
            stage: "register",
            reason: "transport-closed",
            message: "closed the connection before it answered",
            hint: "the app's log",
        },
    );
}

#[test]
fn a_peer_that_resets_the_connection_at_once_loses_the_link() {
    let address = server(|stream| {
        let stream = socket2::Socket::from(stream);
        stream.set_linger(Some(Duration::ZERO)).unwrap();
    });
    for _ in 0..5 {
        let run = run(&["probe", &address.to_string(), "--timeout", "20s", "--json"]);
        assert_eq!(run.code, 6, "{run:?}");
        assert_eq!(run.json()["error"]["reason"], "transport-closed", "{run:?}");
        assert!(run.ended_within(Duration::from_secs(10)), "{run:?}");
    }
}

#[test]
fn what_ends_a_link_is_judged_by_what_came_before_it() {
    // Garbage and the end: that is no lost link but a peer that breaks the rules.
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream.try_clone().unwrap(), "mad");
        peer.accept();
        while let Some(message) = peer.recv() {
            if message.message_type().as_str() == "request" {
                peer.write(&[0x9e; 64]);
                // Closing with unread input is a reset, at which Windows would discard the garbage.
                if cfg!(windows) {
                    let _ = stream.shutdown(std::net::Shutdown::Write);
                    stay_silent(stream);
                }
                return;
            }
        }
    });
    for _ in 0..8 {
        let run = run(&["call", "echo", "-t", &format!("mad@{address}"), "--json"]);
        assert_eq!(run.code, 7, "{run:?}");
        assert_eq!(run.json()["error"]["reason"], "version-mismatch", "{run:?}");
    }
}

#[test]
fn a_peer_that_refuses_introduce_and_subscribe_is_probed_to_the_end() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "private");
        peer.accept();
        peer.refuse_subscriptions("not-exposed");
        peer.serve(|target| {
            let why = Some("no-processor".into());
            let outcome = if target == "NApp.heartbeat" {
                Outcome::Ok
            } else {
                Outcome::NotOk { why }
            };
            Some((outcome, Payload::empty()))
        });
    });
    let run = run(&["probe", &address.to_string(), NEVER_SLOW, "--json"]);
    assert_eq!(run.code, 0, "{run:?}");
    let document = run.json();
    for (stage, status) in [
        ("introduce", "warn"),
        ("heartbeat", "ok"),
        ("subscribe", "warn"),
        ("unregister", "ok"),
    ] {
        let stages = document["stages"].as_array().unwrap();
        let found = stages.iter().find(|known| known["name"] == stage).unwrap();
        assert_eq!(found["status"], status, "{run:?}");
    }
}

#[test]
fn each_refusal_is_told_with_its_reason_and_what_heals_it() {
    for (reason, hint) in [
        ("appId-in-use", "another app id"),
        ("version-mismatch", "upgrade the older one"),
        ("unauthorized", "credential"),
        ("limit-reached", "retry later"),
    ] {
        let address = server(move |stream| FakePeer::new(stream, "strict").refuse(reason));
        expect(
            &format!("strict@{address}"),
            &Expected {
                code: 4,
                stage: "register",
                reason,
                message: reason,
                hint,
            },
        );
    }
}

#[test]
fn an_unknown_refusal_is_shown_escaped() {
    let address = server(|stream| FakePeer::new(stream, "strict").refuse("no\u{1b}[2Jway"));
    let (human, json) = probe(&address.to_string(), "1h");
    assert_eq!(human.code, 4);
    for run in [&human, &json] {
        assert!(!run.stdout.contains('\u{1b}'), "{run:?}");
        assert!(!run.stderr.contains('\u{1b}'), "{run:?}");
    }
    assert!(human.stderr.contains(r"no\u{1b}[2Jway"), "{human:?}");
}

#[test]
fn another_app_than_the_one_asked_for_is_named() {
    let address = server(|stream| {
        let mut peer = FakePeer::new(stream, "other");
        peer.accept();
        peer.serve(|_| None);
    });
    expect(
        &format!("weather@{address}"),
        &Expected {
            code: 4,
            stage: "register",
            reason: "expect-mismatch",
            message: "other answered",
            hint: &format!("use other@{address}"),
        },
    );
}

#[test]
fn localhost_with_two_addresses_finds_the_one_that_listens() {
    let served = crate::support::Served::start();
    let port = served.address().rsplit_once(':').unwrap().1;
    let run = run(&["probe", &format!("localhost:{port}"), "--json"]);
    assert_eq!(run.code, 0, "{run:?}");
}

#[test]
#[cfg_attr(
    not(target_os = "linux"),
    ignore = "needs a listener without a backlog"
)]
fn an_address_that_swallows_packets_cannot_be_connected_to() {
    // With its queue of connections full, a listener answers no more.
    let listener =
        socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    let any: std::net::SocketAddr = "127.0.0.1:0".parse().unwrap();
    listener.bind(&any.into()).unwrap();
    listener.listen(0).unwrap();
    let address = listener.local_addr().unwrap().as_socket().unwrap();
    let _first = std::net::TcpStream::connect(address).unwrap();
    // Those that wait go on asking: whatever place there still is, one of them takes it.
    let waiting: Vec<_> = (0..8).map(|_| connecting_to(address)).collect();
    expect(
        &address.to_string(),
        &Expected {
            code: 3,
            stage: "connect",
            reason: "connect-timeout",
            message: "cannot connect to 127.0.0.1",
            hint: "any firewall",
        },
    );
    drop(waiting);
}

/// A connect that is under way as long as the socket lives.
fn connecting_to(address: std::net::SocketAddr) -> socket2::Socket {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.set_nonblocking(true).unwrap();
    // It cannot be done at once, and says so.
    let _ = socket.connect(&address.into());
    socket
}

#[test]
fn a_server_that_waits_for_a_whole_line_is_named_long_before_the_timeout() {
    let address = server(|mut stream| {
        let mut line = [0; 3];
        if stream.read_exact(&mut line).is_ok() && line == *b"?\r\n" {
            let _ = stream.write_all(b"<!DOCTYPE HTML>");
        }
        stay_silent(stream);
    });
    for name in ["probe", "ls"] {
        let run = run(&[name, &address.to_string(), "--timeout", "1h", "--json"]);
        assert_eq!(
            run.json()["error"]["message"],
            "not a NACP app: an HTTP server answers there"
        );
    }
}

#[test]
fn the_hint_for_a_missing_or_needless_websocket_scheme_gives_the_other_address() {
    let peer = NativePeer::start("host", |builder| builder.listen("ws://127.0.0.1:0"));
    let addresses = peer.node.listen_addrs();
    let (tcp, web) = (addresses[0], addresses[1]);
    let hint = |target: String| {
        run(&["ls", &target, "--timeout", "1h", "--json"]).json()["error"]["hint"].clone()
    };
    assert_eq!(
        hint(web.to_string()),
        format!("for a WebSocket, use ws://{web}; otherwise check the port number")
    );
    assert_eq!(
        hint(format!("ws://{tcp}")),
        format!("does it speak WebSocket? Without it, the address is {tcp}")
    );
}

#[test]
fn a_host_with_the_http_transport_is_named_under_either_address() {
    let address = server(|mut stream| {
        let mut start = [0; 3];
        let response = match stream.read_exact(&mut start) {
            Ok(()) if start == *b"GET" => "HTTP/1.1 200 OK\r\nX-Nact-Session: 1\r\n\r\n",
            _ => "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n",
        };
        let _ = stream.write_all(response.as_bytes());
        stay_silent(stream);
    });
    let websocket = "WebSocket: dial it with http:// or https://";
    for (target, code, instead) in [
        (address.to_string(), 7, "plain TCP"),
        (format!("ws://{address}/nacp"), 3, websocket),
    ] {
        let run = run(&["probe", &target, "--timeout", "1h", "--json"]);
        let error = &run.json()["error"];
        assert_eq!(run.code, code, "{run:?}");
        assert_eq!(
            error["message"],
            format!("the host serves Streamable HTTP instead of {instead}")
        );
        assert_eq!(error["hint"], format!("use APP@http://{address}/nacp"));
    }
}

//! Dialling through an HTTP proxy.

use std::io::{BufRead as _, BufReader, Write as _, copy};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::thread;

use crate::support::native::NativePeer;
use crate::support::{NEVER_SLOW, Run, UNRESOLVABLE, command, finish, run, server};

/// Starts an app, and a proxy that leads the user `user:sesame` to it under any name.
fn behind_proxy() -> (NativePeer, SocketAddr) {
    let peer = NativePeer::start("host", |builder| {
        builder.listen("ws://127.0.0.1:0").admit_everybody()
    });
    let address = peer.node.listen_addrs()[1];
    let proxy = server(move |near| {
        let lines = BufReader::new(&near).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        if !head
            .iter()
            .any(|line| line == "Proxy-Authorization: Basic dXNlcjpzZXNhbWU=")
        {
            return (&near).write_all(b"HTTP/1.1 407 No\r\n\r\n").unwrap();
        }
        (&near).write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        let far = TcpStream::connect(address).unwrap();
        thread::scope(|scope| {
            for (mut from, mut to) in [(&near, &far), (&far, &near)] {
                scope.spawn(move || (copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
            }
        });
    });
    (peer, proxy)
}

fn probe(flags: &[&str], https_proxy: &str) -> Run {
    let (mut command, target) = (command(), format!("host@ws://{UNRESOLVABLE}"));
    command
        .args(["probe", "-vvv", "--json", NEVER_SLOW, &target])
        .args(flags);
    let run = finish(command.env("https_proxy", https_proxy).spawn().unwrap());
    // The second is "user:sesame" in Base64, as the proxy receives it.
    for secret in ["sesame", "dXNlcjpzZXNhbWU"] {
        assert!(!format!("{run:?}").contains(secret), "{run:?}");
    }
    run
}

#[test]
fn the_variable_is_used_only_on_request_and_is_named_otherwise() {
    let (_peer, proxy) = behind_proxy();
    let url = format!("http://user:sesame@{proxy}");
    let direct = probe(&[], &url);
    assert_eq!(direct.code, 3, "{direct:?}");
    assert!(
        direct
            .stdout
            .contains("pass `--proxy env` to use https_proxy"),
        "{direct:?}"
    );
    let tunnelled = probe(&["--proxy", "env", "--resume"], &url);
    assert_eq!(tunnelled.code, 0, "{tunnelled:?}");
    let stage = &tunnelled.json()["stages"][1];
    assert_eq!(
        [&stage["name"], &stage["status"], &stage["detail"]],
        ["proxy", "ok", &proxy.to_string()]
    );
}

#[test]
fn a_refusal_fails_the_proxy_stage_and_an_invalid_url_is_a_usage_error() {
    let (_peer, proxy) = behind_proxy();
    let refused = probe(&["--proxy", &format!("other:sesame@{proxy}")], "");
    assert_eq!(
        (refused.code, refused.json()["failed"].as_str()),
        (3, Some("proxy"))
    );
    assert!(refused.stdout.contains("HTTP status 407"), "{refused:?}");
    let socks = "socks5://user:sesame@127.0.0.1";
    for url in [socks, "env"] {
        assert_eq!(probe(&["--proxy", url], socks).code, 2);
    }
}

#[test]
fn a_worker_does_not_repeat_a_wrong_proxy_password() {
    let (_peer, proxy) = behind_proxy();
    let (target, proxy) = (
        format!("host@ws://{UNRESOLVABLE}"),
        format!("user:wrong@{proxy}"),
    );
    let run = run(&[
        "work",
        "job",
        "-t",
        &target,
        "--proxy",
        &proxy,
        "--",
        env!("CARGO_BIN_EXE_nacp-cli"),
    ]);
    assert_eq!(run.code, 3, "{run:?}");
    assert!(run.stderr.contains("check the credentials"), "{run:?}");
    assert!(!run.stderr.contains("retrying"), "{run:?}");
}

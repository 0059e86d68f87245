//! Dialling hosts that require HTTP headers or limit the size of frames.

use std::fs;
use std::io::Read as _;
use std::sync::mpsc;

use nacp::connection::Channel;
use nacp::transport::Options;
use nacp::websocket::WebSocket;
use nacp::websocket::http::StatusCode;
use tokio::net::TcpListener;

use crate::support::native::NativePeer;
use crate::support::{Run, command, finish, run, server};

/// Starts an app behind a WebSocket server that requires `Authorization: Bearer sesame`, and returns its target.
fn guarded() -> (NativePeer, String) {
    let peer = NativePeer::start("host", |builder| builder);
    let listener = peer.runtime.block_on(TcpListener::bind("127.0.0.1:0"));
    let (listener, node) = (listener.unwrap(), peer.node.clone());
    let target = format!("host@ws://{}", listener.local_addr().unwrap());
    peer.runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let accepting = WebSocket::accept(stream, |request| {
                let header = request.headers().get("authorization");
                let is_known = header.is_some_and(|value| value == "Bearer sesame");
                is_known.then_some(()).ok_or(StatusCode::UNAUTHORIZED)
            });
            if let Ok(socket) = accepting.await {
                node.accept(Channel::from_io(socket, &Options::default()));
            }
        }
    });
    (peer, target)
}

fn run_with_headers(args: &[&str], headers: &str) -> Run {
    let mut command = command();
    command.args(args).env("NACP_HTTP_HEADERS", headers);
    finish(command.spawn().unwrap())
}

#[test]
fn probe_reaches_a_host_that_requires_a_header_and_never_shows_it() {
    let (_peer, target) = guarded();
    let refused = run(&["ping", "-t", &target]);
    assert_eq!(refused.code, 3, "{refused:?}");
    assert!(
        refused.stderr.contains("--http-headers-file"),
        "{refused:?}"
    );
    let args = ["probe", "-vvv", "--resume", "-t", &target];
    let probed = run_with_headers(&args, "Authorization: Bearer sesame");
    assert_eq!(probed.code, 0, "{probed:?}");
    assert!(!format!("{probed:?}").contains("sesame"));
}

#[test]
fn a_header_file_takes_precedence_and_may_have_windows_line_ends() {
    let (_peer, target) = guarded();
    let file = std::env::temp_dir().join(format!("nacp-cli-headers-{}", std::process::id()));
    fs::write(&file, "X-A: 1\r\n\r\nAuthorization:  Bearer sesame \r\n").unwrap();
    let path = file.to_str().unwrap();
    let args = ["ls", "-t", &target, "--http-headers-file", path];
    let listed = run_with_headers(&args, "Authorization: Bearer other");
    fs::remove_file(&file).unwrap();
    assert_eq!(listed.code, 0, "{listed:?}");
}

#[test]
fn an_invalid_header_is_named_by_its_line() {
    let (_peer, target) = guarded();
    for (headers, message) in [
        ("X-A: 1\nBearer sesame", "line 2: expected `Name: value`"),
        ("Host: sesame", "line 1: the HTTP header `Host` is reserved"),
    ] {
        let refused = run_with_headers(&["ls", "-t", &target], headers);
        assert_eq!(refused.code, 2, "{refused:?}");
        assert!(refused.stderr.contains(message), "{refused:?}");
        assert!(!refused.stderr.contains("sesame"));
    }
}

#[test]
fn chunk_size_limits_the_frames() {
    let (sizes, seen) = mpsc::channel();
    let address = server(move |mut stream| {
        let mut header = [0; 32];
        if stream.read_exact(&mut header).is_ok() {
            let _ = sizes.send(u32::from_be_bytes(header[24..28].try_into().unwrap()));
        }
    });
    let target = format!("host@{address}");
    run(&["ls", "-t", &target, "--chunk-size", "64"]);
    assert_eq!(seen.try_recv(), Ok(64));
    assert_eq!(run(&["ls", "-t", &target, "--chunk-size", "32"]).code, 2);
}

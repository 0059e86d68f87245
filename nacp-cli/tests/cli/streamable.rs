//! Targets at `http://`.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use crate::support::native::NativePeer;
use crate::support::{run, server, stay_silent};

/// Serves one session at a time, whose bytes go to the TCP listener `app`.
fn bridge(app: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || -> io::Result<()> {
        loop {
            let (mut get, mut session) = (listener.accept()?.0, TcpStream::connect(app)?);
            read_head(&mut BufReader::new(&get))?;
            get.write_all(b"HTTP/1.1 200 OK\r\nContent-Type: application/octet-stream\r\nX-Nact-Session: 1\r\n\r\n\x01\xcf")?;
            let mut download = session.try_clone()?;
            thread::spawn(move || io::copy(&mut download, &mut get));
            let mut posts = BufReader::new(listener.accept()?.0);
            while let Ok(Some(length)) = read_head(&mut posts) {
                let _ = io::copy(&mut posts.by_ref().take(length), &mut session);
                let _ = (posts.get_mut())
                    .write_all(b"HTTP/1.1 204 No Content\r\nKeep-Alive: timeout=600\r\n\r\n");
            }
        }
    });
    address
}

/// Returns the length of the body, if there is one.
fn read_head(stream: &mut BufReader<impl io::Read>) -> io::Result<Option<u64>> {
    let mut head = String::new();
    while stream.read_line(&mut head)? > 2 {}
    let mut lines = head.lines();
    Ok(lines.find_map(|it| it.strip_prefix("content-length: ")?.parse().ok()))
}

#[test]
fn an_app_is_probed_and_called() {
    let peer = NativePeer::start("host", |builder| {
        builder.ability("double", async |n: u32| Ok::<_, nacp::HandlerError>(2 * n))
    });
    let target = format!("host@http://{}/nacp", bridge(peer.node.listen_addrs()[0]));
    let probe = run(&["probe", &target]);
    assert_eq!(probe.code, 0, "{probe:?}");
    let call = run(&["call", &target, "double", "21"]);
    assert_eq!((call.code, &*call.stdout), (0, "42\n"), "{call:?}");
}

#[test]
fn a_status_is_reported_with_a_hint() {
    for (status, hint) in [
        (
            "307 Temporary Redirect",
            "redirects are not followed: use the address to which it redirects",
        ),
        (
            "403 Forbidden",
            "the host may require other HTTP headers: see --http-headers-file",
        ),
        (
            "426 Upgrade Required",
            "it serves only WebSocket: use ws://ADDRESS/nacp",
        ),
    ] {
        let address = server(move |mut stream| {
            let _ = read_head(&mut BufReader::new(&stream));
            let _ = write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
            stay_silent(stream);
        });
        let run = run(&[
            "probe",
            &format!("http://{address}/nacp"),
            "--timeout",
            "1h",
            "--json",
        ]);
        let error = &run.json()["error"];
        assert_eq!(run.code, 3, "{run:?}");
        assert_eq!(
            error["message"],
            format!("the server has responded with HTTP {status}")
        );
        assert_eq!(error["hint"], hint.replace("ADDRESS", &address.to_string()));
    }
}

#[test]
fn no_command_listens_for_it() {
    let run = run(&["serve", "http://127.0.0.1:0"]);
    assert_eq!(run.code, 2, "{run:?}");
    assert!(
        run.stderr.contains("cannot listen for Streamable HTTP"),
        "{run:?}"
    );
}

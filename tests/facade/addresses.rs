//! Addresses with colons in them, from what a user writes to a link that is online.

use std::assert_matches;

use nacp::connection::{Target, TransportError};
use nacp::transport::ConnectError as TcpError;
use nacp::{ConnectError, NApp, StartError};

use crate::support::{Outcome, within};

async fn failure(app: &NApp, target: &str) -> ConnectError {
    match within(target, app.connect(target).into_future()).await {
        Err(error) => error,
        Ok(app) => panic!("{target} is {app}"),
    }
}

/// What is said of an address that is none, before anything is dialled.
async fn usage(app: &NApp, target: &str) -> String {
    match failure(app, target).await {
        ConnectError::Transport(TransportError::Address { why, .. }) => why.to_string(),
        ConnectError::Transport(TransportError::Connect(error @ TcpError::PortZero)) => {
            error.to_string()
        }
        ConnectError::Target(error) => error.to_string(),
        error @ (ConnectError::Transport(_)
        | ConnectError::Fault { .. }
        | ConnectError::Register(_)
        | _) => panic!("{target}: {error:?}"),
    }
}

fn is_unresolved(error: &ConnectError) -> bool {
    let ConnectError::Transport(TransportError::Connect(error)) = error else {
        return false;
    };
    matches!(
        error,
        TcpError::Resolve { .. } | TcpError::ResolveTimeout { .. }
    )
}

#[tokio::test]
async fn numbers_with_a_port_are_dialled_and_without_one_a_port_is_asked_for() -> Outcome {
    let app = NApp::builder("app").start().await?;
    for listening in ["127.0.0.1:0", "[::1]:0"] {
        let server = NApp::builder("server").listen(listening).start().await?;
        let printed = server.listen_addresses()[0].clone();
        assert_eq!(app.connect(printed.as_str()).await?.as_str(), "server");
        app.disconnect("server").await?;
    }
    let asked = "port is missing: write [::1]:PORT";
    assert_eq!(usage(&app, "[::1]").await, asked);
    assert_eq!(usage(&app, "::1").await, asked);
    let ambiguous = "address is ambiguous: if the last part is the port, write [::1]:7000";
    assert_eq!(usage(&app, "::1:7000").await, ambiguous);
    Ok(())
}

#[tokio::test]
async fn a_scope_is_kept_or_refused_by_name() -> Outcome {
    let app = NApp::builder("app").start().await?;
    let asked = "port is missing: write [fe80::1%lo]:PORT";
    assert_eq!(usage(&app, "fe80::1%lo").await, asked);
    let unknown = failure(&app, "[fe80::1%no-such-if]:7000").await;
    assert!(is_unresolved(&unknown), "{unknown}");
    assert!(
        unknown.to_string().contains("fe80::1%no-such-if"),
        "{unknown}"
    );
    let target: Target = "server@[fe80::1%1]:7000".parse()?;
    assert_eq!(target.address(), "[fe80::1%1]:7000");
    Ok(())
}

#[tokio::test]
async fn a_name_is_resolved_when_it_is_dialled_each_time_anew() -> Outcome {
    // Whatever `localhost` is on this machine.
    let server = NApp::builder("server")
        .listen("localhost:0")
        .start()
        .await?;
    let port = server.listen_addrs()[0].port();
    let app = NApp::builder("app").start().await?;
    for name in ["localhost", "LOCALHOST"] {
        app.connect(format!("server@{name}:{port}")).await?;
        app.disconnect("server").await?;
    }
    for unknown in ["no-such-host.invalid:7000", "bücher.invalid:7000"] {
        for _ in 0..2 {
            let error = failure(&app, unknown).await;
            assert!(is_unresolved(&error), "{unknown}: {error}");
        }
    }
    assert_eq!(
        usage(&app, "host.example").await,
        "port is missing: write host.example:PORT"
    );
    Ok(())
}

#[tokio::test]
async fn what_is_no_address_is_told_before_any_dial() -> Outcome {
    let app = NApp::builder("app").start().await?;
    for (text, expected) in [
        ("", "the target has no address"),
        (":7000", "host is missing"),
        ("host:", "port `` is not a number from 1 to 65535"),
        ("host:0", "port 0 cannot be dialled"),
        ("host:65536", "port `65536` is not a number from 1 to 65535"),
        ("host:-1", "port `-1` is not a number from 1 to 65535"),
        ("host:+1", "port `+1` is not a number from 1 to 65535"),
        ("host:7000x", "port `7000x` is not a number from 1 to 65535"),
        ("[::1", "brackets do not hold an IPv6 address"),
        ("::1]:7000", "brackets do not hold an IPv6 address"),
        ("[]:7000", "brackets do not hold an IPv6 address"),
    ] {
        assert_eq!(usage(&app, text).await, expected, "{text}");
        // The same text after the name of an app, and to listen on, is as wrong.
        if !text.is_empty() {
            assert_eq!(
                usage(&app, &format!("server@{text}")).await,
                expected,
                "{text}"
            );
        }
        let listening = NApp::builder("server").listen(text).start().await;
        if text != "host:0" {
            assert_matches!(
                listening,
                Err(StartError::Listen { .. }),
                "{text}: {listening:?}"
            );
        }
    }
    // The last port is one, so this is resolved.
    let resolved = failure(&app, "no-such-host.invalid:65535").await;
    assert!(is_unresolved(&resolved), "{resolved}");
    assert_eq!(app.totals(), nacp::monitor::Totals::default());
    Ok(())
}

#[tokio::test]
async fn an_app_without_a_policy_listens_for_other_machines_only_if_it_says_so() -> Outcome {
    let open = || NApp::builder("server").listen("0.0.0.0:0");
    let refused = open().start().await;
    assert_matches!(refused, Err(StartError::Open { .. }));
    open().admit_everybody().start().await?;
    let nobody = nacp::auth::Allowlist::new([]);
    open().policy(nobody).start().await?;
    Ok(())
}

#[tokio::test]
async fn what_a_node_prints_where_it_listens_can_be_dialled() -> Outcome {
    let app = NApp::builder("app").start().await?;
    for listening in ["[::1]:0", "127.0.0.1:0", "[::]:0"] {
        let server = NApp::builder("server").listen(listening).admit_everybody();
        let server = server.start().await?;
        let printed = server.listen_addresses()[0].clone();
        let addr = server.listen_addrs()[0];
        assert_ne!(addr.port(), 0, "the real port");
        assert_eq!(printed, addr.to_string());
        assert_eq!(printed.starts_with('['), addr.is_ipv6());
        app.connect(printed.as_str()).await?;
        app.disconnect("server").await?;
        app.connect(format!("server@{printed}")).await?;
        app.disconnect("server").await?;
    }
    Ok(())
}

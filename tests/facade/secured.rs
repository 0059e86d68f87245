//! Who an app is, proved by certificates and Unix users, and what goes over the wire (specification, section 10).

use std::assert_matches;
use std::fs;
use std::future::IntoFuture as _;
use std::time::Duration;

#[cfg(unix)]
use nacp::auth::Users;
use nacp::auth::{Admission, Applicant, Certificates, RegisterPolicy, Secrets};
use nacp::connection::{MemoryTransport, Target, TargetError, Tls, TlsError, TransportError};
use nacp::{Builder, ConnectError, HandlerError, NApp};
use nacp_test_deployed::Authority;
use nacp_test_support::port::closed_port;
use nacp_test_support::stopwatch::Stopwatch;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::support::{Net, Outcome, app, skip, target, until, within};

async fn start_server(authority: &Authority) -> Result<NApp, nacp::StartError> {
    let listening = NApp::builder("server")
        .tls(authority.tls("server"))
        .listen("tls://127.0.0.1:0")
        .policy(Certificates);
    echo(listening).start().await
}

pub(crate) fn echo(builder: Builder) -> Builder {
    builder.ability("echo", async |n: u32| Ok::<_, HandlerError>(n))
}

/// Where a server is expected by its name.
pub(crate) fn named(server: &NApp) -> String {
    format!("{}@{}", server.app_id(), server.listen_addresses()[0])
}

#[tokio::test]
async fn apps_know_each_other_by_their_certificates() -> Outcome {
    let authority = Authority::new();
    for name in ["server", "client", "other"] {
        authority.sign(name, 4000);
    }
    authority.sign("late", 2020);
    let server = start_server(&authority).await?;
    assert!(server.listen_addresses()[0].starts_with("tls://127.0.0.1:"));
    let client = NApp::builder("client").tls(authority.tls("client"));
    let client = client.start().await?;
    assert_eq!(client.connect(named(&server)).await?.as_str(), "server");
    assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);
    let large = vec![7; 3 << 20];
    let echoed = client.request_raw("server", "echo", nacp::Payload::byte_string(large));
    assert!(echoed.await.is_err(), "it is no number");

    let strangers = Authority::new();
    strangers.sign("client", 4000);
    let theirs = strangers.tls("client");
    let theirs = theirs.authorities(authority.path("ca.pem"));
    for (name, tls, why) in [
        ("client2", authority.tls("other"), "another app's"),
        ("client2", authority.trusted(), "none"),
        ("late", authority.tls("late"), "an old one"),
        ("client", theirs, "of another authority"),
    ] {
        let stranger = NApp::builder(name).tls(tls).start().await?;
        let connected = within(why, stranger.connect(named(&server)).into_future()).await;
        assert!(connected.is_err(), "{why}");
    }
    assert_eq!(client.request::<u32>("server", "echo", &8).await?, 8);

    // Whoever answers must be the app that was meant.
    let to = format!("other@{}", server.listen_addresses()[0]);
    let Err(ConnectError::Transport(error)) = client.connect(to).await else {
        return Err("the wrong app was taken for the right one".into());
    };
    assert!(error.to_string().contains("certificate"), "{error}");
    // An authority of our own vouches for apps, so one must be named.
    let nameless = client.connect(&*server.listen_addresses()[0]).await;
    assert_matches!(nameless, Err(ConnectError::Transport(_)));
    Ok(())
}

#[tokio::test]
async fn each_side_tells_whose_authority_is_not_trusted() -> Outcome {
    let (authority, strangers) = (Authority::new(), Authority::new());
    authority.sign("server", 4000);
    strangers.sign("client", 4000);
    let server = start_server(&authority).await?;
    let error = async |tls: Tls, target: String| {
        let client = NApp::builder("client").tls(tls).start().await.unwrap();
        match client.connect(target).await {
            Err(ConnectError::Transport(TransportError::Other(error))) => error.downcast().ok(),
            _ => None,
        }
    };
    let unknown = error(strangers.tls("client"), named(&server)).await;
    assert_matches!(unknown.as_deref(), Some(TlsError::UnknownIssuer));
    let ours = authority.path("ca.pem");
    let distrusted = error(strangers.tls("client").authorities(ours), named(&server)).await;
    assert_matches!(distrusted.as_deref(), Some(TlsError::Distrusted));
    let other = format!("other@{}", server.listen_addresses()[0]);
    let other = error(authority.trusted(), other).await;
    assert_matches!(other.as_deref(), Some(TlsError::OtherName));
    Ok(())
}

#[tokio::test]
async fn renewed_certificates_count_without_a_restart() -> Outcome {
    const RELOAD: Duration = Duration::from_millis(1100);
    let authority = Authority::new();
    authority.sign("server", 2020);
    authority.sign("client", 4000);
    let server = start_server(&authority).await?;
    let client = NApp::builder("client").tls(authority.tls("client"));
    let client = client.start().await?;
    assert!(client.connect(named(&server)).await.is_err());
    authority.sign("server", 4000);
    skip(RELOAD).await;
    client.connect(named(&server)).await?;
    // Half of a renewal changes nothing.
    fs::write(authority.path("server.pem"), "nothing")?;
    skip(RELOAD).await;
    let other = NApp::builder("client").tls(authority.tls("client"));
    let other = other.start().await?;
    client.terminate().await;
    within("the old one", other.connect(named(&server)).into_future()).await?;
    Ok(())
}

#[tokio::test]
async fn reload_tls_refuses_the_certificate_of_another_app() -> Outcome {
    let authority = Authority::new();
    for name in ["server", "client"] {
        authority.sign(name, 4000);
    }
    let server = start_server(&authority).await?;
    let error = server.reload_tls(authority.tls("client")).unwrap_err();
    let path = authority.path("client.pem");
    let expected = format!(
        "{}: the certificate names `client`, not `server`",
        path.display()
    );
    assert_eq!(error.to_string(), expected);
    let client = NApp::builder("client").tls(authority.tls("client"));
    client.start().await?.connect(named(&server)).await?;
    Ok(())
}

#[tokio::test]
async fn a_fallback_is_plain_text_only_with_its_scheme() -> Outcome {
    let server = NApp::builder("server")
        .listen("127.0.0.1:0")
        .start()
        .await?;
    let (plain, down) = (server.listen_addrs()[0], closed_port());
    let target = |fallback| {
        Target::at(format!("tls://{down}"))
            .or(fallback)
            .expect(app("server"))
    };
    let client = NApp::builder("client").start().await?;
    let refused = client.connect(target(plain.to_string())).await;
    let expected = TargetError::Unencrypted(plain.to_string());
    assert_matches!(&refused, Err(ConnectError::Target(error)) if *error == expected);
    client.connect(target(format!("tcp://{plain}"))).await?;
    Ok(())
}

#[tokio::test]
async fn what_is_wrong_with_the_files_is_told_at_the_start() -> Outcome {
    let authority = Authority::new();
    let start = async |tls: Tls| {
        let started = NApp::builder("a").tls(tls).listen("tls://127.0.0.1:0");
        started.start().await.unwrap_err().to_string()
    };
    let none = start(authority.trusted()).await;
    assert!(none.contains("requires a certificate"), "{none}");
    let missing = start(authority.tls("server")).await;
    assert!(missing.contains("server.pem"), "{missing}");
    authority.sign("server", 4000);
    fs::write(authority.path("server.key"), "nothing")?;
    let broken = start(authority.tls("server")).await;
    assert!(broken.contains("server.key"), "{broken}");
    Ok(())
}

#[tokio::test]
async fn stalled_tls_handshakes_are_bounded_and_delay_no_client() -> Outcome {
    nacp_test_support::process::allow_many_descriptors();
    let authority = Authority::new();
    authority.sign("server", 4000);
    authority.sign("client", 4000);
    let server = start_server(&authority).await?;
    let addr = server.listen_addrs()[0];
    let (mut silent, opened) = (Vec::new(), Instant::now());
    for n in 0..257 {
        let mut stream = TcpStream::connect(addr).await?;
        if n % 2 == 1 {
            stream.write_all(&[0x16, 3, 1, 0x40]).await?;
        }
        silent.push(stream);
    }
    let closed_after = async |stream: &TcpStream| {
        within("the close", stream.readable()).await.unwrap();
        opened.elapsed()
    };
    // The 257th handshake evicts the first.
    assert!(closed_after(&silent[0]).await < Duration::from_secs(5));
    let mut http = TcpStream::connect(addr).await?;
    http.write_all(b"GET / HTTP/1.1\r\n\r\n").await?;
    let client = NApp::builder("client").tls(authority.tls("client"));
    let client = client.start().await?;
    let began = Stopwatch::start();
    within(
        "the connection",
        client.connect(named(&server)).into_future(),
    )
    .await?;
    assert!(
        began.elapsed() < Duration::from_secs(2),
        "{:?}",
        began.elapsed()
    );
    // The last two connections have evicted two more at most. The rest time out.
    assert!(closed_after(&silent[3]).await >= Duration::from_secs(5));
    Ok(())
}

#[cfg(unix)]
#[tokio::test]
async fn apps_on_one_machine_know_each_other_by_their_users() -> Outcome {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
    let path = std::env::temp_dir().join(format!("nacp-users-{}.sock", std::process::id()));
    let address = format!("unix:{}", path.display());
    // What a process has left that was killed.
    drop(std::os::unix::net::UnixListener::bind(&path)?);
    let user = fs::metadata(&path)?.uid();
    let server = |users: Option<Users>| {
        let builder = echo(NApp::builder("server").listen(&address));
        match users {
            Some(users) => builder.policy(users),
            None => builder,
        }
    };
    let private = server(None).start().await?;
    assert_eq!(fs::metadata(&path)?.permissions().mode() & 0o777, 0o600);
    let taken = server(None).start().await;
    assert!(taken.is_err(), "two apps listen there");
    private.terminate().await;
    assert!(!path.exists());

    let users = Users::new([(app("client"), user), (app("other"), user + 1)]);
    let server = server(Some(users)).start().await?;
    assert_eq!(fs::metadata(&path)?.permissions().mode() & 0o777, 0o666);
    for (name, is_admitted) in [("client", true), ("other", false), ("third", false)] {
        let client = NApp::builder(name).auth("not needed").start().await?;
        let connected = within(name, client.connect(&*address).into_future()).await;
        assert_eq!(connected.is_ok(), is_admitted, "{name}: {connected:?}");
        if is_admitted {
            assert_eq!(client.request::<u32>("server", "echo", &7).await?, 7);
        }
    }
    drop(server);
    Ok(())
}

#[tokio::test]
async fn a_credential_goes_only_where_nobody_else_can_read_it() -> Outcome {
    // The wire of the tests does not say that it is private.
    let net = Net::Wire(nacp_test_support::wire::Wire::public());
    let server = net
        .server("server")
        .policy(Secrets::new([(app("client"), "sesame")]));
    let server = server.start().await?;
    let client = net.node("client").auth("sesame").start().await?;
    let refused = client.connect(target(&server)).await;
    assert_matches!(refused, Err(ConnectError::Exposed));
    let client = net
        .node("client")
        .auth("sesame")
        .expose_auth()
        .start()
        .await?;
    client.connect(target(&server)).await?;
    Ok(())
}

/// Thinks long about everybody but those who know the word.
struct Slow;

#[async_trait::async_trait]
impl RegisterPolicy for Slow {
    async fn decide(&self, applicant: &Applicant) -> Admission {
        let auth = applicant.auth.as_ref();
        if auth.is_some_and(|auth| auth.decode::<String>().is_ok_and(|word| word == "sesame")) {
            return Admission::admit();
        }
        tokio::time::sleep(Duration::from_secs(9)).await;
        Admission::refuse()
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_that_thinks_long_about_strangers_keeps_no_owner_waiting() -> Outcome {
    let net = Net::Memory(MemoryTransport::new());
    let server = net.server("server").policy(Slow).start().await?;
    let mut strangers = Vec::new();
    for _ in 0..20 {
        let stranger = net.node("client").auth("guess").start().await?;
        let connecting = stranger.connect(target(&server));
        strangers.push((
            crate::support::under_way(connecting.into_future()),
            stranger,
        ));
    }
    until("the strangers", || server.info().unregistered_peers == 20).await;
    let clock = Instant::now();
    let owner = net.node("client").auth("sesame").start().await?;
    owner.connect(target(&server)).await?;
    assert!(
        clock.elapsed() < Duration::from_millis(100),
        "{:?}",
        clock.elapsed()
    );
    for (connecting, _stranger) in strangers {
        assert!(connecting.await?.is_err());
    }
    Ok(())
}

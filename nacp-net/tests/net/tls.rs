use std::assert_matches;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use nacp_net::{Sockets, Tls, TlsError, TransportError};
use nacp_proto::AppId;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType, date_time_ymd};
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;

use crate::proxy::proxy_to;
use crate::support::{Server, Warnings, dial, encodings};

pub(crate) const ADDRESSES: [&str; 2] = ["tls://127.0.0.1:0", "wss://127.0.0.1:0"];

/// A CA that has issued the certificates `server`, `client`, `expired` and `future`.
pub(crate) struct Ca(TempDir);

impl Ca {
    pub(crate) fn new() -> Self {
        let ca = Self(TempDir::new().unwrap());
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.save("ca", &params.self_signed(&key).unwrap(), &key);
        let issuer = Issuer::new(params, key);
        for (name, from, until) in [
            ("server", 2000, 4000),
            ("client", 2000, 4000),
            ("expired", 2000, 2001),
            ("future", 3999, 4000),
        ] {
            let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
            params.subject_alt_names =
                vec![SanType::URI(Tls::uri_of(&app(name)).try_into().unwrap())];
            params.not_before = date_time_ymd(from, 1, 1);
            params.not_after = date_time_ymd(until, 1, 1);
            ca.save(name, &params.signed_by(&key, &issuer).unwrap(), &key);
        }
        ca
    }

    fn save(&self, name: &str, certificate: &rcgen::Certificate, key: &KeyPair) {
        fs::write(self.path(name).with_extension("pem"), certificate.pem()).unwrap();
        fs::write(self.path(name).with_extension("key"), key.serialize_pem()).unwrap();
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
    }

    fn tls(&self, name: &str) -> Tls {
        Tls::from_folder(&self.0, name)
    }

    pub(crate) fn sockets(&self, name: &str) -> Sockets {
        Sockets::default().tls(self.tls(name))
    }
}

fn app(name: &str) -> AppId {
    AppId::new(name).unwrap()
}

/// In TLS 1.3 a client learns that it was rejected only when it first reads.
async fn failure(client: &Sockets, server: &Server) -> TransportError {
    match dial(client, &server.target()).await {
        Ok(channel) => channel.into_stream().read_u8().await.unwrap_err().into(),
        Err(error) => error,
    }
}

#[tokio::test]
async fn a_scheme_before_the_app_is_dialled_with_tls() {
    let ca = Ca::new();
    for address in ADDRESSES {
        let mut server = Server::start(&ca.sockets("server"), address).await;
        let target = server.address.replace("://", "://server@");
        let _client = dial(&ca.sockets("client"), &target).await.unwrap();
        assert_eq!(
            server.next().await.unwrap().peer_proof().certificate,
            [app("client")]
        );
    }
}

#[tokio::test]
async fn both_sides_name_the_certificate_problem_and_may_retry() {
    use TlsError::{Expired, NotYetValid, OwnExpired, Rejected, SelfSigned};
    let ca = Ca::new();
    for (server, client, at_server, at_client) in [
        ("expired", "client", OwnExpired, Expired),
        ("future", "client", OwnExpired, NotYetValid),
        ("ca", "client", Rejected, SelfSigned),
        ("server", "expired", Expired, OwnExpired),
        ("server", "ca", SelfSigned, Rejected),
    ] {
        for address in ADDRESSES {
            let mut server = Server::start(&ca.sockets(server), address).await;
            let error = failure(&ca.sockets(client), &server).await;
            assert_eq!(error.to_string(), at_client.to_string(), "{address}");
            assert!(error.tls().is_some() && !error.is_permanent());
            assert_eq!(server.next().await.unwrap_err(), at_server.to_string());
        }
    }
}

#[tokio::test]
async fn a_plain_text_server_is_reported_as_not_tls() {
    let server = Server::start(&Sockets::default(), "ws://127.0.0.1:0").await;
    let target = server.target().replace("ws:", "wss:");
    let error = dial(&Ca::new().sockets("client"), &target)
        .await
        .unwrap_err();
    assert_matches!(error.tls(), Some(TlsError::NotTls), "{error}");
}

#[test]
fn pem_files_load_however_they_were_saved() {
    let ca = Ca::new();
    for file in ["ca.pem", "server.pem", "server.key"] {
        let pem = ca.read(file);
        let mut variants = encodings(&pem.replace('\n', "\r\n"));
        variants.push(format!("\n{pem}").replace('\n', " \n  ").into());
        variants.push([b"# caf\xe9\n\xef\xbb\xbf", pem.trim().as_bytes()].concat());
        for variant in variants {
            fs::write(ca.path(file), variant).unwrap();
            ca.tls("server").check(&app("server")).unwrap();
        }
    }
}

#[test]
fn check_names_the_file_and_the_problem() {
    let ca = Ca::new();
    let key = ca.read("server.key");
    fs::write(
        ca.path("locked.key"),
        key.replace("PRIVATE", "ENCRYPTED PRIVATE"),
    )
    .unwrap();
    fs::write(ca.path("short.key"), &key[..80]).unwrap();
    let with_key = |file| {
        ca.tls("server")
            .identity(ca.path("server.pem"), ca.path(file))
    };
    for (tls, expected) in [
        (ca.tls("missing"), "missing.pem: "),
        (
            ca.tls("expired"),
            "expired.pem: the certificate has expired",
        ),
        (
            ca.tls("future"),
            "future.pem: the certificate is not valid yet",
        ),
        (
            ca.tls("client"),
            "client.pem: the certificate names `client`, not `server`",
        ),
        (
            with_key("client.key"),
            "client.key: the private key does not match",
        ),
        (
            with_key("locked.key"),
            "locked.key: the private key is encrypted",
        ),
        (
            with_key("short.key"),
            "short.key: the PEM data is truncated",
        ),
        (
            with_key("ca.pem"),
            "ca.pem: the file contains no private key",
        ),
    ] {
        let error = tls.check(&app("server")).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn a_failed_reload_is_logged_once_and_keeps_the_previous_certificate() {
    let (ca, warnings) = (Ca::new(), Warnings::capture());
    let mut server = Server::start(&ca.sockets("server"), ADDRESSES[0]).await;
    fs::write(ca.path("server.pem"), "").unwrap();
    for _ in 0..3 {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(2)).await;
        tokio::time::resume();
        let _client = dial(&ca.sockets("client"), &server.target()).await.unwrap();
        server.next().await.unwrap();
    }
    let [line] = warnings.lines().try_into().unwrap();
    assert!(
        line.contains("cannot reload") && line.contains("server.pem"),
        "{line}"
    );
}

#[tokio::test]
async fn a_replaced_ca_no_longer_authenticates() {
    let (old, new) = (Ca::new(), Ca::new());
    for address in ADDRESSES {
        let sockets = old.sockets("server");
        let mut server = Server::start(&sockets, address).await;
        sockets.reload_tls(new.tls("missing")).unwrap_err();
        sockets.reload_tls(Tls::new()).unwrap_err();
        let _client = dial(&old.sockets("client"), &server.target())
            .await
            .unwrap();
        server.next().await.unwrap();

        sockets
            .reload_tls(old.tls("server").authorities(new.path("ca.pem")))
            .unwrap();
        let error = failure(&old.sockets("client"), &server).await;
        assert_matches!(error.tls(), Some(TlsError::Distrusted), "{error}");
    }
}

#[tokio::test]
async fn certificates_are_checked_from_end_to_end_through_a_proxy() {
    let ca = Ca::new();
    let mut server = Server::start(&ca.sockets("server"), ADDRESSES[1]).await;
    let client = ca.sockets("client").proxy(proxy_to(&server).await);
    let channel = dial(&client, "server@wss://app.invalid").await.unwrap();
    assert!(channel.is_private() && !channel.is_local());
    assert_eq!(
        server.next().await.unwrap().peer_proof().certificate,
        [app("client")]
    );
    let client = client.proxy(proxy_to(&server).await);
    let error = dial(&client, "other@wss://app.invalid").await.unwrap_err();
    assert_matches!(error.tls(), Some(TlsError::OtherName), "{error}");
}

#[tokio::test]
async fn both_ends_of_an_encrypted_connection_on_loopback_are_local() {
    let ca = Ca::new();
    for address in ADDRESSES {
        let mut server = Server::start(&ca.sockets("server"), address).await;
        let client = dial(&ca.sockets("client"), &server.target()).await.unwrap();
        assert!(client.is_local() && server.next().await.unwrap().is_local());
    }
}

#[tokio::test]
async fn files_that_now_hold_the_certificate_of_another_app_are_not_loaded() {
    let (ca, warnings) = (Ca::new(), Warnings::capture());
    let sockets = ca.sockets("server").certified_as(app("server"));
    let server = Server::start(&sockets, ADDRESSES[0]).await;
    for end in ["pem", "key"] {
        // The blank line changes the length, in case the time of the file has not.
        let other = ca.read(&format!("client.{end}")) + &"\n".repeat(64);
        fs::write(ca.path(&format!("server.{end}")), other).unwrap();
    }
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(2)).await;
    tokio::time::resume();
    dial(&ca.sockets("client"), &server.target()).await.unwrap();
    let [line] = warnings.lines().try_into().unwrap();
    assert!(line.contains("names `client`, not `server`"), "{line}");
}

#[test]
fn a_certificate_that_never_named_the_app_can_be_renewed_or_corrected() {
    let ca = Ca::new();
    let sockets = ca.sockets("client").certified_as(app("server"));
    let reloads =
        ["client", "server", "client"].map(|name| sockets.reload_tls(ca.tls(name)).is_ok());
    assert_eq!(reloads, [true, true, false]);
}

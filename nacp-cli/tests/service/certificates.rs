//! The `[tls]` table and the `keys` command.

use std::fs;

use nacp::Builder;
use nacp::connection::Tls;
use serde_json::json;
use x509_parser::pem::parse_x509_pem;

use crate::support::{Folder, TLS, app, disconnected, utf16};

/// An app with a certificate from the folder `issuer`, which trusts the CA in the folder `trusted`.
fn client(folder: &Folder, name: &str, issuer: &str, trusted: &str) -> Builder {
    app(name).tls(
        Tls::from_folder(folder.path(issuer), name)
            .authorities(folder.path(trusted).join("ca.pem")),
    )
}

fn two_cas() -> Folder {
    let folder = Folder::new();
    folder.keys("old", "gateway a b");
    folder.keys("new", "gateway a b");
    folder
}

#[tokio::test]
async fn after_new_keys_the_old_ca_authenticates_no_app() {
    let folder = two_cas();
    for scheme in ["tls", "wss"] {
        let config = |keys| format!("listen = ['{scheme}://127.0.0.1:0']\ntls.keys = '{keys}'");
        let gateway = folder.gateway(&config("old"));
        let old = gateway
            .admit(client(&folder, "a", "old", "old"))
            .await
            .unwrap();
        let reloaded = gateway.reload(&config("new"));
        assert!(
            gateway
                .admit(client(&folder, "b", "old", "new"))
                .await
                .is_none()
        );
        assert!(
            gateway
                .admit(client(&folder, "b", "new", "new"))
                .await
                .is_some()
        );
        assert_eq!(reloaded["disconnected"], json!(["a"]));
        disconnected(&old).await;
    }
}

#[tokio::test]
async fn a_ca_is_rotated_through_a_bundle_without_dropping_trusted_apps() {
    let folder = two_cas();
    let gateway = folder.gateway(&format!("{TLS}keys = 'new'\nca = 'old/ca.pem'"));
    let _old = gateway
        .admit(client(&folder, "a", "old", "new"))
        .await
        .unwrap();
    assert!(
        gateway
            .admit(client(&folder, "b", "new", "new"))
            .await
            .is_none()
    );
    folder.write(
        "bundle",
        folder.read("old/ca.pem") + &folder.read("new/ca.pem"),
    );
    let config = format!("{TLS}keys = 'new'\nca = 'bundle'");
    assert_eq!(gateway.reload(&config)["disconnected"], json!([]));
    let new = gateway
        .admit(client(&folder, "b", "new", "new"))
        .await
        .unwrap();
    folder.write("bundle", folder.read("new/ca.pem"));
    assert_eq!(gateway.reload(&config)["disconnected"], json!(["a"]));
    new.heartbeat("gateway").await.unwrap();
    let without_ca =
        format!("{TLS}cert = 'new/gateway.pem'\nkey = 'new/gateway.key'\n[apps.c]\nuser = 0");
    assert_eq!(gateway.reload(&without_ca)["disconnected"], json!(["b"]));
}

#[tokio::test]
async fn cert_and_key_are_replaced_only_as_a_matching_pair() {
    let folder = two_cas();
    let config = |cert, key| {
        format!("{TLS}ca = 'old/ca.pem'\ncert = '{cert}/gateway.pem'\nkey = '{key}/gateway.key'")
    };
    let gateway = folder.gateway(&config("old", "old"));
    assert!(
        gateway.reload(&config("new", "old"))["failure"]
            .to_string()
            .contains("does not match")
    );
    let _connected = gateway
        .admit(client(&folder, "a", "old", "old"))
        .await
        .unwrap();
    assert_eq!(
        gateway.reload(&config("new", "new"))["disconnected"],
        json!([])
    );
    assert!(
        gateway
            .admit(client(&folder, "b", "old", "new"))
            .await
            .is_some()
    );
}

#[test]
fn a_certificate_from_another_ca_in_the_keys_folder_is_reported() {
    let folder = two_cas();
    folder.write("old/ca.pem", folder.read("new/ca.pem"));
    folder.write("service.toml", format!("{TLS}keys = 'old'"));
    folder.assert_run(
        "gateway service.toml --check",
        0,
        "not issued by a trusted CA",
    );
}

#[test]
fn one_day_lasts_24_hours() {
    let folder = Folder::new();
    folder.keys(".", "a --days 1");
    let (_, pem) = parse_x509_pem(folder.read("a.pem").as_bytes()).unwrap();
    let left = pem
        .parse_x509()
        .unwrap()
        .validity()
        .time_to_expiration()
        .unwrap();
    assert!((86_340..=86_400).contains(&left.whole_seconds()), "{left}");
}

#[test]
fn keys_overwrites_nothing_when_the_ca_is_unusable() {
    let folder = two_cas();
    let before = folder.read("old/a.pem");
    folder.write("old/ca.key", folder.read("new/ca.key"));
    folder.assert_run("keys a --dir old", 8, "no certificate that matches ca.key");
    assert_eq!(folder.read("old/a.pem"), before);
    fs::remove_file(folder.path("old/ca.key")).unwrap();
    folder.assert_run("keys --dir old", 8, "a CA already exists: old/ca.pem");
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn keys_issues_usable_certificates_from_an_openssl_ca() {
    let folder = Folder::new();
    for key in [
        "genrsa -traditional -out ca.key 2048",
        "ecparam -genkey -name secp384r1 -out ca.key",
        "genpkey -algorithm ed25519 -out ca.key",
    ] {
        folder.openssl(key);
        folder.openssl("req -x509 -key ca.key -out ca.pem -subj /C=DE/O=Example/CN=Root");
        folder.assert_run("keys gateway", 0, "");
        folder.openssl("verify -CAfile ca.pem gateway.pem");
        for file in ["ca.pem", "ca.key"] {
            folder.write(file, utf16(&folder.read(file)));
        }
        folder.assert_run("keys a", 0, "");
        let gateway = folder.gateway(&format!("{TLS}keys = '.'"));
        assert!(
            gateway
                .admit(client(&folder, "a", ".", "."))
                .await
                .is_some(),
            "{key}"
        );
    }
    // rcgen cannot reproduce a subject that repeats an attribute.
    folder.openssl(
        "req -x509 -newkey ed25519 -nodes -keyout ca.key -out ca.pem -subj /DC=org/DC=example",
    );
    folder.assert_run("keys b", 8, "unsupported");
    assert!(!folder.path("b.pem").exists());
    folder.openssl("genpkey -algorithm ed25519 -aes256 -pass pass:secret -out ca.key");
    folder.assert_run("keys b", 8, "the key is encrypted");
}

#[test]
fn a_certificate_from_a_system_ca_must_name_the_host() {
    let folder = Folder::new();
    for (name, is_accepted) in [("127.0.0.1", true), ("gateway", false)] {
        let issued = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        folder.write("own.pem", issued.cert.pem());
        folder.write("own.key", issued.signing_key.serialize_pem());
        let gateway = folder.gateway(&format!(
            "everybody = true\n{TLS}cert = 'own.pem'\nkey = 'own.key'"
        ));
        let mut command = folder.command(&format!("ls gateway@{}", gateway.address()));
        let output = command.env("SSL_CERT_FILE", "own.pem").output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.success(), is_accepted, "{error}");
        assert_eq!(error.contains("certificate"), !is_accepted, "{error}");
    }
}

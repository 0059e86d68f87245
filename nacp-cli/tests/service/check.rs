//! `--check` and a start reject the same configurations, and name the cause.

use nacp_test_support::port::closed_port;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use crate::support::{Folder, OPEN, PLAIN, TLS};

#[track_caller]
fn assert_rejected(folder: &Folder, config: &str, code: i32, cause: &str) {
    folder.write("service.toml", config);
    folder.assert_run("gateway service.toml --check", code, cause);
    folder.assert_run("gateway service.toml", code, cause);
}

/// Writes a certificate that is valid during `year`, and its key.
fn write_certificate(folder: &Folder, name: &str, year: i32) -> KeyPair {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.not_before = date_time_ymd(year, 1, 1);
    params.not_after = date_time_ymd(year + 1, 1, 1);
    folder.write(
        &format!("{name}.pem"),
        params.self_signed(&key).unwrap().pem(),
    );
    folder.write(&format!("{name}.key"), key.serialize_pem());
    key
}

#[test]
fn unusable_certificates_are_rejected() {
    let folder = Folder::new();
    folder.keys(".", "gateway other");
    let key = write_certificate(&folder, "expired", 2000);
    folder.write(
        "encrypted.key",
        key.serialize_pem().replace("PRIVATE", "ENCRYPTED PRIVATE"),
    );
    for (ca, cert, key, cause) in [
        ("absent", "gateway", "gateway", "absent.pem: No such file"),
        ("ca", "absent", "gateway", "absent.pem: No such file"),
        ("ca", "gateway", "absent", "absent.key: No such file"),
        ("ca", "gateway", "other", "does not match"),
        ("ca", "gateway", "encrypted", "is encrypted"),
        ("ca", "expired", "expired", "has expired"),
        ("ca", "other", "other", "names `other`, not `gateway`"),
    ] {
        let config = format!("{TLS}ca = '{ca}.pem'\ncert = '{cert}.pem'\nkey = '{key}.key'");
        assert_rejected(&folder, &config, 8, cause);
    }
    assert_rejected(
        &folder,
        &format!("{TLS}keys = '.'\ncert = 'other.pem'"),
        2,
        "together",
    );
}

#[test]
fn invalid_and_ineffective_settings_are_rejected() {
    let folder = Folder::new();
    folder.write("empty", " \n");
    for (setting, code, cause) in [
        ("memory-max = 2048", 2, "at least 1 MiB"),
        ("memory-max = '1,5GB'", 2, "line 4: `memory-max`: expected"),
        ("memory-max = -1", 2, "above zero"),
        ("grace =\u{a0}'2m'", 2, "no-break space"),
        ("apps.a.secret-file = ''", 2, "must name a file"),
        ("grace = '2M'", 2, "ambiguous"),
        ("listen-on = 1", 2, "line 4: unknown field `listen-on`"),
        ("tls.key-s = '.'", 2, "key-s"),
        ("tls.keys = '.'", 2, "no `listen` address starts with tls"),
        ("origins = ['example.org']", 2, "such as https://"),
        ("trusted-proxies = ['10.0.0.0/8']", 2, "need a ws://"),
        ("apps.a.secret-file = 'empty'", 8, "the secret is empty"),
        ("apps.'*'.user = 0", 2, "cannot have a credential"),
        ("apps.a.offer = ['train*']", 2, "exact names"),
        ("apps.a.offer = ['video/*']", 2, "exact names"),
        ("apps.a.offer = ['api/*:export']", 2, "exact names"),
        ("apps.a.watch = ['video/*']", 2, "exact names"),
        ("apps.a.run = []", 2, "cannot enforce"),
        ("apps.a.watch = ['j']", 2, "no jobs to watch"),
        ("apps.a.control = []", 2, "cannot enforce"),
        ("apps.a.private-keys = true", 2, "remove `private-keys`"),
        ("apps.a.shared-jobs = true", 2, "needs a prefix"),
        ("apps.a.offer = ['j']", 2, "add `offer = []`"),
    ] {
        assert_rejected(&folder, &format!("{OPEN}{setting}"), code, cause);
    }
    assert_rejected(&folder, PLAIN, 2, "no app could authenticate");
    for (listen, code, cause) in [
        ("[]", 2, "at least one address"),
        ("['unix:absent/socket']", 8, "directory does not exist"),
        ("['unix:empty']", 8, "not a socket"),
        ("['unix:a', 'unix:a']", 8, "twice"),
    ] {
        assert_rejected(
            &folder,
            &format!("everybody = true\nlisten = {listen}"),
            code,
            cause,
        );
    }
}

#[test]
fn unusable_nats_settings_are_rejected() {
    let folder = Folder::new();
    folder.keys(".", "a b");
    folder.write("junk", "junk");
    write_certificate(&folder, "past", 2000);
    write_certificate(&folder, "future", 3000);
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nats = format!(
        "{OPEN}[nats]\nservers = ['{}']\n",
        server.local_addr().unwrap()
    );
    for (setting, code, cause) in [
        ("network = 'my net'", 8, "not a NATS subject"),
        ("network = 'a.>'", 8, "not a NATS subject"),
        ("credentials-file = 'absent'", 8, "absent: No such file"),
        ("nkey-file = 'junk'", 8, "no NKey seed"),
        ("ca = 'junk'", 8, "no certificate"),
        ("cert = 'a.pem'\nkey = 'b.key'", 8, "does not match"),
        ("cert = 'past.pem'\nkey = 'past.key'", 8, "has expired"),
        (
            "cert = 'future.pem'\nkey = 'future.key'",
            8,
            "not valid yet",
        ),
        ("cert = 'a.pem'", 2, "together"),
        ("user = 'a'", 2, "one login"),
        ("token-file = 'junk'\nnkey-file = 'junk'", 2, "one login"),
    ] {
        assert_rejected(&folder, &format!("{nats}{setting}"), code, cause);
    }
}

#[test]
fn errors_never_quote_a_password() {
    let folder = Folder::new();
    for setting in [
        "nats.servers = ['nats://a:hunter2@127.0.0.1:port']",
        "nats.servers = ['nats://a:hunter2@127.0.0.1:0",
        "nats = 'nats://a:hunter2@127.0.0.1:0'",
        "apps.a.secret = 'hunter2'",
    ] {
        folder.write("service.toml", format!("{OPEN}{setting}"));
        let (code, error) = folder.run("gateway service.toml --check");
        assert_eq!(code, 2);
        assert!(
            error.contains("line 4") && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn check_passes_while_a_gateway_holds_the_address() {
    let folder = Folder::new();
    let gateway = folder.gateway(OPEN);
    folder.write(
        "same.toml",
        format!("everybody = true\nlisten = ['{}']", gateway.address()),
    );
    assert_eq!(folder.run("gateway same.toml --check"), (0, String::new()));
}

#[test]
fn the_deployment_example_is_valid() {
    let folder = Folder::new();
    folder.keys("keys", "gateway");
    folder.write("gateway.toml", include_str!("../../../deploy/gateway.toml"));
    assert_eq!(
        folder.run("gateway gateway.toml --check"),
        (0, String::new())
    );
}

#[test]
fn a_root_certificate_that_may_be_hidden_causes_one_warning() {
    let folder = Folder::new();
    // Unlike a mode of 000, a loop also stops root.
    std::os::unix::fs::symlink(".postgresql", folder.path(".postgresql")).unwrap();
    let store = format!("postgres://{}/db", closed_port());
    let mut check = folder.command(&format!(
        "hub --check --job j --listen 127.0.0.1:0 --store {store}"
    ));
    let output = check.env("HOME", folder.path(".")).output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert_eq!(
        log.matches("cannot look for ~/.postgresql/root.crt")
            .count(),
        1,
        "{log}"
    );
    assert_eq!(output.status.code(), Some(0), "{log}");
}

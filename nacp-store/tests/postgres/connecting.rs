use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use futures_util::future::join_all;
use nacp_store::ConnectStoreErrorKind::{
    self, InvalidSettings, Refused, Unavailable, UnsupportedVersion,
};
use nacp_store::{HubStorage as _, PostgresStore};
use nacp_test_support::postgres::Server;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType,
    IsCa, KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};

use crate::{connect, get, put};

async fn refusal(url: &str) -> Option<ConnectStoreErrorKind> {
    let result = PostgresStore::connect(url).await;
    assert!(!format!("{result:?}").contains("secret"), "{result:?}");
    result.err().map(|error| error.kind)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn tables_are_created_once_for_each_schema_and_unusable_ones_are_refused() {
    let mut server = Server::new().await;
    let url = server.url();
    let stores = join_all((0..4).map(|_| connect(&url))).await;
    server.sql("CREATE SCHEMA other AUTHORIZATION nacp");
    let other = connect(&format!("{url}&options=-csearch_path%3Dother")).await;
    put(&stores[0], "public").await.unwrap();
    put(&other, "other").await.unwrap();
    assert_eq!(get(&stores[0]).await, "public");
    drop(stores);

    server.sql(
        "CREATE USER guest PASSWORD 'secret'; GRANT SELECT ON nacp_meta, nacp_entries TO guest",
    );
    for wrong in [
        "user=guest",
        "password=secret2",
        "dbname=missing",
        "channel_binding=require",
    ] {
        assert_eq!(
            refusal(&format!("{url}&{wrong}")).await,
            Some(Refused),
            "{wrong}"
        );
    }
    server.sql("GRANT INSERT, UPDATE, DELETE ON nacp_meta, nacp_entries TO guest");
    let standby = connect(&format!("{url}&user=guest")).await;

    server.sql("UPDATE nacp_meta SET version = 2");
    assert_eq!(refusal(&url).await, Some(UnsupportedVersion));
    let error = standby.acquire().await.unwrap_err().to_string();
    assert!(error.contains("the tables have version 2"), "{error}");
    server.crash();
    assert_eq!(refusal(&url).await, Some(Unavailable));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_host_has_its_own_timeout_and_its_own_error() {
    let server = Server::new().await;
    // It accepts connections and never responds, like a frozen server.
    let frozen = server.folder().join("frozen");
    fs::create_dir(&frozen).unwrap();
    let listener = std::os::unix::net::UnixListener::bind(frozen.join(".s.PGSQL.5432")).unwrap();
    let (up, down) = (server.folder(), server.folder().join("down"));
    let url = |password: &str, hosts: [&std::path::Path; 2]| {
        let hosts = hosts.map(|host| host.display().to_string().replace('/', "%2F") + ":5432");
        format!("postgres://nacp:{password}@{}/nacp", hosts.join(","))
    };
    assert_eq!(refusal(&url("secret", [&frozen, up])).await, None);
    listener.set_nonblocking(true).unwrap();
    let dials = listener.incoming().map_while(Result::ok).count();
    assert_eq!(dials, 1, "later sessions start at the good host");

    let error = PostgresStore::connect(&url("wrong", [up, &down])).await;
    let error = error.unwrap_err();
    assert_eq!(error.kind, Refused);
    let causes = format!(
        "{}:5432: password authentication failed for user \"nacp\"; {}:5432: error connecting",
        up.display(),
        down.display()
    );
    assert!(error.to_string().contains(&causes), "{error}");
}

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    params
        .distinguished_name
        .push(DnType::CommonName, "authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn revocation_list(ca: &CertifiedIssuer<'_, KeyPair>, serial: u64) -> String {
    let params = CertificateRevocationListParams {
        this_update: date_time_ymd(2000, 1, 1),
        next_update: date_time_ymd(4000, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: date_time_ymd(2000, 1, 1),
            reason_code: None,
            invalidity_date: None,
        }],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    params.signed_by(ca).unwrap().pem().unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn tls_parameters_mean_what_they_do_in_libpq() {
    let mut server = Server::new().await;
    let ca = authority();
    server.write("ca.crt", &ca.pem());
    server.write("ca.key", &ca.key().serialize_pem());
    server.write("other.crt", &authority().pem());
    for (file, name) in [("server", "localhost"), ("client", "postgres")] {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(7.into());
        server.write(
            &format!("{file}.crt"),
            &params.signed_by(&key, &ca).unwrap().pem(),
        );
        server.write(&format!("{file}.key"), &key.serialize_pem());
    }
    server.write("revoked.crl", &revocation_list(&ca, 7));
    server.write("other.crl", &revocation_list(&ca, 8));
    server.require_tls();
    let folder = server.folder().display().to_string();
    let url = |host: &str, port: u16, parameters: &str| {
        format!("postgres://nacp:secret@{host}:{port}/nacp?hostaddr=127.0.0.1&{parameters}")
            .replace('~', &folder)
    };
    let port = server.listen(&["--ssl=on", "--ssl_ca_file=ca.crt"]).await;
    let (right, wrong) = ("localhost", "127.0.0.1");
    for (host, parameters, expected) in [
        (wrong, "", None),
        (right, "sslmode=disable", Some(Refused)),
        (wrong, "sslmode=require&channel_binding=require", None),
        (
            right,
            "sslmode=require&sslrootcert=~/other.crt",
            Some(Refused),
        ),
        (wrong, "sslmode=verify-ca&sslrootcert=~/ca.crt", None),
        (
            right,
            "sslmode=verify-ca&sslrootcert=~/other.crt",
            Some(Refused),
        ),
        (right, "sslmode=verify-full&sslrootcert=~/ca.crt", None),
        (
            wrong,
            "sslmode=verify-full&sslrootcert=~/ca.crt",
            Some(Refused),
        ),
        (right, "sslrootcert=system", Some(Refused)),
        (right, "sslrootcert=~/missing", Some(InvalidSettings)),
        (right, "sslrootcert=~/ca.key", Some(InvalidSettings)),
        (wrong, "sslrootcert=~/ca.crt&sslcrl=~/other.crl", None),
        (
            wrong,
            "sslrootcert=~/ca.crt&sslcrl=~/revoked.crl",
            Some(Refused),
        ),
        (
            wrong,
            "sslmode=verify-full&sslrootcert=~/ca.crt&sslcrl=~/other.crl",
            Some(Refused),
        ),
        (
            right,
            "sslrootcert=~/ca.crt&sslcrl=~/missing",
            Some(InvalidSettings),
        ),
        (
            right,
            "sslcert=~/client.crt&sslkey=~/server.key",
            Some(InvalidSettings),
        ),
        (
            right,
            "user=postgres&sslcert=~/client.crt&sslkey=~/client.key&sslcertmode=disable",
            Some(Refused),
        ),
        (right, "user=postgres", Some(Refused)),
        (
            right,
            "user=postgres&sslcert=~/client.crt&sslkey=~/client.key",
            None,
        ),
    ] {
        assert_eq!(
            refusal(&url(host, port, parameters)).await,
            expected,
            "{host} {parameters}"
        );
    }

    let port = server
        .listen(&[
            "--ssl=on",
            "--ssl_cert_file=ca.crt",
            "--ssl_key_file=ca.key",
        ])
        .await;
    let self_signed = "sslmode=verify-full&sslrootcert=~/ca.crt";
    assert_eq!(refusal(&url(wrong, port, self_signed)).await, Some(Refused));
    put(&connect(&url(right, port, self_signed)).await, "encrypted")
        .await
        .unwrap();
}

/// Writes `NAME.crt` and `NAME.key`. Without extensions, OpenSSL before 3.2 issues version 1; later releases need an option.
fn issue_version_1(server: &Server, name: &str, subject: &str) {
    let openssl = |arguments: &str| {
        let mut command = Command::new("openssl");
        let output = command
            .args(arguments.split(' '))
            .current_dir(server.folder())
            .output()
            .unwrap();
        output
            .status
            .success()
            .then(|| String::from_utf8(output.stdout).unwrap())
    };
    server.write(
        &format!("{name}.key"),
        &KeyPair::generate().unwrap().serialize_pem(),
    );
    let request = format!("req -new -key {name}.key -subj /CN={subject}");
    let issuer = "-CA ca.crt -CAkey ca.key -set_serial 1";
    let certificate =
        openssl(&format!("{request} -x509v1 -config /dev/null {issuer}")).or_else(|| {
            server.write("request", &openssl(&request)?);
            openssl(&format!("x509 -req -in request {issuer}"))
        });
    server.write(&format!("{name}.crt"), &certificate.unwrap());
}

#[tokio::test]
#[ignore = "needs PostgreSQL and openssl"]
async fn version_1_certificates_work_unless_the_server_must_be_verified() {
    let mut server = Server::new().await;
    let ca = authority();
    server.write("ca.crt", &ca.pem());
    server.write("ca.key", &ca.key().serialize_pem());
    issue_version_1(&server, "server", "localhost");
    issue_version_1(&server, "client", "postgres");
    server.require_tls();
    let port = server.listen(&["--ssl=on", "--ssl_ca_file=ca.crt"]).await;
    let url = |parameters: &str| {
        format!("postgres://nacp:secret@127.0.0.1:{port}/nacp?{parameters}")
            .replace('~', &server.folder().display().to_string())
    };
    for parameters in [
        "",
        "sslmode=require&channel_binding=require",
        "sslmode=require&ssl_max_protocol_version=TLSv1.2",
        "user=postgres&sslcert=~/client.crt&sslkey=~/client.key",
    ] {
        connect(&url(parameters)).await;
    }
    let error = PostgresStore::connect(&url("sslrootcert=~/ca.crt"))
        .await
        .unwrap_err();
    assert_eq!(error.kind, Refused);
    assert!(
        error
            .to_string()
            .contains("version 1, which cannot be verified against sslrootcert"),
        "{error}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn plain_text_is_used_only_where_tls_is_optional_or_the_socket_is_local() {
    let mut server = Server::new().await;
    let ca = authority();
    server.write("server.crt", &ca.pem());
    server.write("server.key", &ca.key().serialize_pem());
    server.write(
        "pg_hba.conf",
        "local all all password\nhostnossl all all all password\n",
    );
    let port = server
        .listen(&["--ssl=on", "--ssl_max_protocol_version=TLSv1.2"])
        .await;
    let tcp = format!("postgres://nacp:secret@127.0.0.1:{port}/nacp?");
    for (url, expected) in [
        (format!("{tcp}sslmode=prefer"), None),
        (format!("{tcp}sslmode=allow"), None),
        (format!("{tcp}sslmode=require"), Some(Refused)),
        (format!("{tcp}ssl=true"), Some(Refused)),
        // A failed handshake is not a reason to fall back.
        (
            format!("{tcp}ssl_min_protocol_version=TLSv1.3"),
            Some(Refused),
        ),
        (format!("{}&sslmode=verify-full", server.url()), None),
    ] {
        assert_eq!(refusal(&url).await, expected, "{url}");
    }
}

/// Linux leads `0.0.0.0` to this machine, although it is no loopback address.
#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_password_goes_beyond_loopback_only_over_tls_unless_sslmode_is_set() {
    let (mut server, ca) = (Server::new().await, authority());
    server.write("server.crt", &ca.pem());
    server.write("server.key", &ca.key().serialize_pem());
    server.write("pass", "*:*:*:*:secret\n");
    let passfile = format!("passfile={}/pass", server.folder().display());
    for (ssl, rule, is_refused) in [
        ("--ssl=off", "host all all all password", true),
        ("--ssl=on", "hostnossl all all all password", true),
        ("--ssl=on", "hostssl all all all password", false),
    ] {
        server.write("pg_hba.conf", &format!("local all all password\n{rule}\n"));
        let port = server.listen(&[ssl]).await;
        let url = |host, query| format!("postgres://nacp@{host}:{port}/nacp?{query}");
        for query in ["password=secret", &passfile] {
            let error = PostgresStore::connect(&url("0.0.0.0", query)).await.err();
            let advice = "only over TLS: enable it at the server, or set sslmode=disable)";
            let found = error
                .as_ref()
                .map(|it| (it.kind, it.to_string().ends_with(advice)));
            assert_eq!(
                found,
                is_refused.then_some((Refused, true)),
                "{rule}: {error:?}"
            );
            assert_eq!(refusal(&url("127.0.0.1", query)).await, None);
        }
        let chosen = url("0.0.0.0", "password=secret&sslmode=prefer");
        assert_eq!(refusal(&chosen).await, None);
        let disabled = url("0.0.0.0", "password=secret&sslmode=disable");
        assert_eq!(refusal(&disabled).await.is_none(), is_refused);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_password_file_is_used_if_it_is_private_and_errors_say_what_it_lacks() {
    let server = Server::new().await;
    let (folder, path) = (server.folder().display(), server.folder().join("pass"));
    let url = format!("{}&password=&passfile={folder}/pass", server.url());
    let error = async || {
        let error = PostgresStore::connect(&url).await.unwrap_err();
        assert_eq!(error.kind, Refused);
        error.to_string().replace(&folder.to_string(), "~")
    };
    server.write("pass", "localhost:*:*:*:secret\n");
    assert!(
        error()
            .await
            .ends_with("(~/pass: no line matches ~:5432:nacp:nacp)")
    );
    server.write("pass", "# old\n*:*:*:nacp:wrong\n");
    assert!(
        error()
            .await
            .ends_with("\"nacp\" (the password is from line 2 of ~/pass)")
    );
    server.write("pass", "*:*:*:*:secret \n");
    assert!(
        error()
            .await
            .ends_with("including the white space around it)")
    );
    server.write("pass", "*:*:*:*:secret\r# next\r");
    assert!(error().await.ends_with("must end with LF or CRLF)"));
    assert_eq!(refusal(&format!("{url}&password=secret")).await, None);

    server.write("pass", &format!("{folder}:5432:nacp:nacp:s\\ecret\r\n"));
    assert_eq!(refusal(&url).await, None);
    fs::set_permissions(path, Permissions::from_mode(0o640)).unwrap();
    assert!(error().await.ends_with("run chmod 600 on it)"));
}

use futures_util::future::join_all;
use nacp_store::ConnectStoreErrorKind::{
    self, InvalidSettings, Refused, Unavailable, UnsupportedVersion,
};
use nacp_store::{HubStorage as _, PostgresStore};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::server::Server;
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
        "sslmode=require",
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
    std::fs::create_dir(&frozen).unwrap();
    let _listener = std::os::unix::net::UnixListener::bind(frozen.join(".s.PGSQL.5432")).unwrap();
    let (up, down) = (server.folder(), server.folder().join("down"));
    let url = |password: &str, hosts: [&std::path::Path; 2]| {
        let hosts = hosts.map(|host| host.display().to_string().replace('/', "%2F") + ":5432");
        format!("postgres://nacp:{password}@{}/nacp", hosts.join(","))
    };
    assert_eq!(refusal(&url("secret", [&frozen, up])).await, None);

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
        server.write(
            &format!("{file}.crt"),
            &params.signed_by(&key, &ca).unwrap().pem(),
        );
        server.write(&format!("{file}.key"), &key.serialize_pem());
    }
    server.write(
        "pg_hba.conf",
        "hostssl all postgres all cert\nhostssl all all all scram-sha-256\n",
    );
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

//! The `[nats]` table, against a real server.

use std::io;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use nacp::{HandlerError, Payload};
use nacp_test_support::nats::Server;
use nkeys::KeyPair;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::support::{DEADLINE, Folder, OPEN, Service, app, until, utf16};

const UP: &str = "nacp_nats_up{app=\"gateway\"} 1";
const DOWN: &str = "nacp_nats_up{app=\"gateway\"} 0";

fn config(url: &str, settings: &str) -> String {
    format!("{OPEN}[nats]\nservers = ['{url}']\n{settings}")
}

/// Sends `bytes` bytes from an app at one gateway to an app at the other.
async fn assert_carries(from: &Service, to: &Service, bytes: usize) {
    let mut pattern = Vec::from_iter(0..251_u8).repeat(bytes.div_ceil(251));
    pattern.truncate(bytes);
    let payload = Payload::byte_string(pattern);
    let compare = async |sent: Payload, received: Payload| Ok::<_, HandlerError>(sent == received);
    let _worker = to
        .admit(app("worker").ability("compare", (payload.clone(), compare)))
        .await
        .unwrap();
    let caller = from.admit(app("caller")).await.unwrap();
    // A gateway listens before it has reached NATS.
    let announced = async {
        while caller.introduce("worker").await.is_err() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(DEADLINE, announced).await.unwrap();
    let call = caller
        .request::<bool>("worker", "compare", &payload)
        .timeout(DEADLINE);
    assert!(timeout(DEADLINE, call).await.unwrap().unwrap());
}

fn jwt(issuer: &KeyPair, subject: &KeyPair, mut nats: Value) -> String {
    nats["version"] = json!(2);
    let claims = json!({"iss": issuer.public_key(), "sub": subject.public_key(), "nats": nats});
    let parts = [json!({"typ": "JWT", "alg": "ed25519-nkey"}), claims];
    let signed = parts
        .map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes()))
        .join(".");
    format!(
        "{signed}.{}",
        BASE64URL_NOPAD.encode(&issuer.sign(signed.as_bytes()).unwrap())
    )
}

/// Writes `user.creds`, and returns the server configuration that accepts it.
fn operator_mode(folder: &Folder, user: &KeyPair) -> String {
    let (operator, account) = (KeyPair::new_operator(), KeyPair::new_account());
    let token = jwt(
        &account,
        user,
        json!({"type": "user", "subs": -1, "data": -1, "payload": -1}),
    );
    let seed = user.seed().unwrap();
    folder.write(
        "user.creds",
        format!(
            "-----BEGIN NATS USER JWT-----\n{token}\n------END NATS USER JWT------\n\n\
         -----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------\n"
        ),
    );
    let limits = json!({"subs": -1, "data": -1, "payload": -1, "conn": -1});
    format!(
        "operator: {}\nresolver: MEMORY\nresolver_preload: {{ {}: {} }}",
        jwt(&operator, &operator, json!({"type": "operator"})),
        account.public_key(),
        jwt(
            &operator,
            &account,
            json!({"type": "account", "limits": limits})
        ),
    )
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn every_kind_of_login_authenticates() {
    let (folder, user) = (Folder::new(), KeyPair::new_user());
    folder.write("secret", utf16("p@ss/word\n"));
    folder.write("seed", user.seed().unwrap());
    let password = "authorization { user: gw, password: 'p@ss/word' }";
    let token = "authorization { token: 'p@ss/word' }";
    let nkey = format!(
        "authorization {{ users: [{{ nkey: {} }}] }}",
        user.public_key()
    );
    let operator = operator_mode(&folder, &user);
    for (server, userinfo, settings) in [
        (password, "gw:p%40ss%2Fword@", ""),
        (password, "", "user = 'gw'\npassword-file = 'secret'"),
        (token, "p%40ss%2Fword@", ""),
        (token, "", "token-file = 'secret'"),
        (&nkey, "", "nkey-file = 'seed'"),
        (&operator, "", "credentials-file = 'user.creds'"),
    ] {
        let server = Server::with_config(server).await;
        let valid = config(
            &server.url().replace("//", &format!("//{userinfo}")),
            settings,
        );
        let (one, two) = (folder.gateway(&valid), folder.gateway(&valid));
        assert_carries(&one, &two, 10).await;
        assert_eq!(
            one.reload(&config(&server.url(), ""))["needs_restart"],
            json!(["nats"])
        );
        folder.assert_run("gateway service.toml --check", 0, "authorization violation");
    }
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn rejection_recovery_and_outage_are_visible() {
    let folder = Folder::new();
    let mut server = Server::with_config("authorization { token: right }").await;
    folder.write("token", "hunter2");
    let gateway = folder.gateway(&config(&server.url(), "token-file = 'token'"));
    gateway.wait_for_log("authorization violation").await;
    gateway.wait_for_metric(DOWN).await;
    let (status, body) = gateway.get("/ready");
    assert!(
        status == 503 && body.contains("authorization violation"),
        "{body}"
    );

    folder.write("token", "right");
    gateway.wait_for_metric(UP).await;
    assert_eq!(gateway.get("/ready"), (200, "ready\n".to_owned()));
    assert!(!gateway.log().contains("hunter2"));

    server.kill();
    gateway.wait_for_metric(DOWN).await;
    let (status, body) = gateway.get("/ready");
    assert!(
        status == 200 && body.starts_with("ready, but degraded: NATS"),
        "{body}"
    );
}

#[tokio::test]
#[ignore = "needs nats-server"]
async fn network_sets_the_subjects_and_a_denied_subject_is_visible() {
    let folder = Folder::new();
    let server = Server::with_config("authorization { users: [{ user: a, password: b, permissions: { publish: 'eu.prod.*', subscribe: 'eu.prod.*' } }] }").await;
    let url = server.url().replace("//", "//a:b@");
    let allowed = config(&url, "network = 'eu.prod'");
    assert_carries(
        &folder.gateway(&allowed),
        &folder.gateway(&allowed),
        1 << 20,
    )
    .await;
    let denied = folder.gateway(&config(&url, ""));
    denied.wait_for_log("Permissions Violation").await;
    denied.wait_for_metric(DOWN).await;
    assert_eq!(denied.reload(&allowed)["needs_restart"], json!(["nats"]));
}

#[tokio::test]
#[ignore = "needs nats-server and openssl"]
async fn ca_adds_to_the_system_roots_and_a_client_certificate_authenticates() {
    let folder = Folder::new();
    folder.keys("own", "client");
    folder.keys("other", "client");
    folder.openssl(
        "req -x509 -newkey ed25519 -nodes -keyout nats.key -out nats.pem -subj /CN=nats -CA own/ca.pem -CAkey own/ca.key \
         -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE",
    );
    let [cert, key, ca] = ["nats.pem", "nats.key", "own/ca.pem"].map(|name| folder.path(name));
    let tls =
        format!("tls {{ cert_file: {cert:?}, key_file: {key:?}, ca_file: {ca:?}, verify: true }}");
    let server = Server::with_config(&tls).await;
    let config = |ca, client| {
        config(
            &server.url(),
            &format!(
                "ca = '{ca}/ca.pem'\ncert = '{client}/client.pem'\nkey = '{client}/client.key'"
            ),
        )
    };
    let start = |system, ca, client| {
        folder.write("service.toml", config(ca, client));
        folder.spawn(
            folder
                .command("gateway service.toml")
                .env("SSL_CERT_FILE", format!("{system}/ca.pem")),
        )
    };
    let (by_ca, by_system) = (start("other", "own", "own"), start("own", "other", "own"));
    assert_carries(&by_ca, &by_system, 10).await;
    for changed in [config("other", "own"), config("own", "other")] {
        assert_eq!(by_ca.reload(&changed)["needs_restart"], json!(["nats"]));
    }
    start("other", "other", "own")
        .wait_for_log("invalid peer certificate")
        .await;

    let renewed = start("other", "own", "other");
    renewed.wait_for_log("cannot use NATS").await;
    for file in ["client.pem", "client.key"] {
        folder.write(
            &format!("other/{file}"),
            folder.read(&format!("own/{file}")),
        );
    }
    renewed.wait_for_metric(UP).await;
}

/// Copies at 1 MB/s.
async fn trickle(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> io::Result<()> {
    let (mut buffer, mut due) = (vec![0; 32 << 10], Instant::now());
    while let bytes @ 1.. = from.read(&mut buffer).await? {
        due = due.max(Instant::now()) + Duration::from_micros(bytes as u64);
        to.write_all(&buffer[..bytes]).await?;
        sleep_until(due).await;
    }
    Ok(())
}

/// Returns the address of a slow proxy to the server.
async fn slow_path(server: &Server) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, upstream) = (
        listener.local_addr().unwrap(),
        server.url().replace("nats://", ""),
    );
    tokio::spawn(async move {
        loop {
            let near = listener.accept().await.unwrap().0.into_split();
            let far = TcpStream::connect(&upstream).await.unwrap().into_split();
            tokio::spawn(trickle(near.0, far.1));
            tokio::spawn(trickle(far.0, near.1));
        }
    });
    address.to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs nats-server"]
async fn a_15_mb_message_crosses_a_1_mb_per_second_path_on_either_side_of_nats() {
    let (folder, server) = (Folder::new(), Server::start().await);
    let (slow, fast) = (slow_path(&server).await, server.url());
    let gateways = [
        (&slow, "up"),
        (&fast, "up"),
        (&fast, "down"),
        (&slow, "down"),
    ];
    let gateways = gateways
        .map(|(url, network)| folder.gateway(&config(url, &format!("network = '{network}'"))));
    until("readiness", || {
        gateways
            .iter()
            .all(|gateway| gateway.get("/ready").0 == 200)
    })
    .await;
    tokio::join!(
        assert_carries(&gateways[0], &gateways[1], 15_000_000),
        assert_carries(&gateways[2], &gateways[3], 15_000_000),
    );
    for gateway in &gateways {
        assert!(!gateway.log().contains("NATS"), "the connection was lost");
    }
}

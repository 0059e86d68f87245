//! A login leaves this machine only over TLS.

use nacp_fabric_nats::{Nats, Servers};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

use crate::support::{Outcome, within};

#[test]
fn a_login_for_another_machine_needs_tls_or_expose_auth() -> Outcome {
    let check = |servers: Servers| Nats::check(&servers, "test").map_err(|it| it.to_string());
    let refusal = "refusing to send the login to nats.invalid unencrypted: use tls://, or allow it with \
        `expose_auth` (`expose-auth = true` under [nats])";
    for exposing in [
        &["nats://gw:sesame@nats.invalid"][..],
        &["sesame@127.0.0.1:4222", "nats.invalid:4222"],
    ] {
        let servers = Servers::new(exposing)?;
        assert_eq!(check(servers.clone()), Err(refusal.into()));
        assert_eq!(check(servers.expose_auth()), Ok(()));
    }
    for safe in [
        &["tls://gw:sesame@nats.invalid"][..],
        &["sesame@localhost:4222", "[::1]:4222"],
        &["nats://nats.invalid"],
    ] {
        assert_eq!(check(Servers::new(safe)?), Ok(()), "{safe:?}");
    }
    Ok(())
}

/// Returns whether the client turns to a server that the configured one names, before it has tried that one four times.
async fn discovers(configure: fn(Servers) -> Servers) -> bool {
    let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (known, other) = (bind().await, bind().await);
    let named = other.local_addr().unwrap();
    let info = format!("INFO {{\"max_payload\":1048576,\"connect_urls\":[\"{named}\"]}}\r\n");
    let servers = Servers::new([format!("sesame@{}", known.local_addr().unwrap())]).unwrap();
    let _nats = Nats::connect(configure(servers), "test").await.unwrap();
    for _ in 0..4 {
        tokio::select! {
            _ = other.accept() => return true,
            accepted = within("an attempt", known.accept()) => {
                accepted.unwrap().0.write_all(info.as_bytes()).await.unwrap();
            }
        }
    }
    false
}

#[tokio::test]
async fn a_server_on_loopback_cannot_send_the_login_elsewhere() {
    assert!(!discovers(|it| it).await);
    assert!(discovers(Servers::expose_auth).await);
}

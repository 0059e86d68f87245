//! Fixed headers are stored, and those of a function are not.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use nacp::service::Client;
use nacp_spool::{ID_HEADER, SendError};
use tokio::time::sleep;

use crate::site::{ControlClient, SECOND, Site, drain};

#[tokio::test(start_paused = true)]
async fn fixed_headers_outlast_a_restart_and_lose_to_the_function_and_the_id() {
    let site = Site::new().await;
    let client = Client::new(&site.app, "control").with_header("site", "north");
    let call = ControlClient::from(client)
        .report(1)
        .header("token", "old")
        .header(ID_HEADER, "mine");
    let id = site.open().await.send(call).await.unwrap();
    let spool = site.builder().headers_from(|to| {
        let token = format!("for {to}");
        async { anyhow::Ok([("token", token)]) }
    });
    let (spool, _server) = (spool.open().await.unwrap(), site.serve().await);
    drain(&spool).await;
    let expected = [
        ("site", "north"),
        ("token", "for control"),
        (ID_HEADER, &id.to_string()),
    ];
    assert_eq!(
        site.table.headers(),
        [expected
            .map(|(name, value)| (name.into(), value.into()))
            .into()]
    );
}

#[tokio::test(start_paused = true)]
async fn a_clients_function_needs_one_at_the_spool_and_no_token_is_stored() {
    let site = Site::new().await;
    let token = || async { anyhow::Ok([("token", "sesame")]) };
    let client = ControlClient::from(Client::new(&site.app, "control").with_headers_from(token));
    let refused = site.open().await.send(client.report(1)).await;
    assert_matches!(refused, Err(SendError::HeaderFunction));
    let spool = site
        .builder()
        .headers_from(move |_| token())
        .open()
        .await
        .unwrap();
    spool.send(client.report(1)).await.unwrap();
    sleep(5 * SECOND).await;
    spool.close().await.unwrap();
    let files = std::fs::read_dir(&site.path).unwrap();
    let bytes = files.flat_map(|file| std::fs::read(file.unwrap().path()).unwrap());
    let text = String::from_utf8_lossy(&Vec::from_iter(bytes)).into_owned();
    assert_eq!(
        (text.contains("Control.report"), text.contains("sesame")),
        (true, false)
    );
}

#[tokio::test(start_paused = true)]
async fn a_token_is_fetched_only_once_the_server_is_back() {
    for is_behind_gateway in [false, true] {
        let site = Site::new().await;
        let start = tokio::time::Instant::now();
        let token = move || [("issued", start.elapsed().as_secs().to_string())];
        let spool = site
            .builder()
            .headers_from(move |_| async move { anyhow::Ok(token()) });
        let spool = spool.open().await.unwrap();
        site.report(&spool, 0..3).await;
        sleep(100 * SECOND).await;
        let _apps = if is_behind_gateway {
            let gateway = site.server("gateway").gateway().listen("here");
            let (gateway, server) = (
                gateway.start().await,
                site.server("control").start().await.unwrap(),
            );
            server.connect("here").await.unwrap();
            vec![gateway.unwrap(), server]
        } else {
            vec![site.serve().await]
        };
        drain(&spool).await;
        assert_eq!(site.table.readings(), [0, 1, 2]);
        assert!(
            site.table
                .headers()
                .iter()
                .all(|headers| headers["issued"] == token()[0].1)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_that_fails_panics_hangs_or_is_slow_keeps_the_order() {
    let site = Site::new().await;
    let calls = Arc::new(AtomicU32::new(0));
    let spool = site.builder().headers_from(move |_| {
        let call = calls.fetch_add(1, Ordering::Relaxed);
        assert_ne!(call, 1);
        async move {
            anyhow::ensure!(call != 0, "no token");
            sleep(SECOND * if call == 2 { 3600 } else { 5 - call % 5 }).await;
            Ok([("token", call.to_string())])
        }
    });
    let (spool, _server) = (spool.open().await.unwrap(), site.serve().await);
    for reading in 0..40 {
        site.report(&spool, [reading]).await;
        sleep(SECOND).await;
    }
    drain(&spool).await;
    assert_eq!(site.table.readings(), Vec::from_iter(0..40));
    assert_eq!(site.table.headers()[0]["token"], "3");
}

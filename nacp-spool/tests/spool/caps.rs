//! The three policies at a cap.

use std::assert_matches;

use futures_util::FutureExt as _;
use nacp_spool::{Overflow, SendError};
use nacp_test_support::logs;
use tokio::time::{sleep, timeout};

use crate::site::{SECOND, Site, drain};

#[tokio::test(start_paused = true)]
async fn by_default_sends_wait_in_order_and_a_cancelled_one_is_withdrawn() {
    let site = Site::new().await;
    let spool = site.builder().max_records(2).open().await.unwrap();
    site.report(&spool, 0..2).await;
    assert!(
        timeout(60 * SECOND, spool.send(site.control.report(99)))
            .await
            .is_err()
    );
    let (_, _server) = tokio::join!(site.report(&spool, 2..9), site.serve());
    drain(&spool).await;
    assert_eq!(site.table.readings(), Vec::from_iter(0..9));
    assert_eq!(site.reasons()[0], ("full".to_owned(), 1));
}

#[tokio::test(start_paused = true)]
async fn a_small_send_proceeds_when_the_large_one_before_it_is_cancelled() {
    let site = Site::new().await;
    let spool = site.builder().max_bytes(400).open().await.unwrap();
    let large = || spool.send(site.app.request::<()>("control", "note", &vec![0_u8; 200]));
    large().await.unwrap();
    let start = tokio::time::Instant::now();
    let (cancelled, _) =
        tokio::join!(biased; timeout(5 * SECOND, large()), site.report(&spool, [1]));
    assert_eq!((cancelled.is_err(), start.elapsed()), (true, 5 * SECOND));
}

#[tokio::test(start_paused = true)]
async fn a_close_fails_the_sends_that_wait() {
    let site = Site::new().await;
    let spool = site.builder().max_records(1).open().await.unwrap();
    site.report(&spool, [0]).await;
    let close = sleep(SECOND).then(|()| spool.close());
    let (sent, closed) = tokio::join!(spool.send(site.control.report(1)), close);
    assert_matches!((sent, closed), (Err(SendError::Closed), Ok(())));
}

#[tokio::test(start_paused = true)]
async fn the_cap_on_bytes_refuses_and_also_counts_what_an_earlier_start_stored() {
    let site = Site::new().await;
    let builder = || site.builder().max_bytes(200).overflow(Overflow::Refuse);
    let spool = builder().open().await.unwrap();
    site.report(&spool, 0..3).await;
    assert_eq!(spool.status().bytes, 3 * 64);
    drop(spool);
    let spool = builder().open().await.unwrap();
    assert_matches!(
        spool.send(site.control.report(3)).await,
        Err(SendError::Full)
    );
}

#[tokio::test(start_paused = true)]
async fn evictions_are_counted_and_logged_once_a_minute() {
    logs::capture();
    let site = Site::new().await;
    let spool = site
        .builder()
        .max_records(3)
        .overflow(Overflow::Evict)
        .open()
        .await
        .unwrap();
    for reading in 0..70 {
        site.report(&spool, [reading]).await;
        sleep(SECOND).await;
    }
    assert_eq!(site.reasons(), vec![("evicted".to_owned(), 1); 67]);
    assert_eq!(logs::count_logged("has evicted records"), 2);
    logs::assert_logged(&["has evicted records", "count=60"]);
    drop(spool);
    let (spool, _server) = (site.open().await, site.serve().await);
    drain(&spool).await;
    assert_eq!(
        (site.table.readings(), spool.status().evicted),
        (vec![67, 68, 69], 67)
    );
}

#[tokio::test(start_paused = true)]
async fn a_purge_admits_the_sends_that_wait_and_keeps_them() {
    let site = Site::new().await;
    let spool = site.builder().max_records(2).open().await.unwrap();
    site.report(&spool, 0..2).await;
    let full = spool.status().destinations[0].destination.clone();
    let (_, purged) = tokio::join!(biased; site.report(&spool, 2..4), spool.purge(&full));
    assert_eq!(purged.unwrap(), 2);
    let _server = site.serve().await;
    drain(&spool).await;
    assert_eq!(site.table.readings(), [2, 3]);
}

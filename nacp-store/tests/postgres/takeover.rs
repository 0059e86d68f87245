use std::time::Duration;

use nacp_store::{HubStorage as _, JobStorage as _, WriteError};
use nacp_test_support::postgres::Server;
use tokio::time::sleep;

use crate::failover::{ACTIVE_AND_STANDBY, LEASES, stand_by};
use crate::relay::Relay;
use crate::writing::cancelled_write;
use crate::{connect, get, put, skip, within};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_standby_takes_over_within_ten_seconds_from_a_hub_frozen_in_a_transaction() {
    let server = Server::new().await;
    let mut relay = Relay::new(&server).await;
    let active = connect(&relay.url()).await;
    put(&active, "committed").await.unwrap();
    let mut write = cancelled_write(&active, &mut relay).await;
    write.stall().await;
    relay.set_frozen(true);

    let standby = connect(&server.url()).await;
    within(10, standby.acquire()).await.unwrap();
    relay.set_frozen(false);
    assert_eq!(put(&active, "stale").await, Err(Some(WriteError::Fenced)));
    assert_eq!(get(&standby).await, "committed");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_active_hub_keeps_the_store_across_a_restart_and_steps_down_when_cut_off() {
    let mut server = Server::new().await;
    let relay = Relay::new(&server).await;
    let active = connect(&relay.url()).await;
    put(&active, "first").await.unwrap();
    let (standby, takeover) = stand_by(&server.url()).await;
    server.until(LEASES, ACTIVE_AND_STANDBY).await;

    server.stop();
    server.start().await;
    server.until(LEASES, ACTIVE_AND_STANDBY).await;
    // A renewal takes two round trips, and tells the hub that it has a standby.
    let renewed = relay.round_trips() + 4;
    within(60, async {
        while relay.round_trips() < renewed {
            sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
    assert!(!takeover.is_finished());
    put(&active, "second").await.unwrap();

    relay.set_frozen(true);
    within(10, takeover).await.unwrap();
    assert_eq!(get(&standby).await, "second");
    // It steps down after four leases, of which one has passed.
    skip(Duration::from_secs(15)).await;
    within(10, active.fenced()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn every_operation_notices_a_new_epoch_and_releases_the_lease() {
    let server = Server::new().await;
    let mut fenced = Vec::new();
    for operation in 0..6 {
        // No renewal falls into the test, so the operation itself has to notice.
        let store = connect(&(server.url() + "&lease_ms=3600000")).await;
        put(&store, "first").await.unwrap();
        server.sql(match operation {
            // A database that has lost a confirmed write.
            5 => "UPDATE nacp_meta SET sequence = sequence - 1",
            _ => "UPDATE nacp_meta SET epoch = epoch + 1",
        });
        let error = match operation {
            0 => store.load().await.err(),
            1 => store.get(vec![vec![1]]).await.err(),
            2 => store.scan(vec![1]..vec![2], 1).await.err(),
            3 => store.write(Vec::new()).await.err(),
            _ => store
                .write(vec![(b"key".to_vec(), None), (vec![1], Some(vec![1]))])
                .await
                .err(),
        };
        assert_eq!(error.unwrap().downcast_ref(), Some(&WriteError::Fenced));
        within(10, store.fenced()).await;
        fenced.push(store);
    }
    let idle = connect(&server.url()).await;
    assert_eq!(
        idle.load().await.unwrap(),
        [(b"key".to_vec(), b"first".to_vec())]
    );
    server.sql("UPDATE nacp_meta SET epoch = epoch + 1");
    within(10, idle.fenced()).await;
}

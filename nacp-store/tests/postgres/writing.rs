use nacp_store::{JobStorage as _, PostgresStore, WriteError, conformance};

use crate::relay::{MARK, Relay, Write};
use crate::server::Server;
use crate::{connect, get, put};

/// Starts a write, and cancels it once the relay has it.
pub(crate) async fn cancelled_write(store: &PostgresStore, relay: &mut Relay) -> Write {
    tokio::select! {
        write = relay.intercept() => write,
        result = put(store, MARK) => panic!("not intercepted: {result:?}"),
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_postgres_store_conforms() {
    let mut server = Server::new().await;
    let url = server.url();
    conformance::check(async || Ok(connect(&url).await))
        .await
        .unwrap();
    server.sql("TRUNCATE nacp_entries");
    conformance::check_reads(&connect(&url).await)
        .await
        .unwrap();
    server.sql("TRUNCATE nacp_entries");
    // The store must override this, or the crash would lose the write before it.
    server.sql("ALTER ROLE nacp SET synchronous_commit = off");
    let outage = async |is_down| {
        if is_down {
            server.crash()
        } else {
            server.start().await
        }
    };
    conformance::check_recovery(&connect(&url).await, outage)
        .await
        .unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_batch_is_one_round_trip_and_one_transaction() {
    let server = Server::new().await;
    let relay = Relay::new(&server).await;
    let store = connect(&(relay.url() + "&lease_ms=3600000")).await;
    put(&store, "first").await.unwrap();
    assert_eq!(get(&store).await, "first");
    let before = relay.round_trips();
    let batch = (0..100).map(|key| (vec![key], (key % 2 == 0).then(Vec::new)));
    store.write(batch.collect()).await.unwrap();
    assert_eq!(relay.round_trips() - before, 1);

    server.sql("ALTER TABLE nacp_entries ADD CONSTRAINT short CHECK (length(value) < 9)");
    let batch = vec![(b"key".to_vec(), None), (vec![1], Some(vec![0; 9]))];
    let error = store.write(batch).await.unwrap_err().to_string();
    assert!(
        error.ends_with("violates check constraint \"short\""),
        "{error}"
    );
    assert_eq!(get(&store).await, "first");
    put(&store, "second").await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_write_whose_reply_is_lost_is_repeated_once() {
    let server = Server::new().await;
    let mut relay = Relay::new(&server).await;
    let store = connect(&relay.url()).await;
    let (written, ()) = tokio::join!(put(&store, MARK), async {
        relay.intercept().await.commit().await;
        relay.intercept().await.commit().await;
    });
    assert_eq!(written, Err(Some(WriteError::OutcomeUnknown)));
    assert_eq!(get(&store).await, MARK);

    let (written, ()) = tokio::join!(put(&store, MARK), async {
        relay.intercept().await.commit().await;
        relay.intercept().await.pass().await;
    });
    assert_eq!(written, Ok(()));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_abandoned_write_neither_overwrites_nor_blocks_a_later_one() {
    let server = Server::new().await;
    let mut relay = Relay::new(&server).await;
    let store = connect(&relay.url()).await;
    let mut delayed = cancelled_write(&store, &mut relay).await;
    put(&store, "later").await.unwrap();
    delayed.commit().await;
    assert_eq!(get(&store).await, "later");

    let mut stalled = cancelled_write(&store, &mut relay).await;
    stalled.stall().await;
    assert_eq!(get(&store).await, "later");
    put(&store, "last").await.unwrap();
    assert_eq!(get(&store).await, "last");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_silent_server_times_out_and_a_hub_without_a_standby_carries_on() {
    let server = Server::new().await;
    let relay = Relay::new(&server).await;
    let store = connect(&(relay.url() + "&lease_ms=500&connect_timeout=1")).await;
    put(&store, "first").await.unwrap();
    relay.set_frozen(true);
    let (written, loaded) = tokio::join!(put(&store, "lost"), store.load());
    assert_eq!(written, Err(Some(WriteError::OutcomeUnknown)));
    assert_eq!(
        loaded.unwrap_err().to_string(),
        format!("{store}: the server did not respond in time")
    );
    relay.set_frozen(false);
    put(&store, "second").await.unwrap();
    assert_eq!(get(&store).await, "second");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_large_batch_takes_several_statements_in_one_transaction() {
    let server = Server::new().await;
    let store = connect(&server.url()).await;
    let batch = |keys: [u8; 2]| keys.map(|key| (vec![key], Some(vec![key; 9 << 20]))).into();
    store.write(batch([1, 2])).await.unwrap();
    assert_eq!(server.sql("SELECT sequence FROM nacp_meta"), "2");

    server.sql("ALTER TABLE nacp_entries ADD CHECK (get_byte(key, 0) <> 4)");
    store.write(batch([3, 4])).await.unwrap_err();
    store.write(vec![(vec![5], Some(vec![5]))]).await.unwrap();
    let stored =
        server.sql("SELECT get_byte(key, 0), length(value) FROM nacp_entries ORDER BY key");
    assert_eq!(stored, "1|9437184\n2|9437184\n5|1");
}

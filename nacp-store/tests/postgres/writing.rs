use std::time::Duration;

use nacp_store::{HubStorage as _, JobStorage as _, PostgresStore, WriteError, conformance};
use nacp_test_support::postgres::Server;

use crate::log::Log;
use crate::relay::{MARK, Relay, Write};
use crate::{connect, get, put, skip, within};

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
    store.acquire().await.unwrap();
    // The abandoned session survives, as it does until the signal arrives.
    server.sql("REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC");
    let mut delayed = cancelled_write(&store, &mut relay).await;
    put(&store, "later").await.unwrap();
    delayed.commit().await;
    server.sql("GRANT EXECUTE ON FUNCTION pg_terminate_backend TO PUBLIC");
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
    let store = connect(&relay.url()).await;
    put(&store, "first").await.unwrap();
    relay.set_frozen(true);
    tokio::time::pause();
    let lost = store.write(vec![(b"key".to_vec(), Some("lost".into()))]);
    let (written, loaded) = tokio::join!(within(60, lost), store.load());
    tokio::time::resume();
    assert_eq!(
        written.unwrap_err().downcast_ref(),
        Some(&WriteError::OutcomeUnknown)
    );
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
    // One statement opened the session.
    assert_eq!(server.sql("SELECT sequence FROM nacp_meta"), "3");

    server.sql("ALTER TABLE nacp_entries ADD CHECK (get_byte(key, 0) <> 4)");
    store.write(batch([3, 4])).await.unwrap_err();
    store.write(vec![(vec![5], Some(vec![5]))]).await.unwrap();
    let stored =
        server.sql("SELECT get_byte(key, 0), length(value) FROM nacp_entries ORDER BY key");
    assert_eq!(stored, "1|9437184\n2|9437184\n5|1");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_commit_is_synchronous_and_follows_a_stronger_setting() {
    let server = Server::new().await;
    let store = connect(&server.url()).await;
    server.sql(
        "CREATE TABLE commits (name text, setting text, source text); GRANT ALL ON commits TO nacp;
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            INSERT INTO commits SELECT TG_TABLE_NAME, setting, source FROM pg_settings WHERE name = 'synchronous_commit';
            RETURN NULL;
        END $$;
        CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE ON nacp_entries INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION note();
        CREATE CONSTRAINT TRIGGER note AFTER UPDATE OF epoch ON nacp_meta INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION note()",
    );
    let noted = || server.sql("DELETE FROM commits RETURNING *");
    server.set("synchronous_commit", "off").await;
    store.acquire().await.unwrap();
    assert_eq!(noted(), "nacp_meta|on|session");
    for (setting, used) in [
        ("off", "on"),
        ("remote_apply", "remote_apply"),
        ("local", "local"),
        ("on", "on"),
        ("off", "on"),
    ] {
        server.set("synchronous_commit", setting).await;
        put(&store, setting).await.unwrap();
        assert_eq!(noted(), format!("nacp_entries|{used}|session"));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dead_connection_is_replaced_as_soon_as_the_lease_has_a_new_one() {
    let server = Server::new().await;
    let mut relay = Relay::new(&server).await;
    // The write's own timeout is four minutes away, and the next renewal six seconds.
    let store = connect(&(relay.url() + "&lease_ms=60000")).await;
    let batch = vec![(b"key".to_vec(), Some(MARK.into()))];
    let (written, _silent) = tokio::join!(within(60, store.write(batch)), async {
        let silent = relay.intercept().await;
        server.sql("SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2");
        skip(Duration::from_secs(6)).await;
        relay.intercept().await.pass().await;
        silent
    });
    written.unwrap();
    // The lease's. The relay has closed the session that it passed on, and the store has ended the silent one.
    let sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'nacp'";
    server.until(sessions, "1").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_debug_log_has_lengths_instead_of_keys_and_values() {
    let server = Server::new().await;
    let log = Log::capture();
    let store = connect(&server.url()).await;
    let secret = vec![251, 252, 253];
    let batch = vec![(secret.clone(), Some(secret.repeat(2)))];
    store.write(batch).await.unwrap();
    store.get(vec![secret.clone()]).await.unwrap();
    store
        .scan(secret.clone()..secret.repeat(2), 1)
        .await
        .unwrap();
    store.write(vec![(secret, None)]).await.unwrap();
    let log = log.text();
    assert!(
        log.contains("<1 items, 3 bytes>, <1 items, 6 bytes>"),
        "{log}"
    );
    assert!(!log.contains("251, 252"), "{log}");
}

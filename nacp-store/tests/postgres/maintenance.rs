use nacp_store::ConnectStoreErrorKind::Refused;
use nacp_store::{HubStorage as _, JobStorage as _, PostgresStore};
use nacp_test_support::postgres::Server;

use crate::{client, connect, get, put};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn commits_stay_cheap_while_an_old_snapshot_is_held() {
    let mut server = Server::new().await;
    let preload = "ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements";
    server.sql(preload);
    server.stop();
    server.start().await;
    server.sql("CREATE EXTENSION pg_stat_statements");
    let store = connect(&server.url()).await;
    let value = "x".repeat(300);
    put(&store, &value).await.unwrap();
    let meta = server.sql("SELECT ctid, * FROM nacp_meta");
    let pages_in_100_commits = async || {
        server.sql("SELECT pg_stat_statements_reset()");
        for _ in 0..100 {
            put(&store, &value).await.unwrap();
        }
        let pages = "SELECT sum(shared_blks_hit + shared_blks_read) FROM pg_stat_statements WHERE query LIKE 'WITH fence%'";
        server.sql(pages).parse::<u32>().unwrap()
    };

    let dump = client(&server.url()).await;
    let snapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT";
    dump.batch_execute(snapshot).await.unwrap();
    let mut pages = Vec::new();
    for _ in 0..10 {
        pages.push(pages_in_100_commits().await);
    }
    assert!(pages[9] < pages[0] * 3 / 2, "{pages:?}");
    assert_eq!(server.sql("SELECT ctid, * FROM nacp_meta"), meta);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn moving_and_freezing_rows_is_no_rewind() {
    let server = Server::new().await;
    let store = connect(&server.url()).await;
    let other = |value: &str| vec![(b"other".to_vec(), Some(value.as_bytes().to_vec()))];
    for command in [
        "VACUUM FULL nacp_meta, nacp_entries",
        "VACUUM FREEZE nacp_meta, nacp_entries",
        "CLUSTER nacp_entries USING nacp_entries_pkey",
        "REINDEX TABLE CONCURRENTLY nacp_entries",
        "UPDATE nacp_entries SET value = value",
    ] {
        store.write(other(command)).await.unwrap();
        put(&store, "before").await.unwrap();
        server.sql(command);
        assert_eq!(get(&store).await, "before");
        // The address of one row may now be that of the other.
        store.write(other("after")).await.unwrap();
        let stored = "SELECT encode(value, 'escape') FROM nacp_entries ORDER BY key";
        assert_eq!(server.sql(stored), "before\nafter");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_locked_table_fails_operations_and_leaves_no_waiting_session() {
    let server = Server::new().await;
    // Both limits are on the server's clock: it waits three leases for a lock, and ends a session that stalls for one.
    let store = connect(&(server.url() + "&lease_ms=2000")).await;
    put(&store, "first").await.unwrap();
    let holder = "SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND mode = 'ExclusiveLock' LIMIT 1";
    let admin = client(&server.url()).await;
    let before: i32 = admin.query_one(holder, &[]).await.unwrap().get(0);
    let lock = "BEGIN; LOCK nacp_entries, nacp_meta";
    admin.batch_execute(lock).await.unwrap();
    let (written, loaded) = tokio::join!(put(&store, "blocked"), store.load());
    assert_eq!(written, Err(None));
    assert_eq!(
        loaded.unwrap_err().to_string(),
        format!("{store}: canceling statement due to lock timeout")
    );
    let sessions = "SELECT pid FROM pg_stat_activity WHERE application_name = 'nacp'";
    server.until(sessions, &before.to_string()).await;

    admin.batch_execute("COMMIT").await.unwrap();
    assert_eq!(get(&store).await, "first");
    put(&store, "second").await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn row_privileges_suffice_once_the_tables_exist() {
    let server = Server::new().await;
    server.sql("CREATE USER guest PASSWORD 'secret' CONNECTION LIMIT 4; REVOKE CREATE ON SCHEMA public FROM PUBLIC;
        GRANT CREATE ON SCHEMA public TO nacp");
    let (owner, guest) = (server.url(), server.url() + "&user=guest");
    let check = async |url| {
        let checked = PostgresStore::connect(url).await.map(drop);
        checked.map_err(|error| error.kind)
    };
    assert_eq!(check(&guest).await, Err(Refused));
    assert_eq!(server.sql("SELECT count(to_regclass('nacp_meta'))"), "0");

    connect(&owner).await;
    assert_eq!(check(&guest).await, Err(Refused));
    server.sql("GRANT SELECT, UPDATE ON nacp_meta TO guest; GRANT SELECT, INSERT, UPDATE, DELETE ON nacp_entries TO guest");
    let sessions = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'guest'";
    server.until(sessions, "0").await;
    let store = connect(&guest).await;
    server.until(sessions, "0").await;
    put(&store, "first").await.unwrap();
    assert_eq!(get(&store).await, "first");
    store.check().await.unwrap();
    // The last connection is enough for a standby.
    assert_eq!(check(&guest).await, Ok(()));
}

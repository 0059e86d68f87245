use std::time::Duration;

use nacp_store::{HubStorage as _, JobStorage as _, PostgresStore, WriteError};
use nacp_test_support::postgres::Server;

use crate::relay::Relay;
use crate::{connect, get, put, skip, within};

/// The modes of the granted lease locks: the active hub's is exclusive, and a standby's is shared.
pub(crate) const LEASES: &str = "
    SELECT string_agg(mode, ' ' ORDER BY mode) FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND granted";
pub(crate) const ACTIVE_AND_STANDBY: &str = "ExclusiveLock ShareLock";
const SESSIONS: &str = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'nacp'";

async fn replicated() -> (Server, Server) {
    let (primary, mut replica) = (Server::new().await, Server::empty());
    replica.follow(&primary).await;
    (primary, replica)
}

async fn switch_over(primary: &Server, replica: &Server) {
    primary.set("default_transaction_read_only", "on").await;
    replica.catch_up(primary).await;
    replica.promote().await;
}

pub(crate) async fn stand_by(url: &str) -> (PostgresStore, tokio::task::JoinHandle<()>) {
    let store = connect(url).await;
    let waiting = store.clone();
    let task = tokio::spawn(async move { waiting.acquire().await.unwrap() });
    (store, task)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn reads_follow_the_writer_away_from_a_readable_former_primary() {
    let (primary, replica) = replicated().await;
    // No renewal falls into the test, so the read itself has to notice.
    let store = connect(&(primary.url_with(&replica) + "&lease_ms=3600000")).await;
    put(&store, "first").await.unwrap();
    assert_eq!(get(&store).await, "first");
    switch_over(&primary, &replica).await;
    assert_eq!(put(&store, "refused").await, Err(None));
    put(&store, "second").await.unwrap();
    assert_eq!(get(&store).await, "second");
    store.check().await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_idle_hub_and_its_standby_keep_their_roles_through_a_switchover() {
    let (primary, replica) = replicated().await;
    let url = primary.url_with(&replica);
    let active = connect(&url).await;
    put(&active, "first").await.unwrap();
    assert_eq!(get(&active).await, "first");
    let (standby, takeover) = stand_by(&url).await;
    primary.until(LEASES, ACTIVE_AND_STANDBY).await;

    switch_over(&primary, &replica).await;
    replica.until(LEASES, ACTIVE_AND_STANDBY).await;
    primary.until(SESSIONS, "0").await;
    put(&active, "second").await.unwrap();
    drop(active);
    within(60, takeover).await.unwrap();
    assert_eq!(get(&standby).await, "second");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_promoted_replica_that_lacks_a_write_fences_an_idle_hub() {
    let (mut primary, mut replica) = replicated().await;
    let store = connect(&primary.url_with(&replica)).await;
    put(&store, "kept").await.unwrap();
    replica.catch_up(&primary).await;
    replica.stop();
    put(&store, "lost").await.unwrap();
    primary.crash();
    replica.start().await;
    replica.promote().await;
    within(60, store.fenced()).await;
    assert_eq!(get(&connect(&replica.url()).await).await, "kept");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_that_no_synchronous_replica_has_is_never_confirmed() {
    let server = Server::new().await;
    let store = connect(&(server.url() + "&lease_ms=3600000")).await;
    put(&store, "first").await.unwrap();
    server.require_replica("absent").await;
    let waiters = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    let next_waiter = async |previous: &str| {
        let others = format!("{waiters} AND pid <> {previous}");
        server
            .until(&format!("SELECT count(*) {others}"), "1")
            .await;
        server.sql(&format!("SELECT pid {others}"))
    };
    let time_out = async |previous: &str| {
        let pid = next_waiter(previous).await;
        // A response may take four leases.
        skip(Duration::from_secs(4 * 3600 + 1)).await;
        pid
    };
    let write = async || {
        let written = store.write(vec![(b"key".to_vec(), Some(Vec::new()))]).await;
        written.map_err(|error| error.downcast_ref::<WriteError>().copied())
    };
    let (written, repeated) = tokio::join!(write(), async {
        let pid = next_waiter("0").await;
        server.sql(&format!("SELECT pg_cancel_backend({pid})"));
        time_out(&pid).await
    });
    assert_eq!(written, Err(Some(WriteError::OutcomeUnknown)));
    assert_eq!(tokio::join!(write(), time_out(&repeated)).0, Err(None));
    // The lease and the last attempt.
    server.until(SESSIONS, "2").await;

    server.require_replica("").await;
    put(&store, "second").await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_check_fails_while_the_server_is_read_only_or_down() {
    let mut server = Server::new().await;
    let (unused, active) = (connect(&server.url()).await, connect(&server.url()).await);
    active.acquire().await.unwrap();
    let (standby, _takeover) = stand_by(&server.url()).await;
    server.until(LEASES, ACTIVE_AND_STANDBY).await;
    let check = async || {
        let checks = tokio::join!(unused.check(), active.check(), standby.check());
        [checks.0.is_ok(), checks.1.is_ok(), checks.2.is_ok()]
    };
    assert_eq!(check().await, [true; 3]);
    server.until(SESSIONS, "2").await;
    server.set("default_transaction_read_only", "on").await;
    assert_eq!(check().await, [false; 3]);
    server.set("default_transaction_read_only", "off").await;
    assert_eq!(check().await, [true; 3]);
    server.stop();
    assert_eq!(check().await, [false; 3]);
    server.start().await;
    assert_eq!(check().await, [true; 3]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_check_of_a_silent_server_ends_after_a_lease() {
    let server = Server::new().await;
    let relay = Relay::new(&server).await;
    let store = connect(&(relay.url() + "&connect_timeout=3600")).await;
    relay.set_frozen(true);
    tokio::time::pause();
    assert_eq!(
        within(6, store.check()).await.unwrap_err().to_string(),
        format!("{store}: the server did not respond in time")
    );
}

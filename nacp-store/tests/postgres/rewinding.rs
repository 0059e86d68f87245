use nacp_store::{HubStorage as _, JobStorage as _, WriteError, conformance};
use nacp_test_support::postgres::Server;
use tokio::sync::Mutex;

use crate::log::Log;
use crate::relay::{MARK, Relay};
use crate::{connect, get, put, within};

const WENT_BACK: &str = "the store went back in time";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_restored_physical_backup_fences() {
    let server = Server::new().await;
    let (url, log) = (server.url(), Log::capture());
    let servers = Mutex::new((server, Server::empty()));
    let back_up = async || {
        let (server, backup) = &mut *servers.lock().await;
        backup.copy(server).await;
    };
    let restore = async || {
        let (server, backup) = &mut *servers.lock().await;
        server.restore(backup).await;
        // Other clients reuse the numbers of the lost transactions.
        server.sql("DO $$ BEGIN FOR i IN 1..20 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$");
    };
    let open = async || Ok(connect(&url).await);
    let checked = conformance::check_rewind(open, back_up, restore);
    within(300, checked).await.unwrap();
    assert_eq!(log.text().matches(WENT_BACK).count(), 5);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_dump_that_is_restored_under_open_sessions_fences() {
    let server = Server::new().await;
    let log = Log::capture();
    let back_up = async || server.run("pg_dump", &["-Fc", "-fdump"]);
    let restore = async || {
        server.run("pg_restore", &["--clean", "--single-transaction", "dump"]);
    };
    let open = async || Ok(connect(&server.url()).await);
    let checked = conformance::check_rewind(open, back_up, restore);
    within(300, checked).await.unwrap();
    assert_eq!(log.text().matches(WENT_BACK).count(), 5);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_lost_epoch_is_a_rewind_and_a_takeover_is_not() {
    let server = Server::new().await;
    for (change, lines) in [("epoch - 1", 1), ("epoch + 1", 0)] {
        let log = Log::capture();
        let store = connect(&server.url()).await;
        store.acquire().await.unwrap();
        server.sql(&format!("UPDATE nacp_meta SET epoch = {change}"));
        within(60, store.fenced()).await;
        assert_eq!(log.text().matches(WENT_BACK).count(), lines);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_unconfirmed_write_is_no_rewind_even_if_it_deletes_the_last_one() {
    let server = Server::new().await;
    let mut relay = Relay::new(&server).await;
    let store = connect(&relay.url()).await;
    put(&store, "first").await.unwrap();
    let batch = vec![(b"key".to_vec(), None), (vec![1], Some(MARK.into()))];
    let (written, ()) = tokio::join!(store.write(batch), async {
        relay.intercept().await.commit().await;
        relay.intercept().await.commit().await;
    });
    let error = written.unwrap_err();
    assert_eq!(error.downcast_ref(), Some(&WriteError::OutcomeUnknown));
    assert_eq!(store.load().await.unwrap(), [(vec![1], MARK.into())]);
    put(&store, "second").await.unwrap();
    assert_eq!(get(&store).await, "second");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn writes_that_overlap_a_read_are_no_rewind() {
    let server = Server::new().await;
    let store = connect(&server.url()).await;
    let write = async {
        for key in 2..=255 {
            let batch = vec![(vec![key], Some(Vec::new())), (vec![key - 2], None)];
            store.write(batch).await.unwrap();
        }
    };
    let read = async {
        loop {
            assert!(store.load().await.unwrap().len() <= 2);
        }
    };
    tokio::select! {
        () = write => {}
        () = read => {}
    }
}

use std::process::{Child, Stdio};
use std::time::Duration;

use nacp_store::{ConnectStoreErrorKind, HubStorage as _, PostgresStore};
use nacp_test_support::postgres::Server;
use tokio::time::sleep;
use tokio_postgres::SimpleQueryMessage;

use crate::{client, connect, get, put, within};

/// PgBouncer, on a socket in the server's folder.
struct Pooler {
    process: Child,
    url: String,
}

impl Pooler {
    async fn new(server: &Server, port: u16, settings: &str) -> Self {
        let folder = server.folder().display();
        server.write("users", "\"nacp\" \"secret\"\n");
        server.write(
            "pooler.ini",
            &format!(
                "[databases]\nnacp = host={folder}\n[pgbouncer]\nunix_socket_dir = {folder}\nlisten_port = {port}\n\
                auth_type = plain\nauth_file = users\n{settings}\n"
            ),
        );
        let mut command = server.command("pgbouncer");
        let process = command.arg("pooler.ini").stderr(Stdio::null()).spawn();
        let pooler = Self {
            process: process.expect("PgBouncer must be installed"),
            url: format!("postgres://nacp:secret@/nacp?host={folder}&port={port}"),
        };
        within(60, async {
            while tokio_postgres::connect(&pooler.url, tokio_postgres::NoTls)
                .await
                .is_err()
            {
                sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        pooler
    }

    /// Returns the settings and locks that other clients find in the first `sessions` of the pool.
    async fn leaks(&self, sessions: usize) -> usize {
        let leaks = "BEGIN;
            SELECT FROM pg_settings WHERE source = 'session' AND name NOT IN ('application_name', 'client_encoding')
            UNION ALL SELECT FROM pg_prepared_statements
            UNION ALL SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()";
        let (mut clients, mut messages) = (Vec::new(), Vec::new());
        for _ in 0..sessions {
            let client = client(&self.url).await;
            messages.extend(client.simple_query(leaks).await.unwrap());
            clients.push(client);
        }
        for client in clients {
            client.batch_execute("COMMIT").await.unwrap();
        }
        messages.retain(|message| matches!(message, SimpleQueryMessage::Row(_)));
        messages.len()
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_transaction_pooler_is_refused_with_nothing_leaked() {
    let server = Server::new().await;
    for (port, sessions, order) in [(1, 1, 0), (2, 4, 0), (3, 2, 1), (4, 3, 1)] {
        let settings = format!(
            "pool_mode = transaction\ndefault_pool_size = {sessions}\nserver_round_robin = {order}"
        );
        let pooler = Pooler::new(&server, port, &settings).await;
        // This fills the pool.
        assert_eq!(pooler.leaks(sessions).await, 0);
        let error = PostgresStore::connect(&pooler.url).await.unwrap_err();
        assert_eq!(error.kind, ConnectStoreErrorKind::Refused);
        assert!(error.to_string().contains("transaction pooler"), "{error}");
        assert_eq!(pooler.leaks(sessions).await, 0);
    }
    assert_eq!(server.sql("SELECT count(to_regclass('nacp_meta'))"), "0");
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_session_pooler_works_with_nothing_leaked() {
    let server = Server::new().await;
    let pooler = Pooler::new(&server, 1, "pool_mode = session").await;
    let (first, second) = (connect(&pooler.url).await, connect(&pooler.url).await);
    put(&first, "first").await.unwrap();
    drop(first);
    within(60, second.acquire()).await.unwrap();
    assert_eq!(get(&second).await, "first");
    assert_eq!(pooler.leaks(4).await, 0);
}

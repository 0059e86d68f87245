//! A table in SQLite, with one transaction for each batch.
//!
//! The calls block the cell's only task. That is SQLite's best case: an async program would hand each to another thread.

use std::path::Path;

use anyhow::Result;
use rusqlite::Connection;

use super::{Outbox, PAYLOAD};

/// Debian's build turns `secure_delete` on, which writes more.
const SCHEMA: &str = "PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    PRAGMA secure_delete = OFF;
    CREATE TABLE outbox (id INTEGER PRIMARY KEY, payload BLOB NOT NULL);";

pub struct Table(Connection);

impl Table {
    fn execute(&self, statement: &str) -> Result<()> {
        self.0.prepare_cached(statement)?.execute([])?;
        Ok(())
    }
}

impl Outbox for Table {
    async fn create(folder: &Path) -> Result<Self> {
        let connection = Connection::open(folder.join("outbox.db"))?;
        connection.execute_batch(SCHEMA)?;
        Ok(Table(connection))
    }

    async fn send(&mut self, batches: u64, size: u64) -> Result<()> {
        let mut insert = self
            .0
            .prepare_cached("INSERT INTO outbox (payload) VALUES (?)")?;
        for _ in 0..batches {
            self.execute("BEGIN")?;
            for _ in 0..size {
                insert.execute([PAYLOAD.as_slice()])?;
            }
            self.execute("COMMIT")?;
        }
        Ok(())
    }

    async fn empty(&mut self) -> Result<()> {
        self.execute("DELETE FROM outbox WHERE id <= last_insert_rowid()")
    }
}

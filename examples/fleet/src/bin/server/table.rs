//! A durable table that ignores a known id. In SQL, this is `INSERT … ON CONFLICT (id) DO NOTHING`.

use nacp::AppId;
use nacp_fleet::{READINGS, Reading};
use nacp_spool::CallId;
use redb::{Database, ReadableTable as _};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, block_in_place};

/// Agents return from an outage with many readings at once, so this many share a sync.
const BATCH: usize = 1024;

pub struct Table(mpsc::Sender<Row>);

struct Row {
    id: String,
    agent: AppId,
    litres: u64,
    synced: oneshot::Sender<()>,
}

impl Table {
    /// Also returns the task that writes, which ends at its first error.
    pub fn open(path: &str) -> anyhow::Result<(Self, JoinHandle<anyhow::Result<()>>)> {
        let database = Database::create(path)?;
        let (sender, mut rows) = mpsc::channel(BATCH);
        let writer = tokio::spawn(async move {
            let mut batch = Vec::new();
            while rows.recv_many(&mut batch, BATCH).await > 0 {
                block_in_place(|| commit(&database, std::mem::take(&mut batch)))?;
            }
            Ok(())
        });
        Ok((Self(sender), writer))
    }

    /// Returns once a row with this id is on disk.
    pub async fn insert(&self, id: CallId, agent: &AppId, reading: Reading) -> anyhow::Result<()> {
        let (synced, wait) = oneshot::channel();
        let row = Row {
            id: id.to_string(),
            agent: agent.clone(),
            litres: reading.litres,
            synced,
        };
        self.0.send(row).await?;
        Ok(wait.await?)
    }
}

fn commit(database: &Database, rows: Vec<Row>) -> anyhow::Result<()> {
    let transaction = database.begin_write()?;
    let mut table = transaction.open_table(READINGS)?;
    let mut outcomes = Vec::new();
    for row in &rows {
        let is_new = table.get(&*row.id)?.is_none();
        if is_new {
            table.insert(&*row.id, (row.agent.as_str(), row.litres))?;
        }
        outcomes.push(if is_new { "stored" } else { "ignored" });
    }
    drop(table);
    transaction.commit()?;
    for (row, outcome) in rows.into_iter().zip(outcomes) {
        println!("{outcome} {} {}", row.agent, row.litres);
        // The call may have been cancelled. Its agent then repeats it.
        _ = row.synced.send(());
    }
    Ok(())
}

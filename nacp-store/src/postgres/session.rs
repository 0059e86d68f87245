use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::pin::pin;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Row, SimpleQueryMessage, Statement};

use super::connect::{Connection, connect};
use super::error::Fault;
use super::settings::Settings;

/// Overrides server defaults that would break durability or fencing. The planner settings keep a plan that was cached while
/// the table was empty from scanning it once it is large.
const SET_UP: &str = "
    SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off';
    SET default_transaction_isolation = 'read committed';
    SET tcp_keepalives_idle = 60;
    SET client_min_messages = warning;
    SET enable_seqscan = off;
    SET enable_bitmapscan = off;
    SET jit = off;
    SET plan_cache_mode = force_generic_plan";

pub(super) type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

/// One connection, which closes when dropped. Drop it after any error or cancellation.
pub(super) struct Session {
    client: Client,
    task: AbortHandle,
    statements: HashMap<&'static str, Statement>,
    /// The longest wait for a response, or for its next row.
    pub(super) timeout: Duration,
}

impl Session {
    pub(super) async fn open(settings: &Settings) -> Result<Self, Fault> {
        let Connection { client, task, .. } = connect(settings).await?;
        let session = Self {
            client,
            task,
            statements: HashMap::new(),
            timeout: settings.response_timeout(),
        };
        session.execute(SET_UP).await?;
        Ok(session)
    }

    pub(super) fn is_open(&self) -> bool {
        !self.client.is_closed()
    }

    /// Runs a script as one transaction. It travels in one message, so a frozen client cannot leave the transaction open.
    pub(super) async fn execute(&self, script: &str) -> Result<(), Fault> {
        Ok(timeout(self.timeout, self.client.batch_execute(script)).await??)
    }

    /// Like [`execute`](Self::execute), for a script that returns one row of integers.
    pub(super) async fn integers<const N: usize>(&self, script: &str) -> Result<[i64; N], Fault> {
        for message in timeout(self.timeout, self.client.simple_query(script)).await?? {
            if let SimpleQueryMessage::Row(row) = message {
                let values: Vec<i64> = (0..row.len())
                    .filter_map(|column| row.get(column)?.parse().ok())
                    .collect();
                return values.try_into().map_err(|_| Fault::Damaged);
            }
        }
        Err(Fault::Damaged)
    }

    /// Runs a statement, which is prepared on first use. It commits unless a transaction is open.
    pub(super) async fn query(
        &mut self,
        sql: &'static str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        let statement = match self.statements.entry(sql) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(timeout(self.timeout, self.client.prepare(sql)).await??)
            }
        };
        let response = self.client.query_raw(&*statement, parameters.to_vec());
        let mut response = pin!(timeout(self.timeout, response).await??);
        let mut rows = Vec::new();
        while let Some(row) = timeout(self.timeout, response.try_next()).await?? {
            rows.push(row);
        }
        Ok(rows)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // The task would otherwise wait for outstanding responses, which may never come.
        self.task.abort();
    }
}

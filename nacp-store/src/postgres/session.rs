use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tokio_postgres::{Client, Row, SimpleQueryMessage, Statement};

use super::connect::{Connection, connect};
use super::error::Fault;
use super::parameter::Parameter;
use super::settings::Settings;
use super::task::Task;
use super::timeout::timeout;

/// Overrides server defaults that would break fencing, and lets the server notice a lost client within 90 s. The planner
/// settings keep a plan that was cached while the table was empty from scanning it once it is large.
const SET_UP: &str = "
    SET default_transaction_isolation = 'read committed';
    SET tcp_keepalives_idle = 60;
    SET tcp_keepalives_interval = 10;
    SET tcp_keepalives_count = 3;
    SET tcp_user_timeout = 90000;
    SET client_min_messages = warning;
    SET enable_seqscan = off;
    SET enable_bitmapscan = off;
    SET jit = off;
    SET plan_cache_mode = force_generic_plan";

/// An expression that is 1 on a replica or a demoted primary, and otherwise 0.
pub(super) const IS_READ_ONLY: &str = "current_setting('transaction_read_only')::boolean::int";

/// An expression that pins `synchronous_commit` until the transaction ends: to its present value, or to `on` instead of `off`.
///
/// A reload cannot weaken the commit. Unlike a setting for the whole session, this still follows a reload that strengthens it.
macro_rules! commit_durably {
    () => {
        "set_config('synchronous_commit', coalesce(nullif(current_setting('synchronous_commit'), 'off'), 'on'), true)"
    };
}
pub(super) use commit_durably;

/// One connection, which closes when dropped. Drop it after a write has failed or was cancelled.
pub(super) struct Session {
    client: Client,
    task: Task,
    statements: Mutex<HashMap<&'static str, Statement>>,
    pub(super) opened_at: Instant,
    /// The longest wait for a response, or for its next row.
    pub(super) timeout: Duration,
}

impl Session {
    pub(super) async fn open(settings: &Settings) -> Result<Self, Fault> {
        let session = Self::dial(settings).await?;
        session.set_up(settings).await?;
        Ok(session)
    }

    /// Connects without changing anything in the server's session.
    pub(super) async fn dial(settings: &Settings) -> Result<Self, Fault> {
        let Connection { client, task } = connect(settings).await?;
        Ok(Self {
            client,
            task,
            statements: Mutex::default(),
            opened_at: Instant::now(),
            timeout: settings.response_timeout(),
        })
    }

    pub(super) async fn set_up(&self, settings: &Settings) -> Result<(), Fault> {
        // The server gives up first, so that the outcome is known and no process is left waiting.
        let lock_timeout = (settings.response_timeout() * 3 / 4).as_millis();
        self.execute(&format!("{SET_UP}; SET lock_timeout = {lock_timeout}"))
            .await
    }

    pub(super) fn is_open(&self) -> bool {
        !self.client.is_closed()
    }

    /// Runs a script as one transaction. It travels in one message, so a frozen client cannot leave the transaction open.
    pub(super) async fn execute(&self, script: &str) -> Result<(), Fault> {
        timeout(self.timeout, self.client.batch_execute(script)).await??;
        self.task.check_replicated()
    }

    /// Like [`execute`](Self::execute), for a script that returns one row of integers.
    pub(super) async fn integers<const N: usize>(&self, script: &str) -> Result<[i64; N], Fault> {
        let messages = timeout(self.timeout, self.client.simple_query(script)).await??;
        self.task.check_replicated()?;
        for message in messages {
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
        &self,
        sql: &'static str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Row>, Fault> {
        let statement = self.prepare(sql).await?;
        let response = self.client.query_raw(&statement, parameters.to_vec());
        let mut response = pin!(timeout(self.timeout, response).await??);
        let mut rows = Vec::new();
        while let Some(row) = timeout(self.timeout, response.try_next()).await?? {
            rows.push(row);
        }
        self.task.check_replicated()?;
        Ok(rows)
    }

    async fn prepare(&self, sql: &'static str) -> Result<Statement, Fault> {
        let mut statements = self.statements.lock().await;
        if let Some(statement) = statements.get(sql) {
            return Ok(statement.clone());
        }
        let statement = timeout(self.timeout, self.client.prepare(sql)).await??;
        statements.insert(sql, statement.clone());
        Ok(statement)
    }
}

use std::ops::Range;

use tokio_postgres::Row;

use super::error::Fault;
use super::session::{Parameters, Session};
use super::settings::Settings;
use crate::storage::{Entries, WriteError};

// Each statement returns no rows only if the epoch has changed. A fenced hub must not read what its successor wrote.
const LOAD: &str = "SELECT key, value FROM nacp_meta LEFT JOIN nacp_entries ON true WHERE singleton AND epoch = $1";
const GET: &str = "
    SELECT (SELECT value FROM nacp_entries WHERE key = wanted)
    FROM unnest($2::bytea[]) WITH ORDINALITY AS keys (wanted, place)
    WHERE EXISTS (SELECT FROM nacp_meta WHERE singleton AND epoch = $1) ORDER BY place";
const SCAN: &str = "
    SELECT key, value FROM nacp_meta
    LEFT JOIN (SELECT * FROM nacp_entries WHERE key >= $2 AND key < $3 ORDER BY key LIMIT $4) AS page ON true
    WHERE singleton AND epoch = $1 ORDER BY key";

/// Reads on a connection of its own, so that reads do not wait for commits.
#[derive(Default)]
pub(super) struct Reader {
    session: Option<Session>,
}

impl Reader {
    pub(super) async fn load(&mut self, settings: &Settings, epoch: i64) -> Result<Entries, Fault> {
        entries(self.query(settings, LOAD, &[&epoch]).await?)
    }

    pub(super) async fn get(
        &mut self,
        settings: &Settings,
        epoch: i64,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let rows = self.query(settings, GET, &[&epoch, &keys]).await?;
        rows.into_iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    pub(super) async fn scan(
        &mut self,
        settings: &Settings,
        epoch: i64,
        range: Range<Vec<u8>>,
        limit: usize,
    ) -> Result<Entries, Fault> {
        let limit = i64::try_from(limit).unwrap_or(i64::MAX);
        entries(
            self.query(settings, SCAN, &[&epoch, &range.start, &range.end, &limit])
                .await?,
        )
    }

    async fn query(
        &mut self,
        settings: &Settings,
        sql: &'static str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, Fault> {
        let (rows, session) = if let Some(mut session) = self.session.take()
            && let Ok(rows) = session.query(sql, parameters).await
        {
            (rows, session)
        } else {
            let mut session = Session::open(settings).await?;
            (session.query(sql, parameters).await?, session)
        };
        if rows.is_empty() {
            return Err(WriteError::Fenced.into());
        }
        self.session = Some(session);
        Ok(rows)
    }
}

fn entries(rows: Vec<Row>) -> Result<Entries, Fault> {
    let mut entries = Vec::with_capacity(rows.len());
    for row in rows {
        if let Some(key) = row.try_get(0)? {
            entries.push((key, row.try_get(1)?));
        }
    }
    Ok(entries)
}

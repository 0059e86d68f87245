use std::ops::Range;

use tokio_postgres::Row;

use super::error::Fault;
use super::parameter::Parameter;
use super::position::has_reached;
use super::session::Session;
use super::slot::Slot;
use super::state::State;
use super::timeout::timeout;
use crate::storage::Entries;

// Each statement returns no rows only if `has_reached` is false. A hub must neither read what its successor wrote, nor miss
// what it wrote itself.
const LOAD: &str = concat!(
    "SELECT key, value FROM nacp_meta AS meta LEFT JOIN nacp_entries ON true WHERE ",
    has_reached!()
);
const GET: &str = concat!(
    "SELECT (SELECT value FROM nacp_entries WHERE key = wanted)
    FROM unnest($7::bytea[]) WITH ORDINALITY AS keys (wanted, place)
    WHERE EXISTS (SELECT FROM nacp_meta AS meta WHERE ",
    has_reached!(),
    ") ORDER BY place"
);
const SCAN: &str = concat!(
    "SELECT key, value FROM nacp_meta AS meta
    LEFT JOIN (SELECT * FROM nacp_entries WHERE key >= $7 AND key < $8 ORDER BY key LIMIT $9) AS page ON true
    WHERE ",
    has_reached!(),
    " ORDER BY key"
);

/// Reads on a connection of its own, so that reads do not wait for commits.
#[derive(Default)]
pub(super) struct Reader {
    slot: Slot,
}

impl Reader {
    pub(super) async fn load(&mut self, state: &State) -> Result<Entries, Fault> {
        entries(self.query(state, LOAD, &[]).await?)
    }

    pub(super) async fn get(
        &mut self,
        state: &State,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let keys: Vec<_> = keys.iter().map(Vec::as_slice).collect();
        let rows = self.query(state, GET, &[Parameter::Array(&keys)]).await?;
        rows.into_iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    pub(super) async fn scan(
        &mut self,
        state: &State,
        range: Range<Vec<u8>>,
        limit: usize,
    ) -> Result<Entries, Fault> {
        entries(self.query(state, SCAN, &page(&range, limit)).await?)
    }

    async fn query(
        &mut self,
        state: &State,
        sql: &'static str,
        parameters: &[Parameter<'_>],
    ) -> Result<Vec<Row>, Fault> {
        // Only the failure of a new session counts. An old one may lead to a former primary, which misses the latest writes.
        let (rows, session) = if let Some(session) = self.slot.take(state)
            && let Ok(rows) = state
                .until_retired(session.opened_at, read(state, &session, sql, parameters))
                .await
        {
            (rows, session)
        } else {
            let session = self.slot.open(state).await?;
            (read(state, &session, sql, parameters).await?, session)
        };
        self.slot.put_back(state, session);
        Ok(rows)
    }
}

fn page(range: &Range<Vec<u8>>, limit: usize) -> [Parameter<'_>; 3] {
    [
        Parameter::Bytes(Some(&range.start)),
        Parameter::Bytes(Some(&range.end)),
        Parameter::Integer(i64::try_from(limit).unwrap_or(i64::MAX)),
    ]
}

/// Returns the first entries in `range`, whichever hub has written them.
pub(super) async fn peek(
    state: &State,
    range: Range<Vec<u8>>,
    limit: usize,
) -> Result<Entries, Fault> {
    const FIRST: &str =
        "SELECT key, value FROM nacp_entries WHERE key >= $1 AND key < $2 ORDER BY key LIMIT $3";
    let query = async {
        Session::open(&state.settings)
            .await?
            .query(FIRST, &page(&range, limit))
            .await
    };
    entries(timeout(state.settings.lease, query).await??)
}

async fn read(
    state: &State,
    session: &Session,
    sql: &'static str,
    parameters: &[Parameter<'_>],
) -> Result<Vec<Row>, Fault> {
    let position = state.positions.current();
    let rows = session.query(sql, &position.parameters(parameters)).await?;
    if rows.is_empty() {
        return Err(position.explain_miss(session).await);
    }
    Ok(rows)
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

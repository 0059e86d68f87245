//! Creates the tables and checks their version.

use super::error::Fault;
use super::pooler::refuse_shared_sessions;
use super::session::Session;
use super::settings::Settings;

const VERSION: i64 = 1;

/// The first key of the advisory lock that serialises creation. The lease uses the next two.
pub(super) const CREATION_LOCK: i32 = i32::from_be_bytes(*b"nacp");

/// `nacp_meta` has one row. `epoch` grows with each takeover, and `sequence` with some of the writes of an epoch.
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS nacp_meta (
        singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
        version integer NOT NULL,
        epoch bigint NOT NULL DEFAULT 0,
        sequence bigint NOT NULL DEFAULT 0
    );
    CREATE TABLE IF NOT EXISTS nacp_entries (key bytea PRIMARY KEY, value bytea NOT NULL)";

/// Creates the tables if they are missing, and checks them.
pub(super) async fn prepare(settings: &Settings) -> Result<(), Fault> {
    let session = open(settings).await?;
    // `IF NOT EXISTS` alone would need the privilege to create tables at every start.
    if !has_tables(&session).await? {
        let create = format!(
            "SELECT pg_advisory_xact_lock({CREATION_LOCK}, 0);
            {TABLES};
            INSERT INTO nacp_meta (version) VALUES ({VERSION}) ON CONFLICT DO NOTHING"
        );
        session.execute(&create).await?;
        tracing::info!(store = %settings, "created an empty store");
    }
    check_tables(&session).await
}

async fn open(settings: &Settings) -> Result<Session, Fault> {
    let session = Session::dial(settings).await?;
    refuse_shared_sessions(settings, &session).await?;
    session.set_up(settings).await?;
    Ok(session)
}

async fn has_tables(session: &Session) -> Result<bool, Fault> {
    let count = "SELECT count(to_regclass('nacp_meta'))";
    Ok(session.integers(count).await? != [0])
}

async fn check_tables(session: &Session) -> Result<(), Fault> {
    check_version(session).await?;
    // A standby should learn of a missing privilege now, and not when it has to take over.
    let check_privileges = "
        EXPLAIN UPDATE nacp_meta SET epoch = epoch;
        EXPLAIN INSERT INTO nacp_entries VALUES ('', '') ON CONFLICT (key) DO UPDATE SET value = excluded.value;
        EXPLAIN DELETE FROM nacp_entries";
    session.execute(check_privileges).await
}

pub(super) async fn check_version(session: &Session) -> Result<(), Fault> {
    match session.integers("SELECT version FROM nacp_meta").await? {
        [VERSION] => Ok(()),
        [version] => Err(Fault::Version(version)),
    }
}

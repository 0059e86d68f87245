//! Creates the tables and checks their version.

use super::error::Fault;
use super::session::Session;
use super::settings::Settings;

const VERSION: i64 = 1;

/// The first key of the advisory lock that serialises creation. The lease uses the next two.
pub(super) const CREATION_LOCK: i32 = i32::from_be_bytes(*b"nacp");

/// `nacp_meta` has one row. `epoch` grows with each takeover, and `sequence` with each write of an epoch.
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS nacp_meta (
        singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
        version integer NOT NULL,
        epoch bigint NOT NULL DEFAULT 0,
        sequence bigint NOT NULL DEFAULT 0
    );
    CREATE TABLE IF NOT EXISTS nacp_entries (key bytea PRIMARY KEY, value bytea NOT NULL)";

pub(super) async fn prepare(settings: &Settings) -> Result<(), Fault> {
    let session = Session::open(settings).await?;
    // `IF NOT EXISTS` alone would need the privilege to create tables at every start.
    if session
        .integers("SELECT count(to_regclass('nacp_meta'))")
        .await?
        == [0]
    {
        let create = format!(
            "SELECT pg_advisory_xact_lock({CREATION_LOCK}, 0);
            {TABLES};
            INSERT INTO nacp_meta (version) VALUES ({VERSION}) ON CONFLICT DO NOTHING"
        );
        session.execute(&create).await?;
    }
    check_version(&session).await?;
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

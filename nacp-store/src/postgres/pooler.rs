//! Refuses a pooler that shares server sessions between clients.
//!
//! The lease, the settings and the prepared statements all belong to a session. Behind such a pooler they would leak to other
//! clients, so this runs before any of them exists.

use super::error::Fault;
use super::session::Session;
use super::settings::Settings;

/// A pooler that picks among two or more server sessions at random passes less than once in 16,000 times.
const ROUNDS: usize = 8;

/// Checks that `session` keeps its server process, and that a second connection never gets it.
pub(super) async fn refuse_shared_sessions(
    settings: &Settings,
    session: &Session,
) -> Result<(), Fault> {
    // A limit on connections may leave no room for it.
    let other = Session::dial(settings).await.ok();
    let own = process(session).await?;
    let mut others = None;
    for _ in 0..ROUNDS {
        if process(session).await? != own {
            return Err(Fault::Pooler);
        }
        if let Some(other) = &other {
            let found = process(other).await?;
            if found == own || found != *others.get_or_insert(found) {
                return Err(Fault::Pooler);
            }
        }
    }
    Ok(())
}

async fn process(session: &Session) -> Result<[i64; 1], Fault> {
    session.integers("SELECT pg_backend_pid()").await
}

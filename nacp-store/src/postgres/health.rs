//! Checks that a server accepts writes, without writing.

use super::error::Fault;
use super::session::{IS_READ_ONLY, Session};
use super::state::State;
use super::timeout::timeout;

pub(super) async fn check(state: &State) -> Result<(), Fault> {
    let check = async {
        if let Some(session) = state.lease_session()
            && check_on(&session).await.is_ok()
        {
            return Ok(());
        }
        // Another host may have become the primary.
        check_on(&Session::dial(&state.settings).await?).await
    };
    timeout(state.settings.lease, check).await?
}

async fn check_on(session: &Session) -> Result<(), Fault> {
    // The casts fail if a table is missing, and wait for no lock.
    let check =
        format!("SELECT {IS_READ_ONLY}, 'nacp_meta'::regclass::oid, 'nacp_entries'::regclass::oid");
    match session.integers(&check).await? {
        [0, _, _] => Ok(()),
        _ => Err(Fault::ReadOnly),
    }
}

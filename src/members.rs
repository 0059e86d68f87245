use std::fmt;
use std::sync::Arc;

use nacp_jobs::MemberCursor;
use nacp_runtime::Driver;

use crate::{Member, MemberChange, NApp};

/// The changes of who can be reached, from now on. If they are not read for a while, each app is told once, as it is then.
#[must_use = "it tells nothing by itself"]
pub struct MemberWatch {
    driver: Arc<Driver>,
    cursor: MemberCursor,
}

impl MemberWatch {
    /// The next change; `None` when the node has ended.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no change.
    pub async fn next(&mut self) -> Option<MemberChange> {
        self.driver.next_member_change(&mut self.cursor).await
    }
}

impl fmt::Debug for MemberWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberWatch").finish_non_exhaustive()
    }
}

impl NApp {
    /// The apps that can be reached now, in the order of their names: those with a connection here, and the members of gateways
    /// that this app was told to connect to. It waits until these have told them, 10 s at most.
    ///
    /// An app that is not here may still get messages: they wait for it.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing.
    pub async fn members(&self) -> Vec<Member> {
        self.driver().members().await
    }

    /// Who comes and goes, from now on.
    ///
    /// # Cancel safety
    ///
    /// As of [`members`](Self::members).
    pub async fn watch_members(&self) -> MemberWatch {
        MemberWatch {
            cursor: self.driver().member_cursor().await,
            driver: Arc::clone(self.driver()),
        }
    }
}

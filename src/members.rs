use std::fmt;
use std::sync::Arc;

use nacp_jobs::MemberCursor;
use nacp_runtime::Driver;

use crate::NApp;
use crate::monitor::{Member, MemberChange};

/// Membership changes, returned by [`NApp::watch_members`]. Unread changes are coalesced into the
/// latest state of each app.
#[must_use = "a watch does nothing unless it is read"]
pub struct MemberWatch {
    driver: Arc<Driver>,
    cursor: MemberCursor,
}

impl MemberWatch {
    /// Receives the next change, or `None` once the app has terminated.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<MemberChange> {
        self.driver.next_member_change(&mut self.cursor).await
    }
}

impl fmt::Debug for MemberWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberWatch").finish_non_exhaustive()
    }
}

/// # Discovery
impl NApp {
    /// Returns the reachable apps, sorted by id: direct peers and the members of gateways that this
    /// app dialled. Waits up to 10 s for those gateways' member lists.
    ///
    /// Messages to an app that is temporarily unreachable, and so not listed, can still be queued.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    #[doc(alias = "discovery")]
    pub async fn members(&self) -> Vec<Member> {
        self.driver().members().await
    }

    /// Watches apps join and leave.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn watch_members(&self) -> MemberWatch {
        MemberWatch {
            cursor: self.driver().member_cursor().await,
            driver: Arc::clone(self.driver()),
        }
    }
}

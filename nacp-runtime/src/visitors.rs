//! The links that carry HTTP requests, and the admissions of those that are open (specification, 21.1).

pub(crate) mod pass;

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::task::Waker;

use hashbrown::HashMap;
use nacp_jobs::http::Visitor;
use nacp_link::{PeerId, Role, Source, Terms};
use nacp_proto::{Account, AppId, MessageId, Text};
use tokio_util::sync::CancellationToken;

use crate::sync::mutex::Mutex;
use pass::Pass;

#[derive(Debug, Default)]
pub(crate) struct Visitors {
    pub(crate) links: HashMap<Party, Arc<Link>>,
    /// By the id under which the policy knows each request.
    pub(crate) passes: HashMap<AppId, Arc<Pass>>,
    key: RandomState,
}

impl Visitors {
    /// Returns a number for the id of a party's link. It outlasts the link, because the limits on jobs count by that id.
    pub(crate) fn number_of(&self, party: &Party) -> u64 {
        self.key.hash_one(party)
    }
}

/// Those whose requests share a link.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Party {
    /// With the owner of its jobs, if that is another.
    Principal(Text, Option<AppId>),
    /// The strangers or the local user at a source, with their role if a policy has named it, and whether they are on this machine.
    Source(Source, Option<Role>, bool),
    /// One request, whose user is its own id.
    Request(AppId),
}

impl Party {
    /// Returns the party of a request that a policy has admitted.
    pub(crate) fn of(app: &AppId, source: Source, is_local: bool, terms: &Terms) -> Self {
        match terms.principal.clone() {
            Some(principal) => Self::Principal(principal, terms.owner.clone()),
            None if terms.role == Role::Verified => Self::Request(app.clone()),
            None => Self::Source(source, Some(terms.role), is_local),
        }
    }
}

/// The client's end of a link.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) peer: PeerId,
    pub(crate) app: AppId,
    pub(crate) account: Account,
    pub(crate) max_message_bytes: u64,
    pub(crate) max_result_bytes: u64,
    pub(crate) client: Mutex<Client>,
    /// Cancelled once the visitor has handled the node's last message.
    pub(crate) ended: CancellationToken,
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) visitor: Visitor,
    /// The tasks that wait for an update of each request.
    pub(crate) wakers: HashMap<MessageId, Waker>,
}

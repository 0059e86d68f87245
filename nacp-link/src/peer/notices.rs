//! The last sender notices of a connection, which both of its ends remember alike (specification, 20.4.3).

use nacp_proto::{AppId, Body, Encoded, Payload, Text};

use super::Peer;
use crate::User;
use crate::out::Out;
use crate::user::Notice;

/// The name of a sender notice.
pub(crate) const SENDER: &str = "NApp.sender";

/// The sender notices that a connection remembers, so that a few apps' introductions need none after their first.
const MAX_NOTICES: usize = 8;

/// The user as which the receiver must know the sender of a relayed message.
#[derive(Debug)]
pub(crate) struct Naming {
    pub(crate) notice: Notice,
    pub(crate) to: AppId,
}

impl Peer {
    /// Returns the user in the last sender notice about this app, if that is remembered.
    pub(crate) fn sender(&self, app: &AppId) -> Option<&User> {
        let notice = self.notices.iter().rfind(|it| it.app == *app)?;
        Some(&notice.user)
    }

    pub(crate) fn add_notice(&mut self, notice: Notice) {
        if self.notices.len() == MAX_NOTICES {
            self.notices.pop_front();
        }
        self.notices.push_back(notice);
    }

    /// Returns the notice that must be sent next, unless the receiver remembers it.
    ///
    /// That is known only when the message has its turn, since the notices of other apps may pass it until then.
    pub(super) fn notice_for(&mut self, naming: Naming, out: &mut Out) -> Option<Encoded> {
        let Naming { notice, to } = naming;
        if self.sender(&notice.app) == Some(&notice.user) {
            return None;
        }
        let id = out.id();
        let body = Body::Notify {
            parent_id: id.clone(),
            target_sub_name: Text::from_static(SENDER),
            hit_sub_name: Text::from_static(SENDER),
            payload: Payload::new(&notice).unwrap_or_default(),
            seq: None,
            joined: None,
        };
        self.add_notice(notice);
        let message = out.message(id, &to, body);
        Some(out.encode(&message))
    }
}

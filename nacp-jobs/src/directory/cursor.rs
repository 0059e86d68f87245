//! Reading the directory as a sequence of changes.

use std::collections::{BTreeSet, VecDeque};

use nacp_link::Seen;
use nacp_proto::AppId;

use super::{Directory, Member};

/// Changes read from the log at a time.
const BATCH: usize = 512;

/// An app has become reachable or unreachable, or its declaration has changed.
///
/// The entry can equal the previous one, for example after a quick reconnect, or when a gateway lists its members again.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberChange {
    /// Its id.
    pub app: AppId,
    /// Its entry from now on; `None` if it is unreachable.
    pub member: Option<Member>,
}

/// A position in the changes of a [`Directory`]. Unread changes of one app are merged.
#[derive(Debug)]
pub struct MemberCursor {
    seen: Seen,
    known: BTreeSet<AppId>,
    changed: VecDeque<AppId>,
}

impl MemberCursor {
    /// Creates a cursor after the last change.
    pub fn new(directory: &Directory) -> Self {
        Self {
            seen: directory.log.seen(),
            known: directory.apps().into_iter().cloned().collect(),
            changed: VecDeque::new(),
        }
    }

    /// Returns the next change, if there is one.
    pub fn next(&mut self, directory: &Directory) -> Option<MemberChange> {
        loop {
            while let Some(app) = self.changed.pop_front() {
                let member = directory.member(&app);
                if member.is_some() {
                    self.known.insert(app.clone());
                } else if !self.known.remove(&app) {
                    continue;
                }
                return Some(MemberChange { app, member });
            }
            if directory.log.is_seen(self.seen) {
                return None;
            }
            let page = directory.log.since(self.seen, BATCH);
            if page.is_anew {
                self.changed.extend(
                    self.known
                        .iter()
                        .filter(|app| directory.get(app).is_none())
                        .cloned(),
                );
            }
            self.seen = page.seen;
            self.changed
                .extend(page.lines.into_iter().map(|(app, _)| app));
        }
    }
}

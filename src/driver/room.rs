use std::sync::Arc;
use std::time::Instant;

use nacp_link::{LinkInfo, LinkState, Refused, Undelivered};
use nacp_proto::AppId;
use tokio::sync::{Mutex, Notify};

use super::state::State;
use super::{After, Core};
use crate::driver::after::Wake;

/// Where callers wait whose app's backlog is full: the first tries again and again, the others wait for its place.
#[derive(Debug, Default)]
pub(crate) struct Room {
    first: Mutex<()>,
    changed: Notify,
}

/// A [`Room`], and how many are in it.
#[derive(Debug, Default)]
pub(super) struct Line {
    room: Arc<Room>,
    waiting: usize,
}

/// One caller's place, from the first try to the end of its future.
struct Place<'a> {
    core: &'a Core,
    to: &'a AppId,
    room: Arc<Room>,
}

impl Room {
    /// There may be room now.
    pub(super) fn has_changed(&self) {
        self.changed.notify_one();
    }
}

impl Core {
    /// Sends something to an app: at once if it can, else as soon as there is room, in the order of calls.
    ///
    /// Dropping the future while it waits leaves nothing behind.
    pub(crate) async fn send<T>(
        self: &Arc<Self>,
        to: &AppId,
        mut send: impl FnMut(&mut State, Instant) -> Result<T, Refused>,
    ) -> Result<T, Undelivered> {
        let tried = self.turn(|state, now| {
            if state.has_line(to) {
                return Err(state.stand_in_line(to));
            }
            settled(send(state, now)).ok_or_else(|| state.stand_in_line(to))
        });
        let room = match tried {
            Ok(result) => return result,
            Err(room) => room,
        };
        let place = Place {
            core: self,
            to,
            room,
        };
        let _first = place.room.first.lock().await;
        loop {
            let tried = self.turn(|state, now| {
                // While the app is away it would come in the place of one that was sent before.
                let is_away = state.node.link_state(to) == Some(LinkState::Offline);
                (!is_away).then(|| send(state, now)).and_then(settled)
            });
            if let Some(result) = tried {
                return result;
            }
            place.room.changed.notified().await;
        }
    }
}

/// `None` if there was no room.
fn settled<T>(result: Result<T, Refused>) -> Option<Result<T, Undelivered>> {
    match result {
        Ok(sent) => Some(Ok(sent)),
        Err(Refused::Undelivered(reason)) => Some(Err(reason)),
        Err(Refused::Full) => None,
    }
}

impl State {
    /// Whether somebody waits for room at an app.
    pub(crate) fn has_line(&self, app: &AppId) -> bool {
        self.lines.contains_key(app)
    }

    /// Adds the number of sends that wait for capacity on this link.
    #[expect(deprecated, reason = "fills the field of 0.1")]
    pub(crate) fn with_blocked(&self, mut link: LinkInfo) -> LinkInfo {
        link.blocked = self.lines.get(&link.app).map_or(0, |line| line.waiting);
        link
    }

    fn stand_in_line(&mut self, to: &AppId) -> Arc<Room> {
        let line = self.lines.entry(to.clone()).or_default();
        line.waiting += 1;
        Arc::clone(&line.room)
    }

    /// Whoever waits first for room at an app tries again.
    pub(super) fn has_room(&self, app: &AppId, after: &mut After) {
        if let Some(line) = self.lines.get(app) {
            after.wakes.push(Wake::Room(Arc::clone(&line.room)));
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut state = self.core.lock();
        if let Some(line) = state.lines.get_mut(self.to) {
            line.waiting -= 1;
            if line.waiting == 0 {
                state.lines.remove(self.to);
            }
        }
    }
}

//! Reads a resumed download as the runtime's `Resume` does: one item at a time, and a failure only after the items before it.

use std::task::Poll;

use nacp_jobs::StreamOwner::Call;
use nacp_jobs::{Items, Outcome, StreamFailure};
use nacp_link::Undelivered::{PeerGone, SessionLost};
use nacp_proto::Payload;

use super::downloads::Download;
use super::follower::is_own_error;
use super::plan::{Kind, Timer};
use super::process::Process;
use super::world::Scene;

#[derive(Debug)]
pub(super) struct Reader {
    download: Download,
    batch: Items,
    /// The number of the last item that the program has taken.
    taken: u64,
    /// Whether the program is still handling that item.
    is_busy: bool,
    /// Where that item came from.
    source: Option<usize>,
    /// How many attempts have failed after an item.
    interruptions: u32,
}

impl Reader {
    pub(super) fn of(kind: Kind) -> Option<Self> {
        let Kind::Resumed(download) = kind else {
            return None;
        };
        Some(Self {
            download,
            batch: Items::default(),
            taken: 0,
            is_busy: false,
            source: None,
            interruptions: 0,
        })
    }

    pub(super) fn begin_attempt(&self, scene: &mut Scene, attempt: usize) {
        scene.attempts[attempt].after = self.taken;
        scene.note(
            "download that continues after its last item",
            self.taken > 0 && self.taken == self.download.items,
        );
    }

    fn take(&mut self, scene: &mut Scene, attempt: usize, item: &Payload) {
        let (bytes, attempt) = (item.as_byte_string().unwrap(), &mut scene.attempts[attempt]);
        self.taken += 1;
        let expected = self.download.value(self.taken).to_be_bytes();
        assert!(
            bytes.starts_with(&expected) && bytes[8..] == bytes[..bytes.len() - 8],
            "17.10 an item is lost, repeated or changed: {} {attempt:?}",
            self.taken
        );
        attempt.read = Some(self.taken);
        let (server, is_finished) = (attempt.server, attempt.is_finished);
        let has_moved =
            std::mem::replace(&mut self.source, server).is_some_and(|it| Some(it) != server);
        scene.note("download that continues at another server", has_moved);
        scene.note("item taken after its job has ended", is_finished);
        scene.note("item beyond the first window", bytes.len() > 8);
    }

    pub(super) fn end_attempt(
        &mut self,
        scene: &mut Scene,
        attempt: usize,
        failure: Option<&Outcome>,
    ) {
        let (attempt, has_all) = (&scene.attempts[attempt], self.taken == self.download.items);
        let situation = match failure {
            None => {
                return assert!(
                    has_all && !self.download.fails,
                    "17.10.1 an interruption looks like an end: {} {attempt:?}",
                    self.taken
                );
            }
            Some(failure) if is_own_error(failure) => {
                return assert!(has_all, "17.10.2 an error overtakes an item: {attempt:?}");
            }
            _ if attempt.read.is_none() => return,
            Some(Outcome::Response { .. }) if attempt.was_terminated => {
                "download that continues after a termination"
            }
            Some(Outcome::Response { .. }) => "download that continues after a drain",
            Some(Outcome::Unanswered(PeerGone)) => "download that continues after peer-gone",
            Some(Outcome::Unanswered(SessionLost)) => "download that continues after session-lost",
            Some(_) => "download that continues after another outage",
        };
        self.interruptions += 1;
        scene.note(situation, true);
        scene.note("download that continues twice", self.interruptions == 2);
    }
}

impl Process {
    pub(super) fn continue_reading(&mut self, scene: &mut Scene, index: usize) {
        if let Some(handle) = self.handles.get_mut(&index) {
            handle.reader.as_mut().unwrap().is_busy = false;
            self.take_items(scene, index);
        }
    }

    pub(super) fn take_items(&mut self, scene: &mut Scene, index: usize) {
        let handle = self.handles.get_mut(&index).unwrap();
        let (reader, owner) = (handle.reader.as_mut().unwrap(), Call(handle.call.unwrap()));
        while !reader.is_busy {
            if let Some(item) = reader.batch.next() {
                reader.take(scene, handle.attempt, &item.unwrap());
                handle.follower.as_mut().unwrap().watcher.handle_value();
                if let time @ 1.. = reader.download.read_time {
                    reader.is_busy = true;
                    scene.set_timer(time, self.host.index, Timer::Take(index));
                }
                continue;
            }
            match self.host.endpoint.poll_items(scene.env.now(), owner) {
                Poll::Pending => return,
                Poll::Ready(Ok(Some(items))) => reader.batch = items,
                Poll::Ready(Ok(None)) => return self.conclude(scene, index, None),
                Poll::Ready(Err(StreamFailure::Job(outcome))) => {
                    return self.conclude(scene, index, Some(&outcome));
                }
                Poll::Ready(Err(failure)) => {
                    panic!("17.10.2 a download ends without an outcome: {failure:?}")
                }
            }
        }
    }
}

//! The handler of a resumable download. It writes the items that follow its argument's cursor.

use std::task::Poll;

use nacp_jobs::StreamOwner::Run;
use nacp_jobs::{Failure, RunId};

use super::downloads::Download;
use super::plan::Timer;
use super::process::Process;
use super::server::{OWN_ERROR, item};
use super::world::Scene;

pub(super) struct Writer {
    download: Download,
    /// The number of the last item that it has written.
    written: u64,
    /// Whether it waits for its next item, or for the news that there is none.
    is_producing: bool,
}

impl Process {
    fn writer(&mut self, run: RunId) -> Option<&mut Writer> {
        self.server.handlers.get_mut(&run)?.writer.as_mut()
    }

    pub(super) fn has_writer(&self, run: RunId) -> bool {
        self.server
            .handlers
            .get(&run)
            .is_some_and(|it| it.writer.is_some())
    }

    pub(super) fn begin_writing(&mut self, scene: &mut Scene, run: RunId, download: Download) {
        let handler = self.server.handlers.get_mut(&run).unwrap();
        handler.writer = Some(Writer {
            download,
            written: scene.attempts[handler.attempt].after,
            is_producing: false,
        });
        self.write_items(scene, run);
    }

    pub(super) fn produce(&mut self, scene: &mut Scene, run: RunId) {
        if let Some(writer) = self.writer(run) {
            writer.is_producing = false;
            self.write_items(scene, run);
        }
    }

    pub(super) fn write_items(&mut self, scene: &mut Scene, run: RunId) {
        let writer = self
            .server
            .handlers
            .get_mut(&run)
            .unwrap()
            .writer
            .as_mut()
            .unwrap();
        let (download, endpoint) = (writer.download, &mut self.host.endpoint);
        while !writer.is_producing {
            if writer.written == download.items {
                return match download.fails {
                    true => self.finish(scene, run, Failure::new(OWN_ERROR).failed()),
                    false => self.succeed(scene, run),
                };
            }
            match endpoint.poll_writable(scene.env.now(), Run(run)) {
                Poll::Pending => return scene.note("writer without credit", true),
                Poll::Ready(Err(_)) => {
                    return self.finish(scene, run, Failure::new("the stream has ended").failed());
                }
                Poll::Ready(Ok(())) => writer.written += 1,
            }
            let size = match writer.written.is_multiple_of(download.large_every) {
                true => scene.large_size(),
                false => 8,
            };
            let item = item(download.value(writer.written), size);
            endpoint.write_item(Run(run), &item).unwrap();
            if download.write_time > 0 {
                writer.is_producing = true;
                scene.set_timer(download.write_time, self.host.index, Timer::Produce(run));
            }
        }
    }

    /// As in the runtime, the handlers learn of a shutdown just after the endpoint, and before its effects.
    pub(super) fn announce_shutdown(&mut self, scene: &mut Scene) {
        let is_termination = self.is_terminating();
        for run in self.runs() {
            scene.attempts[self.server.handlers[&run].attempt].was_terminated = is_termination;
            if self.writer(run).is_some_and(|it| it.download.is_hasty) {
                scene.note("success at the news of a drain", !is_termination);
                scene.note("success at the news of a termination", is_termination);
                self.succeed(scene, run);
            }
        }
    }
}

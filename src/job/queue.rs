use std::iter;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};

use nacp_link::RunningId;
use nacp_proto::{AppId, MessageId, Payload, Text};
use tokio::sync::{Notify, watch};

use super::Standing;
use crate::driver::{Notices, Overflow};
use crate::queue::{ItemQueue, Pushed};

/// What a job has sent, which the driver fills in and its reader takes.
#[derive(Debug)]
pub(crate) struct JobQueue {
    app: AppId,
    name: Text,
    /// The oldest give way.
    reports: ItemQueue<Report>,
    /// They are never dropped. Their handlers wait until they are taken, so behind one nothing comes before that.
    parts: ItemQueue<Part>,
    /// Whether the reader waits for the answer alone. Then no part keeps its handler waiting, and parts are kept as reports
    /// are.
    awaits_answer: AtomicBool,
    /// Whether an unknown number of updates was lost before the next one.
    has_gap: AtomicBool,
    /// Whether that has ever happened, so that the total is unknown too.
    had_gap: AtomicBool,
    standing: watch::Sender<Standing>,
    abandoned: Notify,
}

/// A report of progress, or a part that its handler has been told is taken.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) payload: Payload,
    pub(super) is_part: bool,
}

/// A part of a job's result, and the name under which it is answered.
type Part = (RunningId, Payload);

pub(super) enum Taken {
    Report(Report, Option<u64>),
    Part(Part),
}

impl JobQueue {
    pub(super) fn new(app: AppId, name: Text, capacity: usize) -> Self {
        Self {
            app,
            name,
            reports: ItemQueue::new(capacity),
            parts: ItemQueue::new(usize::MAX),
            awaits_answer: AtomicBool::new(false),
            has_gap: AtomicBool::new(false),
            had_gap: AtomicBool::new(false),
            standing: watch::Sender::default(),
            abandoned: Notify::new(),
        }
    }

    /// The app that does the job.
    pub(super) const fn app(&self) -> &AppId {
        &self.app
    }

    pub(super) fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    /// Tells whoever watches how the job stands. Not to be called while a lock is held.
    pub(crate) fn stands(&self, standing: Standing) {
        (self.standing).send_modify(|before| *before = standing.after(*before));
    }

    /// Records that updates may have been lost that the next request, which counts from zero, does not cover.
    pub(super) fn mark_gap(&self) {
        self.has_gap.store(true, Ordering::Release);
        self.had_gap.store(true, Ordering::Release);
    }

    pub(super) fn had_gap(&self) -> bool {
        self.had_gap.load(Ordering::Acquire)
    }

    pub(crate) fn report(
        &self,
        request: &MessageId,
        payload: Payload,
        missed: Option<u64>,
        notices: &mut Notices,
    ) -> Pushed {
        let is_part = false;
        let has_gap = self.has_gap.swap(false, Ordering::AcqRel);
        let missed = missed.filter(|_| !has_gap);
        let pushed = self.reports.push(Report { payload, is_part }, missed);
        if let Some(dropped) = pushed.overflowed {
            notices.overflow(Overflow {
                app: self.app.clone(),
                sub_id: request.to_text(),
                name: self.name.clone(),
                dropped,
            });
        }
        pushed
    }

    /// Takes a part. `true` if its handler waits until it is read.
    pub(crate) fn part(&self, part: Part) -> (Pushed, bool) {
        if self.awaits_answer.load(Ordering::Acquire) {
            return (self.keep_part(part.1), false);
        }
        let pushed = self.parts.push(part, None);
        let waits = pushed.is_kept;
        (pushed, waits)
    }

    fn keep_part(&self, payload: Payload) -> Pushed {
        let is_part = true;
        self.reports.push(Report { payload, is_part }, Some(0))
    }

    /// The reader waits for the answer alone. Returns the parts that need wait no more. Called while the node's lock is
    /// held, so that none comes meanwhile.
    pub(super) fn await_answer(&self) -> Vec<RunningId> {
        self.awaits_answer.store(true, Ordering::Release);
        let waiting = self.parts.take_all().into_iter();
        let kept = waiting.map(|((running, payload), _)| {
            // The reader is here.
            let _ = self.keep_part(payload);
            running
        });
        kept.collect()
    }

    pub(crate) fn end(&self) -> impl Iterator<Item = Waker> {
        iter::once(self.reports.end(()))
            .chain([self.parts.end(())])
            .flatten()
    }

    pub(super) fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<Taken>> {
        self.awaits_answer.store(false, Ordering::Release);
        if let Poll::Ready(Some((report, missed))) = self.reports.poll(cx) {
            return Poll::Ready(Some(Taken::Report(report, missed)));
        }
        let part = ready!(self.parts.poll(cx));
        Poll::Ready(part.map(|(part, _)| Taken::Part(part)))
    }

    /// Nobody reads any more. Returns the parts that wait.
    pub(super) fn abandon(&self) -> impl Iterator<Item = RunningId> {
        self.reports.abandon();
        let parts = self.parts.abandon();
        self.abandoned.notify_one();
        parts.into_iter().map(|((running, _), _)| running)
    }

    /// Completes when nobody reads any more. For one to wait for.
    pub(super) async fn abandoned(&self) {
        self.abandoned.notified().await;
    }
}

//! Wake-ups that wait until the lock is released, because a waker or a destructor can run user code.

use std::sync::Arc;
use std::task::Waker;

use nacp_link::Settlement;
use tokio::sync::oneshot;

use super::queue::{Backpressure, Pushed};

#[derive(Default)]
pub(crate) struct Wakes {
    pub(crate) list: Vec<Wake>,
    /// Queues of events, progress or parts that are filled faster than they are read.
    pub(crate) congested: Vec<Arc<Backpressure>>,
}

pub(crate) enum Wake {
    Settled(oneshot::Sender<Settlement>, Settlement),
    Task(Waker),
    Call(Box<dyn FnOnce() + Send>),
}

impl Wakes {
    pub(crate) fn wake(&mut self, tasks: impl IntoIterator<Item = Waker>) {
        self.list.extend(tasks.into_iter().map(Wake::Task));
    }

    pub(crate) fn call(&mut self, work: impl FnOnce() + Send + 'static) {
        self.list.push(Wake::Call(Box::new(work)));
    }

    pub(crate) fn pushed(&mut self, pushed: Pushed) {
        self.wake(pushed.reader);
        self.congested.extend(pushed.tight);
    }

    #[inline]
    pub(crate) fn run(&mut self) {
        if self.list.is_empty() {
            return;
        }
        for wake in self.list.drain(..) {
            match wake {
                // The future may have been dropped.
                Wake::Settled(sender, settlement) => drop(sender.send(settlement)),
                Wake::Task(waker) => waker.wake(),
                Wake::Call(work) => work(),
            }
        }
    }
}

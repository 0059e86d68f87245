//! The wakers that tell a cohort which of its members to poll.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Wake, Waker};

use futures_util::task::AtomicWaker;

/// Enough for the cohorts that one read usually starts.
const MAX_SPARE: usize = 4;

thread_local! {
    /// A former member may still use its waker, which only causes a spurious poll.
    static SPARE: RefCell<Vec<(Arc<Woken>, Vec<Waker>)>> = const { RefCell::new(Vec::new()) };
}

/// One waker for each member. A later cohort reuses them.
pub(super) struct Wakers {
    pub(super) woken: Arc<Woken>,
    pub(super) of_members: Vec<Waker>,
}

/// Separate from the members, which may store their wakers and would otherwise form a reference cycle.
#[derive(Default)]
pub(super) struct Woken {
    pub(super) members: AtomicU64,
    pub(super) task: AtomicWaker,
}

impl Wakers {
    /// Returns at least `count` wakers, all woken.
    pub(super) fn new(count: usize) -> Self {
        let spare = SPARE.try_with(|spare| spare.borrow_mut().pop());
        let (woken, mut of_members) = spare.ok().flatten().unwrap_or_default();
        woken.members.store(u64::MAX, Ordering::Release);
        let waker = |index| Waker::from(Arc::new(MemberWaker(Arc::clone(&woken), index)));
        of_members.extend((of_members.len()..count).map(waker));
        Self { woken, of_members }
    }
}

impl Drop for Wakers {
    fn drop(&mut self) {
        // The task's waker would keep its runtime alive.
        self.woken.task.take();
        // This fails only while the thread exits.
        let _ = SPARE.try_with(|spare| {
            let mut spare = spare.borrow_mut();
            if spare.len() < MAX_SPARE {
                spare.push((
                    Arc::clone(&self.woken),
                    std::mem::take(&mut self.of_members),
                ));
            }
        });
    }
}

struct MemberWaker(Arc<Woken>, usize);

impl Wake for MemberWaker {
    fn wake(self: Arc<Self>) {
        self.0.members.fetch_or(1 << self.1, Ordering::AcqRel);
        self.0.task.wake();
    }
}

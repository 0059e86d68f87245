//! One thread per process, which looks after what a runtime cannot while user code blocks it. It sleeps while nothing is active.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Weak, mpsc};
use std::time::Duration;

pub(crate) const TICK: Duration = Duration::from_millis(5);

/// How long the thread keeps ticking after the last activity, so that steady traffic never has to wake it.
pub(super) const LINGER_TICKS: u64 = 20;

pub(crate) trait Ticked: Send + Sync + 'static {
    /// Returns whether another tick is needed.
    fn tick(self: Arc<Self>) -> bool;
}

/// The ticks until the thread forgets their owner. Zero while it does not have it.
#[derive(Debug, Default)]
pub(crate) struct Linger(AtomicU64);

impl Linger {
    /// Has the thread tick `owner` for some time from now.
    #[inline]
    pub(crate) fn renew(&self, owner: &Arc<impl Ticked>) {
        if self.0.load(Relaxed) != LINGER_TICKS && self.0.swap(LINGER_TICKS, Relaxed) == 0 {
            // This fails only if the thread could not be spawned, which has been logged.
            let _ = THREAD.send(Arc::downgrade(owner) as _);
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.0.load(Relaxed) > 0
    }

    /// Counts an idle tick. Returns whether another is needed.
    pub(crate) fn count_down(&self) -> bool {
        self.0.fetch_sub(1, Relaxed) > 1
    }

    /// Its owner seems to have been handed to the thread already.
    #[cfg(test)]
    pub(crate) const fn manual() -> Self {
        Self(AtomicU64::new(1))
    }
}

/// Hands the thread something that has become active.
static THREAD: LazyLock<mpsc::Sender<Weak<dyn Ticked>>> = LazyLock::new(|| {
    let (sender, activated) = mpsc::channel();
    let thread = std::thread::Builder::new().name("nacp-watchdog".into());
    if let Err(error) = thread.spawn(move || run(&activated)) {
        tracing::error!(%error, "cannot start the watchdog thread; a handler that blocks will stall its connection");
    }
    sender
});

#[expect(
    clippy::disallowed_methods,
    reason = "the runtime's timers may be blocked"
)]
fn run(activated: &mpsc::Receiver<Weak<dyn Ticked>>) {
    // A tick may reach a user's transport or waker, whose panic must not cost other apps their ticks.
    let tick =
        |each: Arc<dyn Ticked>| catch_unwind(AssertUnwindSafe(|| each.tick())).unwrap_or(true);
    for first in activated {
        let mut active = vec![first];
        while !active.is_empty() {
            std::thread::sleep(TICK);
            active.extend(activated.try_iter());
            active.retain(|each| each.upgrade().is_some_and(tick));
        }
    }
}

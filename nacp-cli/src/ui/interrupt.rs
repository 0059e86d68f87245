use std::future::ready;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt as _};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::error::exit::Exit;
use crate::error::failure::{Failure, Stop};
use crate::ui::cleanup;
use crate::ui::running_time::{sleep, timeout};

/// Counts Ctrl-C presses. SIGTERM counts as one, and after [`GRACE`] or a further signal as any number.
///
/// A command normally observes the count and shuts down gracefully. If it does not, [`supervise`](Self::supervise)
/// cancels it. If its thread is blocked, the process exits.
#[derive(Debug, Clone)]
pub(crate) struct Interrupt(Arc<State>);

#[derive(Debug, Default)]
struct State {
    times: watch::Sender<u32>,
    /// Whether SIGTERM was received.
    is_of_system: AtomicBool,
    /// Whether the command has observed an interrupt and is shutting down.
    is_observed: AtomicBool,
    /// Whether the command bounds its own shutdown, so that no deadline applies before a second signal.
    is_slow: AtomicBool,
    /// Whether the first signal is only a notice, which `times` does not count.
    has_notice: AtomicBool,
    /// Notified regularly after an interrupt, as long as the command's thread is not blocked.
    alive: Notify,
}

/// How long an interrupted command may block, for example on a pipe that is not being read.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(700);

/// How long a command may ignore an interrupt. Longer than the final unregister, which ignores the first one.
const UNOBSERVED_TIMEOUT: Duration = Duration::from_millis(900);

/// How long a graceful shutdown may take after SIGTERM.
pub(crate) const GRACE: Duration = Duration::from_millis(500);

/// Signals this close together are one request: `timeout`, for example, signals its child and then its process group.
const DUPLICATE: Duration = Duration::from_millis(50);

/// The interval of liveness notifications, and the time allowed for cleanup before a forced exit.
const TICK: Duration = Duration::from_millis(100);

impl Interrupt {
    /// Catches the signals from now on. Needs a runtime with a thread beside the caller's.
    ///
    /// # Errors
    ///
    /// If the operating system does not let us.
    pub(crate) fn listen() -> std::io::Result<Self> {
        let state = Arc::new(State::default());
        tokio::spawn(count(Signals::new()?, Arc::clone(&state)));
        tokio::spawn(exit_if_blocked(Arc::clone(&state)));
        Ok(Self(state))
    }

    /// Returns one that leaves the signals of the test process alone.
    #[cfg(test)]
    pub(crate) fn never() -> Self {
        Self(Arc::default())
    }

    /// Lifts the deadlines that follow the first signal, for a command that drains.
    pub(crate) fn allow_slow_shutdown(&self) {
        self.0.is_slow.store(true, Ordering::Relaxed);
    }

    /// Makes the first signal a mere notice, and waits for it. Interrupts are counted from the next signal.
    pub(crate) async fn notice(&self) {
        self.0.has_notice.store(true, Ordering::Relaxed);
        // Cannot fail: `self` holds the sender.
        let _ = self.0.times.subscribe().wait_for(|count| *count > 0).await;
    }

    /// Makes SIGHUP a first signal, unless it is ignored as under `nohup`. It never counts towards a second one: a closing
    /// terminal sends it twice, and systemd can send it along with SIGTERM.
    pub(crate) fn include_hangup(&self) -> std::io::Result<()> {
        #[cfg(unix)]
        if let Some(mut hangups) = hangups()? {
            let state = Arc::clone(&self.0);
            tokio::spawn(async move {
                if hangups.recv().await.is_some() {
                    state.raise_to(1);
                }
            });
        }
        Ok(())
    }

    /// Whether the system wants the run to end, and not a user who could press Ctrl-C once more.
    pub(crate) fn is_of_system(&self) -> bool {
        self.0.is_of_system.load(Ordering::Relaxed)
    }

    /// Waits until it has come so many times.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing: the count stays.
    pub(crate) async fn times(&self, times: u32) {
        self.0.reached(times).await;
        self.0.is_observed.store(true, Ordering::Relaxed);
    }

    /// Runs `work` until the first interrupt. After an interrupt, `work` is not started.
    ///
    /// # Errors
    ///
    /// The error of `work`, or an interruption of `stage`.
    pub(crate) async fn guard<T, E: From<Failure>>(
        &self,
        stage: &'static str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        tokio::select! {
            // First, so that work that is always ready cannot starve it.
            biased;
            () = self.times(1) => Err(Failure::interrupted(stage).into()),
            result = work => result,
        }
    }

    /// Returns the output of a step of a shutdown, or `None` after `limit` of running time or a second interrupt.
    pub(crate) async fn limit<T>(
        &self,
        limit: Duration,
        step: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            output = timeout(limit, step) => output,
            () = self.times(2) => None,
        }
    }

    /// Runs a whole command, and cancels it if it ignores an interrupt.
    ///
    /// # Errors
    ///
    /// The error of the command, or its interruption.
    pub(crate) async fn supervise(
        &self,
        command: impl Future<Output = Result<(), Stop>>,
    ) -> Result<(), Stop> {
        let ignored = async {
            self.0.reached(1).await;
            let mut notifying = pin!(async {
                loop {
                    self.0.alive.notify_one();
                    sleep(TICK).await;
                }
            });
            timeout::<()>(UNOBSERVED_TIMEOUT, &mut notifying).await;
            if self.0.is_observed.load(Ordering::Relaxed) {
                notifying.await;
            }
        };
        tokio::select! {
            biased;
            result = command => result,
            () = ignored => Err(Failure::interrupted("start").into()),
        }
    }
}

impl State {
    fn interrupts(&self, signals: u32) -> u32 {
        signals.saturating_sub(self.has_notice.load(Ordering::Relaxed).into())
    }

    fn raise_to(&self, times: u32) {
        self.times.send_modify(|count| *count = times.max(*count));
    }

    async fn reached(&self, times: u32) {
        // Cannot fail: `self` holds the sender.
        let _ = self
            .times
            .subscribe()
            .wait_for(|count| self.interrupts(*count) >= times)
            .await;
    }
}

async fn count(mut signals: Signals, state: Arc<State>) {
    let mut received = 0;
    while let Some(wish) = signals.recv().await {
        let is_of_system = wish == Wish::Terminate;
        state.is_of_system.fetch_or(is_of_system, Ordering::Relaxed);
        received += 1;
        state.raise_to(received);
        let times = state.interrupts(received);
        if state.is_slow.load(Ordering::Relaxed) && times <= 1 {
            continue;
        }
        // No command waits for more than two presses.
        if is_of_system || times > 2 {
            let further = stream::unfold(signals, |mut signals| async {
                Some((signals.recv().await?, signals))
            });
            grace(further, GRACE).await;
            state.times.send_replace(u32::MAX);
            sleep(BLOCKED_TIMEOUT - GRACE).await;
            return force_exit().await;
        }
    }
}

/// Waits for `limit`, or for a further signal.
async fn grace(signals: impl Stream<Item = Wish>, limit: Duration) {
    let start = Instant::now();
    let further = signals.filter(|_| ready(start.elapsed() >= DUPLICATE));
    // Either way the grace period is over.
    let _ = timeout(limit, pin!(further).next()).await;
}

async fn exit_if_blocked(state: Arc<State>) {
    state.reached(1).await;
    if state.is_slow.load(Ordering::Relaxed) {
        state.reached(2).await;
    }
    while timeout(BLOCKED_TIMEOUT, state.alive.notified())
        .await
        .is_some()
    {}
    force_exit().await;
}

async fn force_exit() {
    // Restoring a terminal can block too.
    let _ = timeout(TICK, spawn_blocking(cleanup::run_pending)).await;
    std::process::exit(Exit::Interrupted.number().into());
}

/// Catches SIGHUP, unless this process was started with it ignored.
#[cfg(unix)]
pub(crate) fn hangups() -> std::io::Result<Option<tokio::signal::unix::Signal>> {
    use tokio::signal::unix::{SignalKind, signal};
    (!is_hangup_ignored())
        .then(|| signal(SignalKind::hangup()))
        .transpose()
}

/// `sigaction` reports this, but has no safe interface.
#[cfg(unix)]
fn is_hangup_ignored() -> bool {
    if cfg!(any(target_os = "linux", target_os = "android"))
        && let Ok(status) = std::fs::read_to_string("/proc/self/status")
        && let Some(mask) = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))
        && let Ok(mask) = u128::from_str_radix(mask.trim(), 16)
    {
        return mask & 1 != 0;
    }
    // A child inherits an ignored signal, and so survives it.
    let probe = std::process::Command::new("/bin/sh")
        .args(["-c", "kill -HUP $$"])
        .status();
    probe.is_ok_and(|status| status.success())
}

/// Whose wish it is that the run ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wish {
    /// The user's.
    Interrupt,
    /// The system's.
    Terminate,
}

#[cfg(unix)]
struct Signals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

#[cfg(unix)]
impl Signals {
    fn new() -> std::io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    async fn recv(&mut self) -> Option<Wish> {
        tokio::select! {
            came = self.interrupt.recv() => came.map(|()| Wish::Interrupt),
            came = self.terminate.recv() => came.map(|()| Wish::Terminate),
        }
    }
}

#[cfg(windows)]
struct Signals(tokio::signal::windows::CtrlC);

#[cfg(windows)]
impl Signals {
    fn new() -> std::io::Result<Self> {
        tokio::signal::windows::ctrl_c().map(Self)
    }

    async fn recv(&mut self) -> Option<Wish> {
        self.0.recv().await.map(|()| Wish::Interrupt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_second_signal_ends_the_grace_period_but_a_duplicate_does_not() {
        let start = Instant::now();
        let signals = stream::repeat(Wish::Terminate).then(|wish| async move {
            tokio::task::yield_now().await;
            wish
        });
        let ended = timeout(
            Duration::from_secs(60),
            grace(signals, Duration::from_secs(3600)),
        );
        assert_eq!(ended.await, Some(()));
        assert!(start.elapsed() >= DUPLICATE);
    }
}

//! Runs the engine on tokio. One task makes the calls and arms the timer, and each turn of the engine runs on a blocking thread.
//!
//! What arrives during a turn forms the next one, which is how concurrent sends share a sync.

mod calls;
mod handle;
mod logins;
#[cfg(feature = "metrics")]
mod metrics;
mod report;
mod turn;

use std::future::{pending, poll_fn};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use nacp::NApp;
use nacp::monitor::{Cause, LinkChange, LinkState, LinkWatch};
use tokio::sync::watch;
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Sleep, sleep};

pub(crate) use self::calls::Hooks;
pub(crate) use self::handle::Handle;
pub use self::report::Warning;

use self::calls::Calls;
use self::handle::{Inbox, State};
use self::report::Reporter;
use self::turn::{Core, Input, Output};
use crate::config::Config;
use crate::effect::Effect;
use crate::error::OpenErrorKind;

/// A spool that was just dropped, or the process that a deploy replaces, releases the lock within moments.
const LOCK_ATTEMPTS: u32 = 100;
const LOCK_DELAY: Duration = Duration::from_millis(20);

/// One yield runs the senders on this thread. The others are for those that another thread has taken.
const GATHERING_YIELDS: usize = 8;

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

pub(crate) async fn start(
    app: NApp,
    path: &Path,
    mut config: Config,
    hooks: Hooks,
) -> Result<Handle, OpenErrorKind> {
    config.longest_backoff = nacp::internal::waits(&app).longest_backoff;
    let mut core = open(&app, path, &config).await?;
    let (state, watched) = watch::channel(State::default());
    state.send_modify(|state| state.depth.apply(core.take_changes()));
    let links = app.watch_links();
    let gateways = app.links().into_iter().filter(|link| link.is_gateway);
    let inputs = gateways.map(|link| Input::Online(link.app, true)).collect();
    let inbox = Arc::new(Inbox::new(app.clone()));
    let handle = Handle::new(&app, &inbox, watched, hooks.headers.is_some());
    let driver = Driver {
        links: Some(links),
        reporter: Reporter::new(&app, path),
        calls: Calls::new(app, hooks),
        timer: Box::pin(sleep(Duration::ZERO)),
        inputs,
        inbox,
        state,
    };
    tokio::spawn(driver.run(core));
    Ok(handle)
}

async fn open(app: &NApp, path: &Path, config: &Config) -> Result<Box<Core>, OpenErrorKind> {
    for _ in 0..LOCK_ATTEMPTS {
        let (app, path, config, now) = (app.clone(), path.to_owned(), config.clone(), now());
        let opened = spawn_blocking(move || Core::open(now, app, &path, config)).await;
        match opened.map_err(|error| crate::StorageError::of(error.into()))? {
            Err(OpenErrorKind::Locked) => sleep(LOCK_DELAY).await,
            opened => return opened,
        }
    }
    Err(OpenErrorKind::Locked)
}

struct Driver {
    inbox: Arc<Inbox>,
    state: watch::Sender<State>,
    calls: Calls,
    /// `None` once the app has terminated.
    links: Option<LinkWatch>,
    reporter: Reporter,
    timer: Pin<Box<Sleep>>,
    /// What the next turn takes.
    inputs: Vec<Input>,
}

impl Driver {
    async fn run(mut self, mut core: Box<Core>) {
        loop {
            let is_closing = self.inbox.take(&mut self.inputs);
            let (inputs, now) = (std::mem::take(&mut self.inputs), now());
            let turn = spawn_blocking(move || core.turn(now, inputs, is_closing));
            let (next, output) = match self.beside_calls(turn).await {
                Ok(ended) => ended,
                Err(error) if error.is_cancelled() => return,
                Err(error) => return tracing::error!(%error, "the spool has stopped"),
            };
            let (deadline, confirmed) = (output.deadline, self.apply(output));
            let Some(next) = next else { return };
            core = next;
            gather(&self.inbox, confirmed).await;
            self.wait(deadline).await;
        }
    }

    /// Waits for `future`, while the calls proceed.
    async fn beside_calls<F: Future + Unpin>(&mut self, mut future: F) -> F::Output {
        poll_fn(|cx| {
            self.calls.poll(cx, &mut self.inputs);
            Pin::new(&mut future).poll(cx)
        })
        .await
    }

    /// Returns the number of sends that it has settled.
    fn apply(&mut self, output: Output) -> usize {
        self.state.send_modify(|state| {
            state.depth.apply(output.changes);
            state.closed = output.closed;
        });
        let mut settled = 0;
        for effect in output.effects {
            match effect {
                Effect::Settle(ticket, result) => {
                    settled += 1;
                    ticket.settle(result);
                }
                Effect::Call(attempt) => self.calls.push(attempt),
                Effect::Recall(lane) => self.calls.recall(lane, &mut self.inputs),
                Effect::Cancel(key) => self.inputs.extend(self.calls.cancel(key)),
                Effect::Inquire(lane, to) => {
                    let queued = self.calls.queued(&to);
                    self.inputs.extend(queued.map(|it| Input::Queued(lane, it)));
                }
                Effect::Notify(destination, notice) => {
                    self.reporter.report(now(), destination.as_ref(), &notice);
                }
            }
        }
        output.replies.into_iter().for_each(|reply| reply());
        self.reporter.publish(&self.state.borrow().depth.totals);
        settled
    }

    /// Waits until there is something for a turn to do.
    async fn wait(&mut self, deadline: Option<Instant>) {
        // Arming a timer can wake another thread, and most turns leave the deadline as it is.
        if let Some(deadline) = deadline
            .map(Into::into)
            .filter(|at| *at != self.timer.deadline())
        {
            self.timer.as_mut().reset(deadline);
        }
        let input = loop {
            let calls = poll_fn(|cx| {
                self.calls.poll(cx, &mut self.inputs);
                match self.inputs.is_empty() {
                    true => Poll::Pending,
                    false => Poll::Ready(()),
                }
            });
            let change = tokio::select! {
                biased;
                change = next_change(&mut self.links) => change,
                () = calls => return,
                () = self.inbox.changed() => return,
                () = &mut self.timer, if deadline.is_some() => return,
            };
            match change.map(|change| self.input_of(change)) {
                Some(Some(input)) => break input,
                Some(None) => {}
                None => break Input::Terminated,
            }
        };
        if matches!(input, Input::Terminated) {
            self.state.send_modify(|state| state.is_terminated = true);
        }
        self.inputs.push(input);
    }

    fn input_of(&self, change: LinkChange) -> Option<Input> {
        use Cause::{AckTimeout, Disconnected, Expired, HeartbeatTimeout};
        // The others end a route for a reason that does not repeat, or because of the app.
        let is_cut = matches!(
            change.cause,
            Disconnected | AckTimeout | HeartbeatTimeout | Expired
        );
        if change.state == LinkState::Online {
            Some(Input::Online(change.app, change.is_gateway))
        } else if change.state == LinkState::Offline && is_cut {
            self.calls.oldest_at(&change.app).map(Input::Cut)
        } else {
            None
        }
    }
}

/// Lets the senders that have just been confirmed send again. Otherwise the first to return would get a sync to itself.
async fn gather(inbox: &Inbox, confirmed: usize) {
    for _ in 0..GATHERING_YIELDS {
        if confirmed < 2 || inbox.len() >= confirmed {
            return;
        }
        yield_now().await;
    }
}

/// Returns `None`, once, when the app has terminated.
async fn next_change(links: &mut Option<LinkWatch>) -> Option<LinkChange> {
    let Some(watch) = links else {
        return pending().await;
    };
    let change = watch.next().await;
    links.take_if(|_| change.is_none());
    change
}

/// Also runs if the runtime shuts down, so that no send waits for ever.
impl Drop for Driver {
    fn drop(&mut self) {
        self.inbox.close();
        self.inbox.take(&mut self.inputs);
    }
}

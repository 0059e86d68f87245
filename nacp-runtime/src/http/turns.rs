//! Shares the cores among the users or sources whose large bodies are converted (specification, 21.1.5).

use std::num::NonZero;
use std::sync::{Arc, LazyLock};
use std::thread::available_parallelism;

use nacp_link::Consumer;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};
use tokio_util::sync::CancellationToken;

use crate::sync::mutex::Mutex;
use crate::sync::per_caller::PerCaller;

/// The apps of a process share its cores.
pub(super) static TURNS: LazyLock<Turns> =
    LazyLock::new(|| Turns::new(available_parallelism().map_or(1, NonZero::get)));

pub(super) struct Turns {
    /// More conversions at once would finish no sooner, and would take the cores from the runtime's threads.
    cores: Arc<Semaphore>,
    /// Each waits for a core with one conversion at a time, so that its backlog delays no other.
    consumers: Mutex<PerCaller<tokio::sync::Mutex<()>, Consumer>>,
}

impl Turns {
    fn new(cores: usize) -> Self {
        Self {
            cores: Arc::new(Semaphore::new(cores)),
            consumers: Mutex::default(),
        }
    }

    /// Runs `work` on a blocking thread, in the consumer's turn.
    ///
    /// Dropping the future before that skips the work. Later it cancels `abandoned`, and the turn lasts until the work returns.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        consumer: &Consumer,
        abandoned: CancellationToken,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let turn = self.consumers.lock().get(consumer);
        let turn = turn.lock_owned().await;
        let core = Arc::clone(&self.cores).acquire_owned().await;
        let _guard = abandoned.drop_guard();
        let running = spawn_blocking(move || {
            let _permits = (turn, core);
            work()
        });
        running.await
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::mpsc;

    use futures_util::FutureExt as _;
    use futures_util::future::join_all;
    use nacp_proto::AppId;

    use super::*;

    type Run<'a> = Pin<Box<dyn Future<Output = Result<(), JoinError>> + 'a>>;

    /// Queues work that reports its name, and then lasts until the returned sender is dropped.
    fn queue<'a>(
        turns: &'a Turns,
        name: &'static str,
        abandoned: CancellationToken,
        started: &mpsc::Sender<&'static str>,
    ) -> (Run<'a>, mpsc::Sender<()>) {
        let ((hold, held), started) = (mpsc::channel(), started.clone());
        let user = Consumer::Named(AppId::new(name.split(' ').next().unwrap()).unwrap());
        let work = move || {
            started.send(name).unwrap();
            _ = held.recv();
        };
        let mut run = Box::pin(async move { turns.run(&user, abandoned, work).await });
        assert!((&mut run).now_or_never().is_none());
        (run, hold)
    }

    #[tokio::test]
    async fn a_user_waits_for_only_one_conversion_of_another() {
        let (turns, (started, order)) = (Turns::new(1), mpsc::channel());
        let names = ["ann 1", "ann 2", "ann 3", "bob 1"];
        let queued = names.map(|name| queue(&turns, name, CancellationToken::new(), &started));
        let results = join_all(queued.map(|(run, _hold)| run)).await;
        assert!(results.iter().all(Result::is_ok));
        let order = Vec::from_iter(order.try_iter());
        assert_eq!(order, ["ann 1", "bob 1", "ann 2", "ann 3"]);
    }

    #[tokio::test]
    async fn a_user_takes_only_one_of_several_cores() {
        let (turns, (started, _order)) = (Turns::new(3), mpsc::channel());
        let _queued =
            ["ann 1", "ann 2"].map(|name| queue(&turns, name, CancellationToken::new(), &started));
        assert_eq!(turns.cores.available_permits(), 2);
    }

    #[tokio::test]
    async fn abandoned_work_is_cancelled_and_keeps_its_core_or_never_starts() {
        let (turns, (started, order)) = (Turns::new(1), mpsc::channel());
        let abandoned = CancellationToken::new();
        let (running, hold) = queue(&turns, "ann 1", abandoned.clone(), &started);
        let (waiting, _) = queue(&turns, "bob 1", CancellationToken::new(), &started);
        assert!(!abandoned.is_cancelled());
        drop((waiting, running));
        assert!(abandoned.is_cancelled());
        assert_eq!(turns.cores.available_permits(), 0);

        let (next, _) = queue(&turns, "bob 2", CancellationToken::new(), &started);
        drop(hold);
        next.await.unwrap();
        assert_eq!(Vec::from_iter(order.try_iter()), ["ann 1", "bob 2"]);
    }
}

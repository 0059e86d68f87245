//! Turns a hang into a failure that names what the test waited for.

use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(20);

/// Waits for something that must happen.
pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(DEADLINE, future).await {
        Ok(result) => result,
        Err(_) => panic!("waited {DEADLINE:?} in vain for {what}"),
    }
}

/// Returns the output of a future that is ready. With `now_or_never`, it would seem not to be once the task has spent tokio's budget.
pub fn if_ready<T>(future: impl Future<Output = T>) -> Option<T> {
    let future = pin!(tokio::task::coop::unconstrained(future));
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}

struct Woken(mpsc::Sender<()>);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        let _ = self.0.send(());
    }
}

/// Runs a future on this thread, without tokio.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let (sender, woken) = mpsc::channel();
    let (waker, mut future) = (Arc::new(Woken(sender)).into(), pin!(future));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => woken.recv_timeout(DEADLINE).expect("a wake-up"),
        }
    }
}

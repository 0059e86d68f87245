//! One test for each assumption about tokio. None involves a driver, so a failure here means that a dependency has changed.

use std::sync::mpsc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use super::*;

/// Only a failing test waits so long.
const LIMIT: Duration = Duration::from_secs(30);

fn with_workers(count: usize) -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(count).enable_all().build().unwrap()
}

fn both_flavours() -> [Runtime; 2] {
    let single = Builder::new_current_thread().enable_all().build();
    [single.unwrap(), with_workers(1)]
}

fn run_as_task<T: Send + 'static>(
    runtime: &Runtime,
    task: impl Future<Output = T> + Send + 'static,
) -> T {
    runtime.block_on(runtime.spawn(task)).unwrap()
}

#[test]
fn the_task_that_was_woken_or_spawned_last_runs_next() {
    for is_woken in [false, true] {
        let (log, order) = mpsc::channel();
        let say = move |name| {
            let log = log.clone();
            async move { log.send(name) }
        };
        let runtime = with_workers(1);
        run_as_task(&runtime, async move {
            let ((wake, woken), later) = (oneshot::channel(), say("woken"));
            tokio::spawn(woken.then(|_| later));
            requeue().await;
            for name in ["first", "second", "spawned"] {
                tokio::spawn(say(name));
            }
            // Dropping the sender would wake the task too.
            match is_woken {
                true => wake.send(()).unwrap(),
                false => std::mem::forget(wake),
            }
        });
        let expected = if is_woken { "woken" } else { "spawned" };
        assert_eq!(order.recv_timeout(LIMIT), Ok(expected));
    }
}

#[test]
fn a_further_spawn_lets_another_worker_take_that_task() {
    let runtime = with_workers(2);
    let scheduler = Scheduler::new(runtime.handle().clone());
    let has_run = run_as_task(&runtime, async move {
        let (sender, receiver) = mpsc::channel();
        scheduler.hand_off(|| drop(scheduler.spawn(async move { sender.send(()) })));
        receiver.recv_timeout(LIMIT)
    });
    assert_eq!(has_run, Ok(()));
}

#[test]
fn a_task_that_wakes_itself_runs_after_those_that_are_ready() {
    for runtime in both_flavours() {
        let count = run_as_task(&runtime, async {
            let (sender, receiver) = mpsc::channel();
            for sender in std::iter::repeat_n(sender, 3) {
                tokio::spawn(async move { sender.send(()) });
            }
            requeue().await;
            receiver.try_iter().count()
        });
        assert_eq!(count, 3);
    }
}

#[test]
fn a_yield_lets_the_runtime_read_its_sockets() {
    for runtime in both_flavours() {
        let scheduler = Scheduler::new(runtime.handle().clone());
        let read = run_as_task(&runtime, async move {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut writer = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let socket = listener.accept().await.unwrap().0.into_std().unwrap();
            let probe = socket.try_clone().unwrap();
            let mut socket = tokio::net::TcpStream::from_std(socket).unwrap();
            let reader = tokio::spawn(async move { socket.read_u8().await.unwrap() });
            requeue().await;

            std::io::Write::write_all(&mut writer, &[7]).unwrap();
            // Not every system delivers to the loopback within the write.
            while probe.peek(&mut [0]).is_err() {
                std::thread::yield_now();
            }
            scheduler.yield_to_io().await;
            reader.now_or_never().map(Result::unwrap)
        });
        assert_eq!(read, Some(7));
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "stands for a computation")]
fn a_yield_lets_the_runtime_fire_its_timers() {
    for runtime in both_flavours() {
        let scheduler = Scheduler::new(runtime.handle().clone());
        let has_fired = run_as_task(&runtime, async move {
            let timer = tokio::spawn(tokio::time::sleep(Duration::from_millis(1)));
            requeue().await;
            std::thread::sleep(Duration::from_millis(3));
            scheduler.yield_to_io().await;
            timer.is_finished()
        });
        assert!(has_fired);
    }
}

#[test]
fn a_wake_from_outside_makes_an_idle_worker_fire_the_timers() {
    let runtime = with_workers(2);
    let ((blocked, is_blocked), (fired, has_fired)) = (mpsc::channel(), mpsc::channel());
    let (wake, woken) = oneshot::channel();
    runtime.spawn(async move {
        woken.await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
        fired.send(())
    });
    let blocking = runtime.spawn(async move {
        // A timer resumes this task on the worker that was driving the timers.
        tokio::time::sleep(Duration::from_millis(1)).await;
        blocked.send(()).unwrap();
        has_fired.recv_timeout(LIMIT)
    });
    is_blocked.recv_timeout(LIMIT).unwrap();
    wake.send(()).unwrap();
    assert_eq!(runtime.block_on(blocking).unwrap(), Ok(()));
}

#[tokio::test]
async fn only_a_future_that_is_polled_once_has_a_waker_without_data() {
    let ask = || poll_fn(|cx| Poll::Ready(is_polled_again(cx)));
    assert_eq!(ask().now_or_never(), Some(false));
    assert!(is_polled_again(&Context::from_waker(FIRST_POLL)));
    assert!(ask().await);
    assert!(tokio::spawn(ask()).await.unwrap());
}

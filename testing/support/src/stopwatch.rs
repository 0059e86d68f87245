//! Measures real time without the periods in which the machine did not run the test.
#![expect(clippy::disallowed_methods, reason = "real time is what is measured")]

use std::sync::{LazyLock, Mutex};
use std::thread;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(10);

/// A longer gap between two readings means that the process was stalled, and counts only this much.
const LONGEST_GAP: Duration = Duration::from_millis(20);

/// The latest reading, and the running time until then.
static CLOCK: LazyLock<Mutex<(Instant, Duration)>> = LazyLock::new(|| {
    thread::spawn(|| {
        loop {
            thread::sleep(TICK);
            running_time();
        }
    });
    Mutex::new((Instant::now(), Duration::ZERO))
});

/// For upper bounds on a duration. Check a lower bound with the ordinary clock, which is never behind this one.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Duration);

impl Stopwatch {
    pub fn start() -> Self {
        Self(running_time())
    }

    pub fn elapsed(self) -> Duration {
        running_time() - self.0
    }
}

fn running_time() -> Duration {
    let mut clock = CLOCK.lock().unwrap();
    let (now, (read, total)) = (Instant::now(), *clock);
    *clock = (now, total + (now - read).min(LONGEST_GAP));
    clock.1
}

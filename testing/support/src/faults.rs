//! Injected network faults: delay, loss, disconnects, throttling, resets and filtering.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{
    AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, split,
};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// What happens to bytes of one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flow {
    /// They are passed on.
    Pass,
    /// They are kept back, and passed on later.
    Hold,
    /// They are taken and never seen again.
    Swallow,
}

/// A direction, as the dialling node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    Up,
    Down,
}

/// How connections end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Cut,
    Reset,
}

#[derive(Debug, Clone, Copy)]
struct Rules {
    up: Flow,
    down: Flow,
    /// Connections before this number flow so; later ones pass.
    flowing: usize,
    /// Bytes a second in each direction.
    speed: Option<u64>,
    refuses: bool,
    /// Connections before this number end so.
    ended: (usize, End),
}

impl Rules {
    fn flow(&self, number: usize, way: Way) -> Flow {
        match way {
            // What is kept back when a connection ends is lost with it.
            _ if number < self.ended.0 => Flow::Hold,
            _ if number >= self.flowing => Flow::Pass,
            Way::Up => self.up,
            Way::Down => self.down,
        }
    }
}

/// The faults of all connections over one line.
pub struct Faults {
    rules: watch::Sender<Rules>,
    accepted: AtomicUsize,
    passed: AtomicU64,
}

impl std::fmt::Debug for Faults {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Faults").finish_non_exhaustive()
    }
}

impl Default for Faults {
    fn default() -> Self {
        let rules = Rules {
            up: Flow::Pass,
            down: Flow::Pass,
            flowing: usize::MAX,
            speed: None,
            refuses: false,
            ended: (0, End::Cut),
        };
        Self {
            rules: watch::channel(rules).0,
            accepted: AtomicUsize::new(0),
            passed: AtomicU64::new(0),
        }
    }
}

impl Faults {
    /// Connections that were accepted until now.
    pub fn accepted(&self) -> usize {
        self.accepted.load(Ordering::SeqCst)
    }

    /// Bytes that were passed on until now.
    pub fn passed(&self) -> u64 {
        self.passed.load(Ordering::SeqCst)
    }

    fn flow(&self, flow: Flow, flowing: usize) {
        self.rules.send_modify(|rules| {
            (rules.up, rules.down, rules.flowing) = (flow, flow, flowing);
        });
    }

    /// Rules both directions.
    pub fn both(&self, flow: Flow) {
        self.flow(flow, usize::MAX);
    }

    /// Rules what comes from the dialling node.
    pub fn up(&self, flow: Flow) {
        self.rules.send_modify(|rules| {
            (rules.up, rules.flowing) = (flow, usize::MAX);
        });
    }

    /// Rules what goes to the dialling node.
    pub fn down(&self, flow: Flow) {
        self.rules.send_modify(|rules| {
            (rules.down, rules.flowing) = (flow, usize::MAX);
        });
    }

    /// Slows both directions down to so many bytes a second.
    pub fn slow(&self, speed: u64) {
        self.rules.send_modify(|rules| rules.speed = Some(speed));
    }

    /// Undoes [`slow`](Self::slow).
    pub fn full_speed(&self) {
        self.rules.send_modify(|rules| rules.speed = None);
    }

    /// Closes new connections at once, or no longer.
    pub fn refuse(&self, refuses: bool) {
        self.rules.send_modify(|rules| rules.refuses = refuses);
    }

    /// Closes the connections there are.
    pub fn cut(&self) {
        self.end(End::Cut);
    }

    /// Resets the connections there are.
    pub fn reset(&self) {
        self.end(End::Reset);
    }

    fn end(&self, how: End) {
        let until = self.accepted();
        self.rules.send_modify(|rules| rules.ended = (until, how));
    }

    /// The number of the next connection; `None` if it is refused.
    pub fn accept(&self) -> Option<usize> {
        let number = self.accepted.fetch_add(1, Ordering::SeqCst);
        (!self.rules.borrow().refuses).then_some(number)
    }

    /// Joins the two halves of a connection until it ends.
    pub async fn join<S: Stream>(self: Arc<Self>, number: usize, mut near: S, mut far: S) {
        let mut rules = self.rules.subscribe();
        let ended = rules.wait_for(|rules| number < rules.ended.0);
        let (near_in, near_out) = split(&mut near);
        let (far_in, far_out) = split(&mut far);
        let pumps = async {
            tokio::join!(
                self.pump(number, Way::Up, near_in, far_out),
                self.pump(number, Way::Down, far_in, near_out)
            )
        };
        let end = tokio::select! {
            _ = pumps => None,
            ended = ended => ended.ok().map(|rules| rules.ended.1),
        };
        if end == Some(End::Reset) {
            near.reset_when_dropped();
            far.reset_when_dropped();
        }
    }

    /// Passes bytes on until either end is gone, as the rules say at each moment. An end is news
    /// too: it goes the way of the bytes.
    async fn pump<S: Stream>(
        &self,
        number: usize,
        way: Way,
        mut from: ReadHalf<&mut S>,
        mut to: WriteHalf<&mut S>,
    ) {
        let mut rules = self.rules.subscribe();
        let mut buffer = vec![0; 16 << 10];
        // A busy machine wakes each sleep late, which must not add up to a slower line.
        let mut overslept = Duration::ZERO;
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let released = rules.wait_for(|rules| rules.flow(number, way) != Flow::Hold);
            let Ok(ruled) = released.await.map(|rules| *rules) else {
                return;
            };
            if ruled.flow(number, way) == Flow::Swallow {
                continue;
            }
            if let Some(speed) = ruled.speed {
                let nanos = count as u64 * 1_000_000_000 / speed;
                let (due, began) = (Duration::from_nanos(nanos), Instant::now());
                if due > overslept {
                    sleep(due - overslept).await;
                }
                overslept = (overslept + began.elapsed()).saturating_sub(due);
            }
            if to.write_all(&buffer[..count]).await.is_err() {
                break;
            }
            self.passed.fetch_add(count as u64, Ordering::SeqCst);
        }
        let passes = rules.wait_for(|rules| rules.flow(number, way) == Flow::Pass);
        if passes.await.is_ok() {
            // The other end may be gone already.
            let _ = to.shutdown().await;
        }
    }
}

/// What the two halves of a connection are.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {
    fn reset_when_dropped(&self) {}
}

impl Stream for TcpStream {
    fn reset_when_dropped(&self) {
        let _ = self.set_zero_linger();
    }
}

impl Stream for DuplexStream {}

//! Call latency while other connections load the same node.

use std::io::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use criterion::Criterion;
use hdrhistogram::Histogram;
use nacp::connection::Reconnect;
use nacp::{AppId, HandlerError, NApp};
use tokio::time::Instant;

use super::{measure, pair, payload, runtime};

#[derive(Debug, Clone, Copy)]
enum Load {
    Nothing,
    /// Messages of 64 MiB, one after another.
    Large,
    /// A thousand subscriptions, hit a hundred times a second.
    Subscribers,
    /// A handler that blocks its thread for 5 ms each time.
    SlowHandler,
}

/// How long each of many took, in microseconds.
#[derive(Clone)]
pub(super) struct Latencies(Arc<Mutex<Histogram<u64>>>);

impl Latencies {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(Histogram::new(3).unwrap())))
    }

    pub(super) fn add(&self, took: Duration) {
        let micros = took.as_micros() as u64;
        self.0.lock().unwrap().record(micros).unwrap();
    }

    /// Prints the latency distribution, since Criterion reports only the mean.
    pub(super) fn tell(&self, what: &str) {
        let latencies = self.0.lock().unwrap();
        let [half, most, all] = [0.5, 0.99, 1.0].map(|part| latencies.value_at_quantile(part));
        let mut out = std::io::stdout().lock();
        writeln!(
            out,
            "{what}: p50 {half} us, p99 {most} us, slowest {all} us"
        )
        .unwrap();
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "what must not be done is done here"
)]
pub(super) async fn block((): ()) -> Result<(), HandlerError> {
    std::thread::sleep(Duration::from_millis(5));
    Ok(())
}

/// Keeps the server of a pair busy without end.
async fn burden(load: Load, app: NApp, to: AppId, server: NApp) {
    match load {
        Load::Nothing => {}
        Load::Large => {
            let large = payload(64 << 20);
            loop {
                app.request_raw(&to, "length", large.clone()).await.unwrap();
            }
        }
        Load::Subscribers => {
            for _ in 0..1000 {
                let mut ticks = app.subscribe(&to, "tick").await.unwrap();
                tokio::spawn(async move { while ticks.next().await.is_some() {} });
            }
            loop {
                server.emit_raw("tick", payload(64));
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        Load::SlowHandler => loop {
            app.request::<()>(&to, "slow", &()).await.unwrap();
        },
    }
}

pub(super) fn calls(c: &mut Criterion) {
    let mut group = c.benchmark_group("end_to_end/beside");
    for (name, load) in [
        ("nothing", Load::Nothing),
        ("messages_of_64_MiB", Load::Large),
        ("1000_subscribers", Load::Subscribers),
        ("a_slow_handler", Load::SlowHandler),
    ] {
        let (latencies, pair, own) = (Latencies::new(), pair(), runtime());
        let (server, far_id) = (&pair._far.0, &pair.far_id);
        let burden = burden(load, pair.app.clone(), far_id.clone(), server.clone());
        let busy = pair.near.spawn(burden);
        let caller = own.block_on(async {
            let caller = NApp::builder("caller").reconnect(Reconnect::OFF);
            let caller = caller.start().await.unwrap();
            caller.connect(server.listen_addrs()[0]).await.unwrap();
            caller
        });
        group.bench_function(name, |b| {
            b.iter_custom(|count| {
                let (caller, to) = (caller.clone(), far_id.clone());
                let latencies = latencies.clone();
                measure(&own, async move {
                    let start = Instant::now();
                    for _ in 0..count {
                        let called = Instant::now();
                        let answer = caller.request_raw(&to, "echo", payload(64));
                        answer.await.unwrap();
                        latencies.add(called.elapsed());
                    }
                    start.elapsed()
                })
            });
        });
        busy.abort();
        latencies.tell(name);
    }
    group.finish();
}

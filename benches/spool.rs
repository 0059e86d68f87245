//! Benchmarks of `nacp-spool`, against a plain file. Ids read `spool/operation/variant/records`, and each payload has 100 bytes.
//!
//! The files are under the target directory, because `/tmp` often makes `fsync` free.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the benchmark")]

use std::fs::File;
use std::io::Write as _;
use std::time::{Duration, Instant};

use criterion::{
    Bencher, BenchmarkId, Criterion, SamplingMode, Throughput, criterion_group, criterion_main,
};
use nacp::{HandlerError, NApp};
use nacp_spool::Spool;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

const PAYLOAD: &str = concat!(
    "01234567890123456789012345678901234567890123456789",
    "01234567890123456789012345678901234567890123456789",
);
/// The depth of the spool when a drain begins.
const BACKLOG: u64 = 20_000;
const FILLING_SENDERS: u64 = 1_000;

/// An app that is offline, and its empty spool.
struct Agent {
    app: NApp,
    spool: Spool,
    _directory: TempDir,
}

impl Agent {
    /// Without an `interval`, each send waits for a sync.
    async fn start(interval: Option<Duration>) -> Self {
        let app = NApp::builder("agent").start().await.unwrap();
        let directory = directory();
        let mut builder = Spool::builder(&app, directory.path().join("spool"));
        if let Some(interval) = interval {
            builder = builder.sync_every(interval);
        }
        Self {
            spool: builder.open().await.unwrap(),
            app,
            _directory: directory,
        }
    }

    /// Returns how long `senders` tasks take to send `each` records in sequence.
    async fn send(&self, senders: u64, each: u64) -> Duration {
        let sender = |_| {
            let (app, spool) = (self.app.clone(), self.spool.clone());
            async move {
                for _ in 0..each {
                    let call = app.request::<()>("server", "report", PAYLOAD);
                    spool.send(call).await.unwrap();
                }
            }
        };
        let start = now();
        JoinSet::from_iter((0..senders).map(sender))
            .join_all()
            .await;
        start.elapsed()
    }

    /// Returns how long it takes to connect to a new server over loopback and deliver every record.
    async fn drain(&self) -> Duration {
        let server = NApp::builder("server")
            .listen("127.0.0.1:0")
            .ability("report", async |_: String| Ok::<_, HandlerError>(()));
        let server = server.start().await.unwrap();
        let start = now();
        self.app.connect(server.listen_addrs()[0]).await.unwrap();
        self.spool.wait_empty().await.unwrap();
        let took = start.elapsed();
        server.terminate().await;
        took
    }

    async fn stop(self) {
        self.spool.close().await.unwrap();
        self.app.terminate().await;
    }
}

fn directory() -> TempDir {
    TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

#[expect(clippy::disallowed_methods, reason = "benches read the clock")]
fn now() -> Instant {
    Instant::now()
}

fn floor_append(bencher: &mut Bencher<'_>, records: u64) {
    let directory = directory();
    let mut file = File::create(directory.path().join("floor")).unwrap();
    let batch = PAYLOAD.repeat(records as usize);
    bencher.iter(|| {
        file.write_all(batch.as_bytes()).unwrap();
        file.sync_data().unwrap();
    });
}

/// One iteration is one record from each sender.
fn send(criterion: &mut Criterion) {
    let runtime = Runtime::new().unwrap();
    let mut group = criterion.benchmark_group("spool/send");
    group.sampling_mode(SamplingMode::Flat);
    for senders in [1, 64] {
        group.throughput(Throughput::Elements(senders));
        group.bench_function(BenchmarkId::new("floor_append", senders), |bencher| {
            floor_append(bencher, senders);
        });
        let second = Duration::from_secs(1);
        for (variant, interval) in [("synced", None), ("sync_every_second", Some(second))] {
            group.bench_function(BenchmarkId::new(variant, senders), |bencher| {
                let agent = runtime.block_on(Agent::start(interval));
                bencher.iter_custom(|rounds| runtime.block_on(agent.send(senders, rounds)));
                runtime.block_on(agent.stop());
            });
        }
    }
}

fn drain(criterion: &mut Criterion) {
    let runtime = Runtime::new().unwrap();
    let fill_and_drain = async || {
        let agent = Agent::start(None).await;
        agent.send(FILLING_SENDERS, BACKLOG / FILLING_SENDERS).await;
        let took = agent.drain().await;
        agent.stop().await;
        took
    };
    let mut group = criterion.benchmark_group("spool/drain");
    group.sampling_mode(SamplingMode::Flat);
    group.throughput(Throughput::Elements(BACKLOG));
    group.bench_function(BenchmarkId::new("loopback", BACKLOG), |bencher| {
        bencher.iter_custom(|rounds| {
            (0..rounds)
                .map(|_| runtime.block_on(fill_and_drain()))
                .sum()
        });
    });
}

criterion_group! {
    name = benches;
    config = Criterion::default()
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(3))
        .sample_size(10);
    targets = send, drain
}
criterion_main!(benches);

//! Benchmarks of `nacp-store`. The files are under the target directory, because `/tmp` often makes `fsync` free.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the benchmark")]

use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use nacp_store::{Change, JobStorage as _, JobStore};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

fn batch(entries: u64) -> Vec<Change> {
    (0..entries)
        .map(|key| (key.to_be_bytes().to_vec(), Some(vec![7; 256])))
        .collect()
}

fn set_up() -> (Runtime, TempDir) {
    let runtime = Builder::new_current_thread().build().unwrap();
    (
        runtime,
        TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap(),
    )
}

fn write(criterion: &mut Criterion) {
    let (runtime, directory) = set_up();
    let mut group = criterion.benchmark_group("store/write");
    for entries in [1, 64, 1024] {
        let store = JobStore::open(directory.path().join(entries.to_string())).unwrap();
        group.throughput(Throughput::Elements(entries));
        group.bench_function(BenchmarkId::from_parameter(entries), |bencher| {
            let write = |batch| runtime.block_on(store.write(batch)).unwrap();
            bencher.iter_batched(|| batch(entries), write, BatchSize::LargeInput);
        });
    }
}

fn restart(criterion: &mut Criterion) {
    let (runtime, directory) = set_up();
    let mut group = criterion.benchmark_group("store/open_load_close");
    for entries in [100, 10_000] {
        let open = || JobStore::open(directory.path().join(entries.to_string())).unwrap();
        runtime.block_on(open().write(batch(entries))).unwrap();
        group.throughput(Throughput::Elements(entries));
        group.bench_function(BenchmarkId::from_parameter(entries), |bencher| {
            bencher.iter(|| runtime.block_on(open().load()).unwrap());
        });
    }
}

criterion_group!(benches, write, restart);
criterion_main!(benches);

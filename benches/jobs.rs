//! The cost of one job, from submission to response, behind a queue of constant depth.

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use nacp_test_support::job_pair::{CASES, Pair};

fn queues(criterion: &mut Criterion) {
    for (name, queue, has_keys) in CASES {
        let mut group = criterion.benchmark_group(format!("jobs/{name}"));
        group.throughput(Throughput::Elements(1));
        for depth in [1000, 100_000] {
            let mut pair = None;
            group.bench_function(BenchmarkId::from_parameter(depth), |bencher| {
                let pair = pair.get_or_insert_with(|| Pair::new(queue, has_keys, depth));
                bencher.iter_custom(|jobs| (0..jobs).map(|_| pair.cycle()).sum());
            });
        }
        group.finish();
    }
}

criterion_group!(benches, queues);
criterion_main!(benches);

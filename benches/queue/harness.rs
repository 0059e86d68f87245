//! Runs each workload under criterion, or for callgrind. Both measure the same machine code.

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, Throughput};

/// The elements that callgrind counts of each workload.
const COUNTED: u64 = 20_000;

/// A name, and the function that adds its workloads.
pub(crate) type Operation = (&'static str, fn(&mut Group<'_>));

/// Times the operations. With the argument `--count`, runs them for `.ci/instructions --queues` instead.
pub(crate) fn run(operations: &[Operation]) {
    let is_timed = !std::env::args().any(|arg| arg == "--count");
    // Defaults belong here: settings on a benchmark group would override the command line.
    let mut criterion = is_timed.then(|| {
        Criterion::default()
            .warm_up_time(Duration::from_millis(300))
            .measurement_time(Duration::from_secs(1))
            .sample_size(30)
            .configure_from_args()
    });
    for (name, add) in operations {
        let name = format!("queue/{name}");
        add(&mut Group {
            timed: criterion.as_mut().map(|c| c.benchmark_group(&name)),
            name,
            elements: 1,
        });
    }
    if let Some(criterion) = criterion {
        criterion.final_summary();
    }
}

/// The workloads of one operation.
pub(crate) struct Group<'a> {
    name: String,
    elements: u64,
    timed: Option<BenchmarkGroup<'a, WallTime>>,
}

impl Group<'_> {
    pub(crate) fn is_timed(&self) -> bool {
        self.timed.is_some()
    }

    /// Sets how many elements one iteration of the following workloads handles.
    pub(crate) fn set_elements(&mut self, elements: u64) {
        self.elements = elements;
        if let Some(group) = &mut self.timed {
            group.throughput(Throughput::Elements(elements));
        }
    }

    pub(crate) fn bench<T>(&mut self, variant: &str, size: u64, mut iteration: impl FnMut() -> T) {
        self.bench_custom(variant, size, &mut |rounds| {
            measure(&mut || {
                for _ in 0..rounds {
                    black_box(iteration());
                }
            })
        });
    }

    /// `run` performs a number of iterations, and returns the sum of what it has [measured](measure).
    #[expect(clippy::print_stdout, reason = "the script reads it")]
    pub(crate) fn bench_custom(
        &mut self,
        variant: &str,
        size: u64,
        run: &mut dyn FnMut(u64) -> Duration,
    ) {
        if let Some(group) = &mut self.timed {
            group.bench_function(BenchmarkId::new(variant, size), |b| {
                b.iter_custom(&mut *run)
            });
            return;
        }
        let rounds = COUNTED / self.elements;
        // The first run lets the collections reach their final capacity, and the script skips its count.
        count(&mut || run(rounds));
        count(&mut || run(rounds));
        println!("{}/{variant}/{size} {}", self.name, rounds * self.elements);
    }
}

/// Callgrind writes its count after this function.
#[inline(never)]
fn count(run: &mut dyn FnMut() -> Duration) {
    black_box(run());
}

pub(crate) fn measure(work: &mut dyn FnMut()) -> Duration {
    let start = now();
    collect(work);
    start.elapsed()
}

/// Callgrind counts only within this function.
#[inline(never)]
fn collect(work: &mut dyn FnMut()) {
    work();
    // A tail call would leave the function early.
    black_box(());
}

#[expect(clippy::disallowed_methods, reason = "benches read the clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

//! Benchmarks of `nacp-net`. Both ends of a connection run on one thread, so the times include both.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the benchmark")]

use std::fs;
use std::hint::black_box;
use std::path::Path;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use nacp_net::{MemoryTransport, SocketUrl, Sockets, Stages, Target, Tls, Transport};
use tempfile::TempDir;
use tokio::runtime::Builder;

/// One certificate serves as CA, server and client, so both sides authenticate.
fn tls(folder: &Path) -> Tls {
    let issued = rcgen::generate_simple_self_signed(["app".to_owned()]).unwrap();
    fs::write(folder.join("ca.pem"), issued.cert.pem()).unwrap();
    fs::write(folder.join("app.pem"), issued.cert.pem()).unwrap();
    fs::write(folder.join("app.key"), issued.signing_key.serialize_pem()).unwrap();
    Tls::from_folder(folder, "app")
}

fn connect(criterion: &mut Criterion) {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let folder = TempDir::new().unwrap();
    let (sockets, stages) = (
        Sockets::default().tls(tls(folder.path())),
        Stages::default(),
    );
    let mut group = criterion.benchmark_group("net/connect");
    group.throughput(Throughput::Elements(1));
    let mut measure = |name: &str, transport: &dyn Transport, address: &str| {
        let mut listener = runtime.block_on(transport.listen(address)).unwrap();
        let target: Target = format!("app@{}", listener.local_address()).parse().unwrap();
        let mut connect = async || {
            let dial = async { transport.dial(&target, &stages).await.unwrap() };
            tokio::join!(listener.accept(), dial)
        };
        group.bench_function(name, |bencher| bencher.iter(|| runtime.block_on(connect())));
    };
    measure("memory", &MemoryTransport::new(), "app");
    #[cfg(unix)]
    measure(
        "unix",
        &sockets,
        &format!("unix:{}/socket", folder.path().display()),
    );
    for scheme in ["tcp", "ws", "tls", "wss"] {
        measure(scheme, &sockets, &format!("{scheme}://127.0.0.1:0"));
    }
}

fn parse(criterion: &mut Criterion) {
    criterion.bench_function("net/parse/target", |bencher| {
        bencher.iter(|| {
            let target: Target = black_box("tls://gateway@example.org:7420").parse().unwrap();
            target.address().parse::<SocketUrl>().unwrap()
        });
    });
}

criterion_group!(benches, connect, parse);
criterion_main!(benches);

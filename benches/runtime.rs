//! The driver's cost per call and per job, over an in-memory connection on one thread.
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the benchmark")]

use std::sync::Arc;

use criterion::{Criterion, criterion_group, criterion_main};
use nacp_jobs::{Endpoint, Outcome, Submission};
use nacp_link::{Answer, Config, Node, Request, Settlement};
use nacp_net::{MemoryTransport, Transport};
use nacp_proto::{AppId, Entry, Headers, Payload, RequestKind};
use nacp_runtime::{Driver, Handler, Invocation, Options, Registration, now, wall_clock};

struct Echo;

impl Handler for Echo {
    async fn call(&self, _: Invocation, argument: Payload) -> Answer {
        Answer::ok(argument)
    }
}

fn start(app: &str, seed: u8, network: &MemoryTransport) -> Arc<Driver> {
    let node = Node::new(
        Config::new(AppId::new(app).unwrap()),
        now(),
        0.0,
        [seed; 32],
    )
    .unwrap();
    let endpoint = Endpoint::new(node, nacp_jobs::Config::default(), now(), wall_clock());
    let entry = Entry {
        name: "echo".into(),
        ..Entry::default()
    };
    let handlers = [RequestKind::Ability, RequestKind::Event]
        .map(|kind| Registration::new(kind, entry.clone(), Echo));
    Driver::start(
        endpoint,
        handlers.into(),
        Options::new(Arc::new(network.clone()), &[]),
    )
}

fn round_trips(criterion: &mut Criterion) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let (client, to) = runtime.block_on(async {
        let network = MemoryTransport::new();
        start("server", 1, &network).accept_from(network.listen("here").await.unwrap());
        let client = start("client", 2, &network);
        let to = client
            .connect("server@here".parse().unwrap(), client.dial_options())
            .await
            .unwrap();
        (client, to)
    });
    let request = |kind| Request {
        to: to.clone(),
        kind,
        target: "echo".into(),
        payload: Payload::byte_string(&[0; 64][..]),
        limit: None,
        key: None,
        headers: Headers::default(),
    };
    criterion.bench_function("runtime/call", |bencher| {
        bencher.iter(|| {
            let settlement = runtime.block_on(client.request(request(RequestKind::Ability)));
            assert!(matches!(settlement, Settlement::Answered(answered) if answered.response.outcome.is_ok()));
        });
    });
    criterion.bench_function("runtime/job", |bencher| {
        bencher.iter(|| {
            let outcome = runtime.block_on(async {
                client
                    .submit(Submission::new(request(RequestKind::Event)))
                    .await
                    .unwrap()
                    .outcome()
                    .await
            });
            assert!(matches!(outcome, Some(Outcome::Response { outcome, .. }) if outcome.is_ok()));
        });
    });
}

criterion_group!(benches, round_trips);
criterion_main!(benches);

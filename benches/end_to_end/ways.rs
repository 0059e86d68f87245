//! Compares plain TCP, mutual TLS and Unix sockets.

use criterion::{Criterion, Throughput};
use nacp::NApp;
use nacp::connection::{Reconnect, Tls};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType};

use crate::{in_turn, measure, payload, runtime};

pub(crate) fn ways(c: &mut Criterion) {
    let folder = std::env::temp_dir().join(format!("nacp-bench-ways-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let tls = certificates(&folder);
    let (near, far) = (runtime(), runtime());
    let server = far.block_on(async {
        NApp::builder("server")
            .tls(tls("server"))
            .listen("127.0.0.1:0")
            .listen("tls://127.0.0.1:0")
            .listen(format!("unix:{}", folder.join("server.sock").display()))
            .ability_raw("echo", async |_, payload| Ok(payload))
            .start()
            .await
            .unwrap()
    });
    for (way, address) in ["tcp", "tls", "unix"].iter().zip(server.listen_addresses()) {
        let target = format!("server@{address}");
        let client = NApp::builder(*way).tls(tls(way)).reconnect(Reconnect::OFF);
        let client = near.block_on(client.start()).unwrap();
        let mut group = c.benchmark_group(format!("end_to_end/ways/{way}"));
        group.bench_function("connect", |b| {
            b.iter_custom(|count| {
                let (client, target) = (client.clone(), target.clone());
                measure(&near, async move {
                    let meet = || async {
                        client.connect(&target).await.unwrap();
                        client.disconnect("server").await.unwrap();
                    };
                    in_turn(count, meet).await
                })
            });
        });
        near.block_on(async { client.connect(&target).await.unwrap() });
        for len in [64, 1 << 20] {
            group.throughput(Throughput::Bytes(len as u64));
            group.bench_function(format!("echo/{len}"), |b| {
                b.iter_custom(|count| {
                    let client = client.clone();
                    let echo = move || client.request_raw("server", "echo", payload(len));
                    measure(&near, async move { in_turn(count, echo).await })
                });
            });
        }
        group.finish();
    }
    let _ = std::fs::remove_dir_all(&folder);
}

/// An authority, and certificates for those that meet; what each of them has.
fn certificates(folder: &std::path::Path) -> impl Fn(&str) -> Tls {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    let ca = authority.self_signed(&key).unwrap();
    std::fs::write(folder.join("ca.pem"), ca.pem()).unwrap();
    let issuer = Issuer::new(authority, key);
    for name in ["server", "tcp", "tls", "unix"] {
        let mut params = CertificateParams::default();
        let uri = Tls::uri_of(&nacp::AppId::new(name).unwrap());
        params.subject_alt_names = vec![SanType::URI(uri.try_into().unwrap())];
        let key = KeyPair::generate().unwrap();
        let signed = params.signed_by(&key, &issuer).unwrap();
        std::fs::write(folder.join(format!("{name}.pem")), signed.pem()).unwrap();
        std::fs::write(folder.join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
    let folder = folder.to_owned();
    move |name| Tls::from_folder(&folder, name)
}

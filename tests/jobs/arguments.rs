//! Invariant 11: equal values are the same argument.

use std::collections::HashMap;

use nacp::{Builder, JobContext, NApp, Payload};

use crate::cluster::{Cluster, Outcome, pass, result};
use crate::work::key;

in_each_topology! {
    arguments_are_compared_by_value,
    the_order_of_a_large_hash_map_makes_no_difference,
}

/// Returns whether `second` joins the job that `first` started, both while it runs and as a restored outcome.
async fn is_same(cluster: &mut Cluster, caller: &NApp, first: Payload, second: Payload) -> bool {
    let slow = |builder: Builder| {
        builder.job_raw("slow", async |_: JobContext, _: Payload| {
            pass(5.0).await;
            Ok(Payload::new(&7)?)
        })
    };
    cluster.disk("a").state().entries.clear();
    cluster.worker_with("a", slow).await;
    let running = caller
        .run_raw("a", "slow", first)
        .key("same")
        .await
        .unwrap();
    running.accepted().await.unwrap();
    let joins = async || {
        let mut job = caller
            .run_raw("a", "slow", second.clone())
            .key("same")
            .await
            .unwrap();
        match job.response::<u32>().await {
            Ok(value) => {
                assert_eq!((value, job.is_joined()), (7, Some(true)));
                true
            }
            Err(error) => {
                assert_eq!(error.why(), Some("key-in-use"));
                false
            }
        }
    };
    let is_same = joins().await;
    assert_eq!(result(running).await, Ok(7));
    cluster.crash("a").await;
    cluster.worker_with("a", slow).await;
    assert_eq!(joins().await, is_same);
    cluster.crash("a").await;
    is_same
}

async fn arguments_are_compared_by_value(cluster: &mut Cluster) -> Outcome {
    let cases: [(&[u8], &[u8], bool); 10] = [
        // {fps: 30.0} as Rust and JavaScript encode it.
        (
            b"\xa1\x63fps\xf9\x4f\x80",
            b"\xb9\x00\x01\x63fps\x18\x1e",
            true,
        ),
        // 30 and its big integer; 1.5 in two widths.
        (b"\x18\x1e", b"\xc2\x41\x1e", true),
        (b"\xf9\x3e\x00", b"\xfb\x3f\xf8\0\0\0\0\0\0", true),
        // An indefinite length; tag 64; null and undefined.
        (b"\x82\x01\x02", b"\x9f\x01\x02\xff", true),
        (b"\x41x", b"\xd8\x40\x41x", true),
        (b"\x81\xf6", b"\x81\xf7", true),
        // Array order; bytes and text; swapped map values; 2^53 + 1 and its nearest float.
        (b"\x82\x01\x02", b"\x82\x02\x01", false),
        (b"\x41x", b"\x61x", false),
        (b"\xa2\x01\x02\x03\x04", b"\xa2\x01\x04\x03\x02", false),
        (
            b"\x1b\0\x20\0\0\0\0\0\x01",
            b"\xfb\x43\x40\0\0\0\0\0\0",
            false,
        ),
    ];
    let caller = cluster.caller("caller").await;
    for (first, second, expected) in cases {
        assert_eq!(
            is_same(
                cluster,
                &caller,
                Payload::from_cbor(first)?,
                Payload::from_cbor(second)?
            )
            .await,
            expected,
            "{first:x?} and {second:x?}"
        );
    }
    Ok(())
}

async fn the_order_of_a_large_hash_map_makes_no_difference(cluster: &mut Cluster) -> Outcome {
    let map = || Payload::new(&(0..1000).map(|id| (key(id), id)).collect::<HashMap<_, _>>());
    let (first, second) = (map()?, map()?);
    assert_ne!(first.as_cbor(), second.as_cbor());
    let caller = cluster.caller("caller").await;
    assert!(is_same(cluster, &caller, first, second).await);
    Ok(())
}

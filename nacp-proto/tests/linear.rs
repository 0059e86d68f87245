//! Parsers and printers take linear time.
//!
//! Each check compares one large input with many small ones of the same total size. It measures the CPU time of its own thread, so
//! neither the speed nor the load of the machine matters.
#![cfg(all(test, unix))]
#![expect(clippy::unwrap_used, reason = "a failed set-up fails the test")]

use std::collections::HashMap;
use std::hint::black_box;
use std::time::{Duration, Instant};

use bytes::{BufMut as _, Bytes};
use ciborium::Value;
use nacp_proto::{
    AppId, Body, Decl, Entry, FrameDecoder, FrameHeader, Message, MessageId, MsgId, Payload,
    PeerInfo, ReassemblyLimits, Response,
};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rustix::time::{ClockId, clock_gettime};

const SMALL: usize = 128;

/// The ratio of the sizes, which is also the slowdown of a quadratic algorithm.
const SCALE: usize = 128;

/// Allows for logarithmic factors and cache misses.
const MAX_SLOWDOWN: u32 = 8;

/// Differences below this are noise.
const RESOLUTION: Duration = Duration::from_millis(5);

/// Returns the least of three runs. In a virtual machine, a thread's clock also runs while the host serves its page faults.
fn cpu_time(work: impl Fn()) -> Duration {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let run = |_| {
        let start = now();
        work();
        now() - start
    };
    (0..3).map(run).min().unwrap()
}

fn is_linear<I, O>(input: impl Fn(usize) -> I, run: impl Fn(&I) -> O) -> bool {
    let (small, large) = (input(SMALL), input(SMALL * SCALE));
    let many = cpu_time(|| (0..SCALE).for_each(|_| drop(black_box(run(&small)))));
    cpu_time(|| drop(black_box(run(&large)))) <= many * MAX_SLOWDOWN + RESOLUTION
}

fn head(major: u8, argument: usize) -> Vec<u8> {
    [&[major << 5 | 26][..], &(argument as u32).to_be_bytes()].concat()
}

fn text(text: &str) -> Vec<u8> {
    [&head(3, text.len()), text.as_bytes()].concat()
}

fn map(n: usize, key: impl Fn(usize) -> Vec<u8>, value: &[u8]) -> Vec<u8> {
    let entries = (0..n).flat_map(|index| [&key(index), value].concat());
    head(5, n).into_iter().chain(entries).collect()
}

/// Builds CBOR of a size proportional to `n` around an arbitrary item.
type Shape = fn(usize, &[u8]) -> Vec<u8>;

const SHAPES: [(&str, Shape); 11] = [
    ("array", |n, item| [head(4, n), item.repeat(n)].concat()),
    ("indefinite array", |n, item| {
        [vec![0x9f], item.repeat(n), vec![0xff]].concat()
    }),
    ("deep array", |n, item| {
        [vec![0x81; 100], head(4, n), item.repeat(n)].concat()
    }),
    ("integer keys", |n, item| {
        map(n, |index| head(0, index), item)
    }),
    ("string keys", |n, item| {
        map(n, |index| text(&index.to_string()), item)
    }),
    ("repeated key", |n, item| map(n, |_| text("7"), item)),
    ("long key", |n, item| {
        map(1, |_| text(&"0".repeat(16 * n)), item)
    }),
    ("chunked string", |n, _| {
        [vec![0x7f], text("a").repeat(n), vec![0xff]].concat()
    }),
    ("big integer", |n, _| {
        [vec![0xc2], head(2, 16 * n), vec![9; 16 * n]].concat()
    }),
    ("padded integer", |n, _| {
        [vec![0xc2], head(2, 16 * n), vec![0; 16 * n]].concat()
    }),
    ("typed array", |n, _| {
        [vec![0xd8, 70], head(2, 4 * n), vec![1; 4 * n]].concat()
    }),
];

fn items() -> impl Strategy<Value = Vec<u8>> {
    let leaf = prop_oneof![
        any::<i64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        ".{0,4}".prop_map(Value::from),
    ];
    let tree = leaf.prop_recursive(2, 3, 2, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::Array),
            inner
                .clone()
                .prop_map(|value| Value::Map(vec![("k".into(), value)])),
            inner.prop_map(|value| Value::Tag(9, value.into())),
        ]
    });
    tree.prop_map(|value| Payload::new(&value).unwrap().as_cbor().to_vec())
}

fn message(body: Body) -> Message {
    let [from, to] = ["a", "b"].map(|name| AppId::new(name).unwrap());
    Message::new(id(0), from, to, body)
}

fn id(number: usize) -> MessageId {
    MessageId::sequenced(number as u64, 0)
}

fn encode_decode_and_print(message: &Message) -> String {
    format!(
        "{:?}",
        Message::decode(&message.encode().to_bytes()).unwrap()
    )
}

/// Frames of one byte each. An odd `stride` visits every offset, because `n` is a power of two.
fn fragments(n: usize, stride: usize) -> Vec<u8> {
    let frame = |index| {
        let header = FrameHeader::new(MsgId([1; 16]), (index * stride % n) as u32, n as u32, 1);
        header.unwrap().to_bytes().into_iter().chain([0])
    };
    (0..n).flat_map(frame).collect()
}

#[expect(clippy::disallowed_methods, reason = "std offers no other epoch")]
fn reassemble(mut frames: &[u8]) -> Result<Bytes, nacp_proto::FrameError> {
    let (mut decoder, now) = (
        FrameDecoder::new(ReassemblyLimits::default()),
        Instant::now(),
    );
    decoder.handle_registered();
    loop {
        if let Some(message) = decoder.poll_message(now)? {
            return Ok(message);
        }
        assert!(!frames.is_empty(), "the message is incomplete");
        let mut buffer = decoder.read_buf();
        let length = buffer.remaining_mut().min(frames.len());
        buffer.put_slice(frames.split_off(..length).unwrap());
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3,
        max_shrink_iters: 0,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "slow"]
    fn payloads_are_checked_decoded_and_encoded_in_linear_time(item in items()) {
        for (name, shape) in SHAPES {
            // Building an input takes longer than most of the checks.
            let inputs = HashMap::from([SMALL, SMALL * SCALE].map(|n| (n, Bytes::from(shape(n, &item)))));
            let cbor = |n: usize| inputs[&n].clone();
            let payload = |n| Payload::from_received(cbor(n)).unwrap();
            let response = |n| message(Body::Response(Response::ok(id(1), payload(n))));
            assert!(is_linear(cbor, |cbor| Payload::from_cbor(cbor.clone())), "{name}");
            assert!(is_linear(cbor, Message::decode), "{name}");
            assert!(is_linear(response, encode_decode_and_print), "{name}");
            assert!(is_linear(payload, Payload::to_value::<Value>), "{name}");
            assert!(is_linear(payload, Payload::decode::<HashMap<u32, Value>>), "{name}");
            assert!(is_linear(payload, Payload::decode::<Vec<u32>>), "{name}");
            assert!(is_linear(payload, Payload::decode::<u128>), "{name}");
            assert!(is_linear(payload, PeerInfo::from_payload), "{name}");
            assert!(is_linear(payload, |payload| payload.items().count()), "{name}");
            assert!(is_linear(payload, Payload::new), "{name}");
        }
    }

    #[test]
    fn names_declarations_and_acks_take_linear_time(name in ".{1,8}") {
        let names = |name: &String| format!("{:?}", (AppId::new(name), MessageId::new(name)));
        assert!(is_linear(|n| name.repeat(n), names));
        let subscribe = |n| message(Body::Subscribe { target_sub_name: name.repeat(n).into() });
        assert!(is_linear(subscribe, encode_decode_and_print));
        let ack = |n| message(Body::Ack { parent_id: id(0), more: (0..n).map(id).collect() });
        assert!(is_linear(ack, encode_decode_and_print));
        let entry = |index| Entry { name: format!("{name}{index}").into(), ..Entry::default() };
        let decl = |n| Decl { abilities: (0..n).map(entry).collect(), ..Decl::default() };
        let info = |n| PeerInfo::new(false, decl(n), None);
        assert!(is_linear(info, |info| PeerInfo::from_payload(&info.to_payload()).unwrap()));
    }

    #[test]
    fn fragments_are_reassembled_or_refused_in_linear_time(half in 0..SMALL * SCALE) {
        for stride in [1, SMALL * SCALE - 1, 2 * half + 1] {
            assert!(is_linear(|n| fragments(n, stride), |frames| reassemble(frames)), "{stride}");
        }
    }
}

#[test]
fn the_measurement_detects_a_quadratic_algorithm() {
    let pairs = |n: &usize| (0..n * n / 8).map(black_box).max();
    assert!(!is_linear(|n| n, pairs));
}

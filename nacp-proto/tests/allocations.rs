//! What encoding and decoding take from the heap.
//!
//! In a binary of its own, because the counting allocator writes to zeroed memory, of which a test in `codec` takes over a gigabyte.

#![expect(
    clippy::unwrap_used,
    reason = "what a test builds is good, or the test fails"
)]

use std::hint::black_box;

use allocation_counter::AllocationInfo;
use bytes::{Bytes, BytesMut};
use nacp_proto::{AppId, Body, Message, MessageId, Payload, RequestKind, Response};

/// Counts only this thread's allocations, because the harness and the other tests allocate too.
fn measure<T>(work: impl FnOnce() -> T) -> AllocationInfo {
    allocation_counter::measure(|| drop(black_box(work())))
}

/// How many blocks `work` takes from the heap.
fn blocks<T>(work: impl FnOnce() -> T) -> u64 {
    measure(work).count_total
}

/// How many bytes `work` allocates in all, which bounds its peak.
fn allocated<T>(work: impl FnOnce() -> T) -> usize {
    measure(work).bytes_total.try_into().unwrap()
}

fn message(body: Body) -> Message {
    let app = |name| AppId::new(name).unwrap();
    let id = MessageId::sequenced(1, 2);
    Message {
        time: Some(1.0),
        ..Message::new(id, app("bench-client"), app("bench-server"), body)
    }
}

fn request(payload: Payload) -> Message {
    message(Body::Request {
        kind: RequestKind::Ability,
        target: Some("echo".into()),
        payload,
        options: None,
    })
}

/// The messages that a call exchanges.
fn of_a_call() -> [Message; 3] {
    let id = || MessageId::sequenced(3, 4);
    let answer = Response {
        kind: Some(RequestKind::Ability),
        ..Response::ok(id(), Payload::null())
    };
    [
        request(Payload::byte_string(vec![7; 64])),
        message(Body::Response(answer)),
        message(Body::Ack {
            parent_id: id(),
            more: vec![],
        }),
    ]
}

#[test]
fn the_counters_count() {
    assert!(allocated(|| vec![0_u8; 1 << 20]) >= 1 << 20);
    assert_eq!(blocks(|| Box::new(5)), 1);
}

#[test]
fn encoding_into_room_and_decoding_allocate_nothing() {
    for message in of_a_call() {
        // The bytes, and the counter that shares them.
        assert_eq!(blocks(|| message.encode()), 2, "{message:?}");
        let mut out = BytesMut::with_capacity(message.encode().len() + 256);
        assert_eq!(blocks(|| message.encode_into(&mut out)), 0, "{message:?}");
        let bytes = message.encode().to_bytes();
        // The first share of a buffer makes its counter; a receiver's buffer has one already.
        let _shared = bytes.clone();
        assert_eq!(blocks(|| Message::decode(&bytes)), 0, "{message:?}");
    }
}

#[test]
fn a_large_payload_is_not_copied() {
    let large = Bytes::from(vec![7; 1 << 20]);
    assert!(allocated(|| request(Payload::byte_string(large.clone())).encode()) < 1024);
    let message = request(Payload::byte_string(large));
    let bytes = message.encode().to_bytes();
    assert!(allocated(|| message.encode()) < 1024);
    assert!(allocated(|| Message::decode(&bytes)) < 1024);
}

#[test]
fn t_01_memory_does_not_follow_declared_lengths() {
    let whole = request(Payload::null()).encode().to_bytes();
    let key = b"\x67payload";
    let at = whole
        .windows(key.len())
        .position(|window| window == key)
        .unwrap()
        + key.len();
    for major in [0x9b, 0xbb, 0x7b, 0x5b] {
        let item = [&[major][..], &u64::to_be_bytes(1 << 32)].concat();
        let as_payload = Bytes::from([&whole[..at], &item, &whole[at + 1..]].concat());
        assert!(allocated(|| Message::decode(&as_payload)) < 1024);
        assert!(allocated(|| Message::decode(&Bytes::from(item.clone()))) < 1024);
        assert!(allocated(|| Payload::from_cbor(item.clone())) < 1024);
    }
    let deep = Bytes::from([&whole[..at], &[0x81; 100_000], &whole[at..]].concat());
    assert!(allocated(|| Message::decode(&deep)) < 1024);
}

/// Returns how many times larger than its encoding a list of these items is once it is decoded.
#[cfg(target_pointer_width = "64")]
fn growth<T: serde::de::DeserializeOwned>(item: &[u8]) -> u64 {
    let item = Payload::from_cbor(item.to_vec()).unwrap();
    let list = Payload::array(&vec![item; 4096]);
    let mut decoded = None;
    let held = allocation_counter::measure(|| decoded = Some(list.decode::<Vec<T>>().unwrap()));
    (held.bytes_current as f64 / list.len() as f64).round() as u64
}

/// The guide's section on memory quotes these.
#[test]
#[cfg(target_pointer_width = "64")]
fn a_decoded_argument_is_as_much_larger_as_its_smallest_items_allow() {
    #[derive(serde::Deserialize)]
    #[expect(dead_code, reason = "only its size matters")]
    struct Filter {
        name: Option<String>,
        city: Option<String>,
        street: Option<String>,
        country: Option<String>,
    }
    let long_text = Payload::new(&"x".repeat(1000)).unwrap();
    assert_eq!(growth::<String>(long_text.as_cbor()), 1);
    assert_eq!(growth::<u64>(&[0x00]), 8);
    assert_eq!(growth::<String>(&[0x60]), 24);
    assert_eq!(growth::<Filter>(&[0xa0]), 96);
    // `{"": 0}`, for which a map allocates a whole node.
    let per_byte =
        growth::<std::collections::BTreeMap<String, serde_json::Value>>(&[0xa1, 0x60, 0x00]);
    assert!((200..400).contains(&per_byte), "{per_byte}");
}

//! Recorded responses of NASDK that exceed our limits or have `undefined` fields (specification, 3.1.11 and 3.2.4).

use std::time::Instant;

use bytes::Bytes;
use nacp_proto::{
    Body, ChunkSize, Chunker, Decl, Decoded, Excess, FrameDecoder, FrameError, Message, MsgId,
    Payload, ReassemblyLimits, RequestKind,
};
use serde::Deserialize;

use crate::support::{good, id, request};

fn recorded(name: &str) -> Bytes {
    let mut lines = include_str!("../vectors/foreign-responses.txt").lines();
    let line = lines.find_map(|line| line.strip_prefix(name)).unwrap();
    hex::decode(line.trim()).unwrap().into()
}

#[track_caller]
fn assert_exceeds(decoded: Option<Decoded>, excess: Excess, request: &str) {
    let Some(Decoded::Malformed(malformed)) = decoded else {
        panic!("{decoded:?} is not malformed");
    };
    assert_eq!(
        (malformed.excess, malformed.parent_id, malformed.kind),
        (Some(excess), Some(id(request)), Some(RequestKind::Ability))
    );
    assert_eq!(malformed.envelope.from.as_str(), "server");
}

fn frames(message: &Bytes, chunk: usize) -> Vec<Vec<u8>> {
    let chunker = Chunker::new(message.clone().into(), MsgId([1; 16])).unwrap();
    let frames = chunker.frames(ChunkSize::new(chunk as _).unwrap());
    frames
        .map(|it| [&it.header.to_bytes()[..], &it.body.to_bytes()].concat())
        .collect()
}

/// Returns the messages of a stream whose limit is 500 bytes, and the most bytes that were held.
#[expect(
    clippy::disallowed_methods,
    reason = "std has no other way to make an instant"
)]
fn receive(stream: &[u8], read: usize) -> Result<(Vec<Bytes>, usize), FrameError> {
    let mut decoder = FrameDecoder::new(ReassemblyLimits::default().max_message_bytes(500));
    decoder.handle_registered();
    decoder.abridge_above(Some(u64::MAX));
    let (mut messages, mut held) = (Vec::new(), 0);
    for bytes in stream.chunks(read) {
        decoder.handle_read(bytes);
        while let Some(message) = decoder.poll_message(Instant::now())? {
            messages.push(message);
        }
        held = held.max(decoder.held_bytes());
    }
    Ok((messages, held))
}

#[test]
fn a_response_that_nests_too_deep_names_its_request() {
    assert_exceeds(
        Message::decode(&recorded("deep")).ok(),
        Excess::Depth,
        "deep",
    );
}

#[test]
fn a_response_that_is_too_large_names_its_request_and_the_next_message_is_whole() {
    let next = request(Payload::null()).encode().to_bytes();
    for (chunk, read) in [(33, 1), (96, 7), (1 << 20, 100), (1 << 20, 4096)] {
        let stream = [frames(&recorded("large"), chunk), frames(&next, chunk)].concat();
        let (messages, _) = receive(&stream.concat(), read).unwrap();
        assert!(Message::decode(&messages[0]).is_err());
        assert_exceeds(
            Message::decode_abridged(&messages[0]),
            Excess::Size,
            "large",
        );
        assert_eq!((messages.len(), &messages[1]), (2, &next));
    }
}

#[test]
fn only_the_ends_of_such_a_message_are_held_and_its_payload_cannot_pose_as_its_meta() {
    let mut response = good(&recorded("large"));
    let decoy = b"\x64meta\xa1\x68parentId\x65other".repeat(100_000);
    if let Body::Response(response) = &mut response.body {
        response.payload = Payload::byte_string(decoy);
    }
    for chunk in [64 << 10, 100 << 20] {
        let stream = frames(&response.encode().to_bytes(), chunk).concat();
        let (messages, held) = receive(&stream, 4096).unwrap();
        assert_eq!(held, 8192);
        assert_exceeds(
            Message::decode_abridged(&messages[0]),
            Excess::Size,
            "large",
        );
    }
}

#[test]
fn its_frames_must_arrive_in_order() {
    let mut frames = frames(&recorded("large"), 96);
    frames.swap(0, 1);
    assert_eq!(
        receive(&frames.concat(), 100),
        Err(FrameError::MessageTooLarge { limit: 500 })
    );
}

#[test]
fn an_undefined_description_is_absent() {
    let response = good(&recorded("introduce"));
    let decl: Decl = response.body.payload().unwrap().decode().unwrap();
    let described = |at: usize| (&*decl.abilities[at].name, &*decl.abilities[at].description);
    assert_eq!(
        [described(0), described(6)],
        [("echo", ""), ("subscriptions", "Counts them")]
    );
}

#[test]
fn an_undefined_field_takes_its_default_and_null_does_not() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Order {
        #[serde(default)]
        a: u32,
        b: u32,
    }
    let decode = |cbor: &'static [u8]| Payload::from_cbor(cbor).unwrap().decode::<Order>().ok();
    assert_eq!(
        decode(b"\xa2\x61a\xf7\x61b\x02"),
        Some(Order { a: 0, b: 2 })
    );
    assert_eq!(
        decode(b"\xbf\x61b\x02\x61a\xf7\xff"),
        Some(Order { a: 0, b: 2 })
    );
    assert_eq!(decode(b"\xa2\x61a\xf6\x61b\x02"), None);
    assert_eq!(decode(b"\xa2\x61a\x01\x61b\xf7"), None);
}

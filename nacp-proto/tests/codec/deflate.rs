//! The units of a compressed connection (specification, section 2.1).
#![cfg(feature = "deflate")]

use bytes::{Buf, BufMut};
use nacp_proto::{
    Account, Deflater, FrameDecoder, FrameError, Framing, Inflater, ReassemblyLimits,
};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

// These come from zlib, not from this crate's compressor.
const FIRST: &str = "0019a7fcd5c82b28cd2dd03557284a4d4c29563032d4330500";
const SECOND: &str = "000c3ef584722b4013300300";
const EMPTY: &str = "0008000000000300";
const ZEROS_16_384: &str =
    "0027ab54d286edc13101000000c2a0f54f6d0c1fa000000000000000000000000000000080b701";
const ZEROS_16_385: &str =
    "0027d6729d4aedc13101000000c2a0f54f6d0c1fa000000000000000000000000000000080bb01";

/// Returns what a stream inflates to, and how it ends.
fn inflate(stream: &[u8]) -> (Vec<u8>, Result<(), FrameError>) {
    let (mut inflater, mut plain) = (Inflater::new(stream, &Account::default()), Vec::new());
    loop {
        let unit = inflater.poll_unit();
        plain.put(inflater.plain());
        match unit {
            Ok(Some(_)) => {}
            Ok(None) => return (plain, inflater.handle_end()),
            Err(fault) => return (plain, Err(fault)),
        }
    }
}

fn bytes(units: &[&str]) -> Vec<u8> {
    hex::decode(units.concat()).unwrap()
}

#[test]
fn the_example_of_the_specification_inflates() {
    let expected = b"pump-7 reads 21.5pump-7 reads 21.6".to_vec();
    assert_eq!(inflate(&bytes(&[FIRST, SECOND])), (expected, Ok(())));
}

#[test]
fn a_unit_cannot_refer_to_another_connection() {
    // This leaves the text in the shared decompressor, and the checksum of the second unit fits it.
    inflate(&bytes(&[FIRST])).1.unwrap();
    assert_eq!(
        inflate(&bytes(&[SECOND])),
        (Vec::new(), Err(FrameError::CorruptUnit))
    );
}

#[test]
fn a_units_size_does_not_depend_on_another_connection() {
    // zlib-rs hashes the byte behind the dictionary, and would then miss the match that continues with that byte.
    let units_beside = |secret: u8| {
        let (mut deflater, mut units) = (Deflater::default(), Vec::new());
        for plain in [&b".XYZa12345678....XYZ"[..], b"-XYZa12345678"] {
            Deflater::default().push_unit(&[secret; 200], &mut Vec::new());
            deflater.push_unit(plain, &mut units);
        }
        units
    };
    assert_eq!(units_beside(b'a'), units_beside(b'b'));
}

#[test]
fn a_unit_inflates_to_between_1_and_16_384_bytes() {
    assert_eq!(inflate(&bytes(&[ZEROS_16_384])), (vec![0; 16_384], Ok(())));
    for unit in [EMPTY, ZEROS_16_385] {
        assert_eq!(
            inflate(&bytes(&[unit])),
            (Vec::new(), Err(FrameError::CorruptUnit))
        );
    }
}

#[test]
fn a_size_outside_the_limits_is_refused_before_its_bytes_arrive() {
    for (size, end) in [
        (5_u16, FrameError::CorruptUnit),
        (6, FrameError::Truncated),
        (17_408, FrameError::Truncated),
        (17_409, FrameError::CorruptUnit),
    ] {
        assert_eq!(inflate(&size.to_be_bytes()).1, Err(end), "{size}");
    }
}

#[test]
fn bytes_behind_a_units_stream_are_refused() {
    let mut unit = bytes(&[FIRST, "00"]);
    unit[1] += 1;
    assert_eq!(inflate(&unit), (Vec::new(), Err(FrameError::CorruptUnit)));
}

#[test]
fn no_changed_bit_yields_a_wrong_byte() {
    let stream = bytes(&[FIRST, SECOND]);
    let (good, _) = inflate(&stream);
    for bit in 0..8 * stream.len() {
        let mut changed = stream.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        let (plain, end) = inflate(&changed);
        // The padding of a unit's last byte means nothing.
        assert!(good.starts_with(&plain), "bit {bit}");
        assert_eq!(end.is_ok(), plain == good, "bit {bit}");
    }
}

#[test]
fn an_incomplete_unit_is_charged_and_counts_as_progress_once() {
    let (account, unit) = (Account::default(), bytes(&[FIRST]));
    let mut inflater = Inflater::new(&[], &account);
    let mut read = |bytes: &[u8]| {
        inflater.read_buf().put_slice(bytes);
        while inflater.poll_unit().unwrap().is_some() {
            let plain = inflater.plain();
            plain.advance(plain.remaining());
        }
        (inflater.rest(), account.used())
    };
    assert_eq!(read(&unit[..10]), (10, 10));
    assert_eq!(read(&[]), (0, 10));
    assert_eq!(read(&unit[10..12]), (2, 12));
    assert_eq!(read(&[&unit[12..], &unit[..3]].concat()), (3, 3));
    assert_eq!(read(&unit[3..]), (0, 0));
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "std has no other way to an Instant"
)]
fn a_decoder_passes_only_the_mark_that_it_expects() {
    let now = std::time::Instant::now();
    let decoder = || FrameDecoder::new(ReassemblyLimits::default());
    let refused = Err(FrameError::BadMagic { magic: 0xdf });

    let mut plain = decoder();
    plain.handle_read(&Framing::MARK);
    assert_eq!(plain.poll_message(now), refused);

    let mut switching = decoder().stopping_at_mark();
    switching.handle_read(&[&Framing::MARK[..], &bytes(&[FIRST])].concat());
    assert_eq!(switching.poll_message(now), Ok(None));
    let mut inflater = switching.take_after_mark().unwrap();
    assert_eq!(inflater.poll_unit(), Ok(Some(FIRST.len() / 2)));
    switching.handle_read(&Framing::MARK);
    assert_eq!(switching.poll_message(now), refused);
}

/// Random bytes, or a run of one short pattern.
fn piece() -> impl Strategy<Value = Vec<u8>> {
    let random = |len| prop::collection::vec(any::<u8>(), len);
    let run = (random(1..40), 1..2_000_usize).prop_map(|(pattern, times)| pattern.repeat(times));
    prop_oneof![random(1..100), random(16_000..17_000), run]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_bytes_inflate_to_themselves(pieces in prop::collection::vec(piece(), 1..12)) {
        let (mut deflater, mut stream) = (Deflater::default(), Vec::new());
        for mut rest in pieces.iter().map(Vec::as_slice) {
            while !rest.is_empty() {
                rest = &rest[deflater.push_unit(rest, &mut stream)..];
            }
        }
        prop_assert!(inflate(&stream) == (pieces.concat(), Ok(())));
    }
}

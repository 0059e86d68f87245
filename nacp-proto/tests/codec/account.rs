//! Memory held for a peer stays charged to it until it is freed (specification, section 6).

use std::time::Instant;

use bytes::{BufMut, Bytes};
use nacp_proto::{Account, FrameDecoder, FrameHeader, MsgId, ReassemblyLimits};

#[expect(
    clippy::disallowed_methods,
    reason = "std has no other way to make an instant"
)]
fn now() -> Instant {
    Instant::now()
}

/// Feeds a frame that begins a message of `total` bytes, and returns the message if that is all of it.
fn feed(decoder: &mut FrameDecoder, total: u32, body: &[u8]) -> Option<Bytes> {
    let header = FrameHeader::new(MsgId([1; 16]), 0, total, body.len() as u32).unwrap();
    let mut stream = Bytes::from([&header.to_bytes(), body].concat());
    let mut message = None;
    while !stream.is_empty() {
        let mut room = decoder.read_buf();
        let read = stream.split_to(stream.len().min(room.remaining_mut()));
        room.put(read);
        let next = decoder.poll_message(now()).unwrap();
        message = message.or(next);
    }
    message
}

fn decoder(account: &Account) -> FrameDecoder {
    let mut decoder = FrameDecoder::new(ReassemblyLimits::default());
    decoder.handle_registered();
    decoder.charge_to(account);
    decoder
}

#[test]
fn a_slice_of_a_message_costs_the_memory_in_which_it_lies() {
    let account = Account::default();
    let mut decoder = decoder(&account);
    let payload = feed(&mut decoder, 10, b"0123456789").unwrap().slice(8..);
    drop(decoder);
    assert_eq!(account.used(), 4096, "the buffer of one read");
    drop(payload);
    assert_eq!(account.used(), 0);
}

#[test]
fn a_large_message_is_charged_while_it_comes_and_while_it_is_held() {
    let account = Account::default();
    let mut decoder = decoder(&account);
    let large = vec![7; 3 << 20];
    assert_eq!(feed(&mut decoder, 4 << 20, &large), None);
    decoder.rest();
    assert_eq!(account.used(), 3 << 20);

    let header = FrameHeader::new(MsgId([1; 16]), 3 << 20, 4 << 20, 0).unwrap();
    decoder.read_buf().put_slice(&header.to_bytes());
    assert_eq!(decoder.poll_message(now()), Ok(None));
    let other = Account::default();
    decoder.charge_to(&other);
    decoder.rest();
    assert_eq!((account.used(), other.used()), (0, 3 << 20));
}

#[test]
fn a_detached_slice_shares_the_buffer_and_not_the_charge() {
    let whole = Account::default();
    let sent = vec![7; 2 << 20];
    let message = feed(&mut decoder(&whole.part()), 2 << 20, &sent).unwrap();
    assert!(whole.detach(&sent).is_none(), "another buffer");
    assert!(whole.detach(&message[..1000]).is_none(), "a small part");
    let detached = whole.part().detach(&message[100..]).unwrap();
    assert_eq!(detached.as_ptr_range(), message[100..].as_ptr_range());
    assert_eq!(whole.used(), 2 << 20);
    drop(message);
    assert_eq!(whole.used(), 0);
    assert!(detached.is_unique());
}

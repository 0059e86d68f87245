//! CBOR heads in their shortest forms.

use bytes::{BufMut, BytesMut};

pub(crate) const UNSIGNED: u8 = 0x00;
pub(crate) const NEGATIVE: u8 = 0x20;
pub(crate) const BYTES: u8 = 0x40;
pub(crate) const TEXT: u8 = 0x60;
pub(crate) const ARRAY: u8 = 0x80;
pub(crate) const MAP: u8 = 0xa0;
pub(crate) const TAG: u8 = 0xc0;
pub(crate) const NULL: u8 = 0xf6;

/// The longest head.
pub(crate) const MAX_HEAD: usize = 9;

#[inline]
pub(crate) fn head(out: &mut impl BufMut, major: u8, argument: u64) {
    if argument < 24 {
        out.put_u8(major | argument as u8);
    } else {
        long_head(out, major, argument);
    }
}

/// Apart from [`head`], so that the head of a field's name compiles to one store.
fn long_head(out: &mut impl BufMut, major: u8, argument: u64) {
    match argument {
        0..=0xff => out.put_slice(&[major | 24, argument as u8]),
        0x100..=0xffff => put::<2, 3>(out, major | 25, (argument as u16).to_be_bytes()),
        0x1_0000..=0xffff_ffff => put::<4, 5>(out, major | 26, (argument as u32).to_be_bytes()),
        _ => put::<8, 9>(out, major | 27, argument.to_be_bytes()),
    }
}

/// Appends a head of `LEN` bytes with one check of the capacity.
#[inline]
fn put<const N: usize, const LEN: usize>(out: &mut impl BufMut, first: u8, argument: [u8; N]) {
    let mut head = [first; LEN];
    head[1..].copy_from_slice(&argument);
    out.put_slice(&head);
}

#[inline]
pub(crate) fn text(out: &mut impl BufMut, text: impl AsRef<[u8]>) {
    let text = text.as_ref();
    head(out, TEXT, text.len() as u64);
    out.put_slice(text);
}

#[inline]
pub(crate) fn boolean(out: &mut impl BufMut, value: bool) {
    out.put_u8(0xf4 | u8::from(value));
}

/// Always the 64-bit form.
#[inline]
pub(crate) fn float(out: &mut impl BufMut, value: f64) {
    put::<8, 9>(out, 0xfb, value.to_be_bytes());
}

/// 16 bytes as a text of 32 lower-case hex digits.
pub(crate) fn hex(out: &mut BytesMut, bytes: &[u8; 16]) {
    let mut buffer = [0; 32];
    text(
        out,
        uuid::Uuid::from_bytes(*bytes)
            .simple()
            .encode_lower(&mut buffer),
    );
}

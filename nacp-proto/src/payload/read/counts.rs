//! What types have done during a pass. It shows whether a pass may have succeeded with a wrong value: a flattened `Option` or an
//! untagged enum discards an error, and continues with `None` or another variant.

use std::cell::Cell;

use super::refusal;

/// The counts wrap.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) errors: u32,
    /// Errors for addresses in the binary form, which serde's buffer cannot read.
    pub(super) addresses: u32,
    /// Errors for positive integers that travel as floats, from a visitor that may take them as signed.
    pub(super) wide_integers: u32,
    /// Items other than text whose type was told that they are readable. They may be in the binary form.
    pub(super) doubts: u32,
    /// Dates that serde's buffer has been given as milliseconds.
    pub(super) dates: u32,
    /// Numbers that an `EpochMillis` has taken.
    pub(super) millis: u32,
}

thread_local! {
    /// serde gives neither the code that creates an error nor a type behind its buffer access to the reader.
    static COUNTS: Cell<Counts> = const {
        Cell::new(Counts { errors: 0, addresses: 0, wide_integers: 0, doubts: 0, dates: 0, millis: 0 })
    };
}

impl Counts {
    #[inline]
    pub(super) fn now() -> Self {
        COUNTS.get()
    }

    pub(super) fn since(before: Self) -> Self {
        let now = Self::now();
        Self {
            errors: now.errors.wrapping_sub(before.errors),
            addresses: now.addresses.wrapping_sub(before.addresses),
            wide_integers: now.wide_integers.wrapping_sub(before.wide_integers),
            doubts: now.doubts.wrapping_sub(before.doubts),
            dates: now.dates.wrapping_sub(before.dates),
            millis: now.millis.wrapping_sub(before.millis),
        }
    }
}

fn count(field: fn(&mut Counts) -> &mut u32) {
    let mut counts = Counts::now();
    let count = field(&mut counts);
    *count = count.wrapping_add(1);
    COUNTS.set(counts);
}

pub(super) fn count_error(message: &str) {
    count(|it| &mut it.errors);
    let expected = message.strip_prefix("invalid type: map, expected ");
    if matches!(expected, Some("IP address" | "socket address")) {
        count(|it| &mut it.addresses);
    } else if refusal::may_want_signed(message) {
        count(|it| &mut it.wide_integers);
    }
}

pub(super) fn count_doubt() {
    count(|it| &mut it.doubts);
}

pub(super) fn count_date() {
    count(|it| &mut it.dates);
}

pub(in crate::payload) fn count_millis() {
    count(|it| &mut it.millis);
}

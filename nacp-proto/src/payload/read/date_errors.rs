//! Notices that a date's text has reached a type that wants its milliseconds.

use std::cell::Cell;

thread_local! {
    /// serde gives the code that creates an error no access to the reader. The count wraps.
    static MILLIS_WANTED: Cell<u32> = const { Cell::new(0) };
}

/// Returns how often this thread has given a date's text to what may be an `EpochMillis`. If serde has discarded that error, the
/// value has a wrong `None` or variant.
pub(super) fn millis_wanted() -> u32 {
    MILLIS_WANTED.get()
}

/// Observes each error message as it is created.
pub(super) fn observe(message: &str) {
    let quoted = message.strip_suffix("Z\", expected i64");
    // The end of every text from `iso_date`.
    let is_date = quoted
        .and_then(|it| it.as_bytes().last_chunk())
        .is_some_and(|time| matches!(time, [b'T', _, _, b':', _, _, b':', _, _, b'.', _, _, _]));
    if is_date {
        MILLIS_WANTED.set(millis_wanted().wrapping_add(1));
    }
}

//! Alarms for figures that are recorded rather than promised, such as the memory of an idle link.

/// Prints a figure, and fails if it is over 15 % above its record. A commit may move a record if it gives the reason.
#[track_caller]
#[expect(clippy::print_stdout, reason = "`--nocapture` shows the figures")]
pub fn check_record(what: &str, measured: usize, record: usize) {
    println!("{what}: {measured}, recorded {record}");
    assert!(measured > 0, "{what}: nothing was measured");
    assert!(
        100 * measured <= 115 * record,
        "{what}: {measured} is over 15 % above the record of {record}"
    );
}

//! What the text of a cell looks like. That only decides what to ask the user: a cell's value is always its text.

/// Returns whether a trimmed text is a number in any notation, or a date or a time in digits.
pub(super) fn is_number(text: &str) -> bool {
    has_digit(text) && (!text.contains(char::is_alphabetic) || text.parse::<f64>().is_ok())
}

pub(super) fn has_digit(text: &str) -> bool {
    text.contains(char::is_numeric)
}

/// Returns whether a trimmed text stands for no value.
pub(super) fn is_missing(text: &str) -> bool {
    let words = ["", "-", "?", "na", "n/a", "#n/a", "nan", "none", "null"];
    is_one_of(text, &words)
}

pub(super) fn is_one_of(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.eq_ignore_ascii_case(word))
}

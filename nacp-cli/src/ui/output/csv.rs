//! Cells of CSV (RFC 4180).

/// Returns the cell for a text, which stays as it is.
pub(super) fn quoted(text: String) -> String {
    if text.contains(['"', ',', '\n', '\r']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text
    }
}

/// Returns the cell for a [`guarded`] text.
pub(crate) fn text_cell(text: &str) -> String {
    quoted(guarded(text))
}

/// Puts an apostrophe before a text that a spreadsheet would run as a formula.
pub(crate) fn guarded(text: &str) -> String {
    let is_formula = text.starts_with(['=', '+', '-', '@', '\t', '\r']);
    let prefix = if is_formula { "'" } else { "" };
    format!("{prefix}{text}")
}

/// Returns the cell for a text or a number, which keeps its sign.
pub(crate) fn cell(value: String) -> String {
    if value.parse().is_ok_and(f64::is_finite) {
        return value;
    }
    text_cell(&value)
}

#[cfg(test)]
mod tests {
    use super::{cell, text_cell};

    #[test]
    fn a_formula_becomes_text_and_a_negative_number_stays_a_number() {
        for (value, expected) in [
            ("=1+1", "'=1+1"),
            ("+A1", "'+A1"),
            ("-1+1", "'-1+1"),
            ("-inf", "'-inf"),
            ("@SUM(1,\"2\")", "\"'@SUM(1,\"\"2\"\")\""),
            ("\t=1", "'\t=1"),
            ("\r=1", "\"'\r=1\""),
            ("-1.5e-7", "-1.5e-7"),
            ("a=b", "a=b"),
        ] {
            assert_eq!(cell(value.to_owned()), expected);
        }
        assert_eq!(text_cell("-1"), "'-1");
    }
}

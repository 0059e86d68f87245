use std::fmt;

/// Writes text for people: control characters and other invisible ones come out escaped.
///
/// Names arrive from other machines; shown raw, they could move a terminal's cursor.
pub(crate) fn write_escaped(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    // U+3000 is the ordinary space of Chinese and Japanese, and too wide to be mistaken for U+0020.
    const VERBATIM: [char; 3] = ['\'', '"', '\u{3000}'];
    for part in text.split_inclusive(VERBATIM) {
        let (body, verbatim) = part.split_at(part.trim_end_matches(VERBATIM).len());
        // Unlike the method of `char`, that of `str` keeps combining marks.
        write!(f, "{}{verbatim}", body.escape_debug())?;
    }
    Ok(())
}

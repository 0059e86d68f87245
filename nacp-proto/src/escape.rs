use std::fmt;

/// Writes text for people: control characters and other invisible ones come out escaped.
///
/// Names arrive from other machines; shown raw, they could move a terminal's cursor.
pub(crate) fn write_escaped(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    const QUOTES: [char; 2] = ['\'', '"'];
    for part in text.split_inclusive(QUOTES) {
        let (body, quote) = part.split_at(part.trim_end_matches(QUOTES).len());
        // Unlike the method of `char`, that of `str` keeps combining marks.
        write!(f, "{}{quote}", body.escape_debug())?;
    }
    Ok(())
}

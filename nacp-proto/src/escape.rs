use std::fmt::{self, Write};

use unicode_ident::{is_xid_continue, is_xid_start};

/// Writes text for people: control characters and other invisible ones come out escaped.
///
/// Names arrive from other machines; shown raw, they could move a terminal's cursor.
pub(crate) fn write_escaped(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    for (index, character) in text.char_indices() {
        // U+3000 is the ordinary space of Chinese and Japanese, and too wide to be mistaken for U+0020.
        let is_verbatim = matches!(character, '\'' | '"' | '\u{3000}');
        // A mark at the start would attach to whatever was written before.
        if is_verbatim || (index > 0 && continues_a_word(character)) {
            f.write_char(character)?;
        } else {
            write!(f, "{}", character.escape_debug())?;
        }
    }
    Ok(())
}

/// Holds for combining marks, which `escape_debug` escapes although many scripts need them, and for digits.
pub fn continues_a_word(character: char) -> bool {
    match character {
        // The joiners are invisible.
        '\u{200c}' | '\u{200d}' => false,
        // The keycap of emoji is a mark that no identifier has.
        '\u{20e3}' => true,
        _ => is_xid_continue(character) && !is_xid_start(character),
    }
}

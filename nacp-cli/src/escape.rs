//! Makes untrusted text safe to print.

use std::fmt::{self, Write};

use nacp::proto::continues_a_word;

/// Text from elsewhere, shown on one line: control characters, and others that would move a
/// terminal's cursor or turn its text around, come out escaped.
pub(crate) struct Escaped<T>(pub(crate) T);

impl<T: AsRef<str>> fmt::Display for Escaped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Padding and width are of use in tables only, where the text is made first.
        let mut previous = None;
        for character in self.0.as_ref().chars() {
            let attaches = previous
                .replace(character)
                .is_some_and(|base| attaches_to(base, character));
            // U+3000 is the ordinary space of Chinese and Japanese, and too wide to be mistaken for U+0020.
            if attaches || matches!(character, '\'' | '"' | '\\' | '\u{3000}') {
                f.write_char(character)?;
            } else {
                write!(f, "{}", character.escape_debug())?;
            }
        }
        Ok(())
    }
}

/// Whether a non-ASCII character is legitimate after `base`, such as a combining mark or a joiner.
fn attaches_to(base: char, character: char) -> bool {
    match character {
        '\0'..='\x7f' => false,
        '\u{200c}' | '\u{200d}' => !base.is_ascii(),
        _ => continues_a_word(character),
    }
}

pub(crate) fn escaped(text: impl AsRef<str>) -> String {
    Escaped(text).to_string()
}

/// Text with what JSON leaves as it is and a terminal does not: control characters beyond ASCII, and
/// those that turn text around. They come out as JSON would escape them.
pub(crate) fn harmless(text: String) -> String {
    // Searching for a byte is many times faster than decoding each character.
    let may_be_harmful = HARMFUL_STARTS.iter().any(|it| text.as_bytes().contains(it));
    if !may_be_harmful || !text.contains(is_harmful) {
        return text;
    }
    replaced(&text, is_harmful)
}

/// As [`harmless`], for text that is not JSON, and so may have ASCII control characters too.
pub(crate) fn inert(text: &str) -> String {
    replaced(text, |it| is_harmful(it) || it.is_ascii_control())
}

fn replaced(text: &str, is_replaced: fn(char) -> bool) -> String {
    let mut safe = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if is_replaced(character) {
            // Writing into a string does not fail.
            let _ = write!(safe, "\\u{:04x}", u32::from(character));
        } else {
            safe.push(character);
        }
    }
    safe
}

/// The first bytes of all harmful characters.
const HARMFUL_STARTS: [u8; 4] = [0x7f, 0xc2, 0xd8, 0xe2];

const fn is_harmful(character: char) -> bool {
    matches!(
        character,
        '\u{7f}'..='\u{9f}' | '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}'
            | '\u{2066}'..='\u{2069}'
    )
}

#[cfg(test)]
mod tests {
    use super::{escaped, harmless, is_harmful};

    #[test]
    fn what_json_leaves_as_it_is_does_not_reach_a_terminal() {
        let text = serde_json::to_string("a\u{9b}2J\u{7f}\u{202e}\u{1b}é\n").unwrap();
        let shown = harmless(text.clone());
        assert_eq!(shown, r#""a\u009b2J\u007f\u202e\u001bé\n""#);
        let read: String = serde_json::from_str(&shown).unwrap();
        assert_eq!(serde_json::to_string(&read).unwrap(), text);
    }

    #[test]
    fn combining_marks_are_shown_as_written() {
        for word in [
            "नमस्ते",
            "สวัสดี",
            "cafe\u{301}",
            "1\u{fe0f}\u{20e3}",
            "क्\u{200d}ष",
        ] {
            assert_eq!(escaped(word), word);
        }
        assert_eq!(nacp::AppId::new("नमस्ते'\n").unwrap().to_string(), r"नमस्ते'\n");
        assert_eq!(
            escaped("é\u{202e}a\u{200d}\u{2028}"),
            r"é\u{202e}a\u{200d}\u{2028}"
        );
    }

    #[test]
    fn an_ideographic_space_is_shown_as_written_but_a_no_break_space_is_not() {
        let (name, shown) = ("山田\u{3000}太郎\u{a0}", "山田\u{3000}太郎\\u{a0}");
        assert_eq!(escaped(name), shown);
        assert_eq!(nacp::AppId::new(name).unwrap().to_string(), shown);
    }

    #[test]
    fn what_moves_a_cursor_is_escaped_and_words_are_not() {
        assert_eq!(escaped("a\u{1b}[2J\r\nb"), r"a\u{1b}[2J\r\nb");
        assert_eq!(
            escaped("\u{202e}evil\u{7f}\u{9b}"),
            r"\u{202e}evil\u{7f}\u{9b}"
        );
        assert_eq!(escaped("Zürich's \"名前\""), "Zürich's \"名前\"");
    }

    #[test]
    fn every_harmful_character_is_escaped() {
        for character in (char::MIN..=char::MAX).filter(|it| is_harmful(*it)) {
            assert_eq!(
                harmless(character.into()),
                format!("\\u{:04x}", u32::from(character))
            );
        }
    }
}

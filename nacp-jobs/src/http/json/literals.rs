//! Finds how a number was written, which `serde_json` tells only with a feature that changes every `Value` in the build.

/// Follows a parser through the numbers of a text. It reads only when it is asked, and each byte once.
pub(super) struct Literals<'a> {
    rest: &'a [u8],
    /// The numbers in `rest` that the parser has passed.
    behind: usize,
}

impl<'a> Literals<'a> {
    pub(super) const fn new(json: &'a [u8]) -> Self {
        Self {
            rest: json,
            behind: 0,
        }
    }

    /// Notes that the parser has read a number.
    pub(super) const fn count(&mut self) {
        self.behind += 1;
    }

    /// Returns the text of the number that was counted last, once.
    pub(super) fn latest(&mut self) -> Option<&'a str> {
        let behind = std::mem::take(&mut self.behind);
        str::from_utf8((0..behind).map(|_| self.advance()).last()??).ok()
    }

    /// The parser has checked the text up to the end of the next number.
    fn advance(&mut self) -> Option<&'a [u8]> {
        let (mut is_quoted, mut is_escaped) = (false, false);
        let start = self.rest.iter().position(|&byte| {
            is_quoted ^= byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            !is_quoted && matches!(byte, b'-' | b'0'..=b'9')
        })?;
        let rest = &self.rest[start..];
        let is_part = |byte: &&u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let number;
        (number, self.rest) = rest.split_at(rest.iter().take_while(is_part).count());
        Some(number)
    }
}

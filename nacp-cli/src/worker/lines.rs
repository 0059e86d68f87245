//! Turns a program's output into log lines, as a terminal would show them.

/// An eighth of the log that a job retains.
const MAX_LINE: usize = 8 << 10;

/// Ends each update of a nested progress bar, which moves down again with newlines.
const CURSOR_UP: &[u8] = b"\x1b[A";

/// The unfinished line of one stream. Text after a carriage return replaces it.
#[derive(Debug, Default)]
pub(super) struct Lines {
    line: Vec<u8>,
    is_truncated: bool,
    is_after_return: bool,
    is_redrawn: bool,
}

impl Lines {
    /// Returns the lines that `bytes` complete, each with its newline.
    pub(super) fn push(&mut self, bytes: &[u8]) -> String {
        let mut complete = String::new();
        for piece in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
            match piece {
                [text @ .., b'\n'] => {
                    self.write(text);
                    if self.is_redrawn && self.line.ends_with(CURSOR_UP) {
                        self.is_after_return = true;
                    } else {
                        complete += &std::mem::take(self).text();
                        complete.push('\n');
                    }
                }
                [text @ .., b'\r'] => {
                    self.write(text);
                    (self.is_after_return, self.is_redrawn) = (true, true);
                }
                text => self.write(text),
            }
        }
        complete
    }

    /// Returns the unfinished line if it has had a carriage return, as a progress bar does. An erased bar is empty.
    pub(super) fn redrawn(&self) -> Option<String> {
        self.is_redrawn.then(|| self.text().trim_end().to_owned())
    }

    /// Returns the unfinished line with a newline, or nothing if it is empty or a bar that was erased.
    pub(super) fn finish(self) -> String {
        if self.line.is_empty() || self.redrawn().is_some_and(|line| line.is_empty()) {
            return String::new();
        }
        self.text() + "\n"
    }

    fn write(&mut self, text: &[u8]) {
        if !text.is_empty() && std::mem::take(&mut self.is_after_return) {
            self.line.clear();
            self.is_truncated = false;
        }
        let kept = text.len().min(MAX_LINE - self.line.len());
        self.line.extend_from_slice(&text[..kept]);
        self.is_truncated |= kept < text.len();
    }

    fn text(&self) -> String {
        let note = if self.is_truncated {
            " [truncated]"
        } else {
            ""
        };
        let mut line = &self.line[..];
        while let Some(rest) = line.strip_suffix(CURSOR_UP) {
            line = rest;
        }
        String::from_utf8_lossy(line).into_owned() + note
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redrawn_line_replaces_itself_however_the_bytes_arrive() {
        let bytes = "a\r\n\n\r10%\r99%\r\r\né\r \rb\n\r1/2\r2/2".as_bytes();
        for split in 0..bytes.len() {
            let mut lines = Lines::default();
            let complete = lines.push(&bytes[..split]) + &lines.push(&bytes[split..]);
            assert_eq!(complete, "a\n\n99%\nb\n");
            assert_eq!(lines.redrawn().unwrap(), "2/2");
            assert_eq!(lines.finish(), "2/2\n");
        }
    }

    #[test]
    fn a_nested_bar_replaces_itself_but_hides_no_message() {
        let mut lines = Lines::default();
        let bytes = b"\router\n\r1\x1b[A\n\n\r2\x1b[A\x1b[A\rmessage\n\r3\x1b[A\nplain\n\r4\x1b[A";
        assert_eq!(lines.push(bytes), "outer\nmessage\nplain\n");
        assert_eq!(lines.finish(), "4\n");
    }

    #[test]
    fn an_erased_bar_leaves_no_line() {
        let mut lines = Lines::default();
        assert_eq!(lines.push(b"\r50%\r   \r"), "");
        assert_eq!(lines.finish(), "");
    }

    #[test]
    fn a_long_line_is_truncated_until_it_is_replaced() {
        let (mut lines, long) = (Lines::default(), "x".repeat(MAX_LINE));
        assert_eq!(
            lines.push(format!("{long}y\n{long}y\rz\n").as_bytes()),
            format!("{long} [truncated]\nz\n")
        );
    }
}

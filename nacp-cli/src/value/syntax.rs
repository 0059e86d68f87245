//! The error of `serde_json`, with a position that refers to the user's text.

use std::fmt;

/// A syntax error.
#[derive(Debug)]
pub struct SyntaxError {
    problem: String,
    position: Position,
}

/// Lines and columns count from 1, and columns count bytes.
#[derive(Debug)]
enum Position {
    Unknown,
    Column(usize),
    LineAndColumn(usize, usize),
}

impl SyntaxError {
    /// Describes an error from parsing the whole text.
    pub(super) fn new(error: &serde_json::Error) -> Self {
        let message = error.to_string();
        let problem = message
            .rsplit_once(" at line ")
            .map_or(&*message, |(problem, _)| problem);
        Self {
            problem: problem.to_owned(),
            position: Position::LineAndColumn(error.line(), error.column()),
        }
    }

    pub(super) const fn somewhere(problem: String) -> Self {
        let position = Position::Unknown;
        Self { problem, position }
    }

    /// Refers the position to a line in which the text begins after `offset` bytes. The caller names the line of the
    /// error, and this returns how many lines later that is.
    pub(crate) const fn place_in_line(&mut self, offset: usize) -> usize {
        let Position::LineAndColumn(line, column) = self.position else {
            return 0;
        };
        self.position = Position::Column(if line > 1 { column } else { offset + column });
        line.saturating_sub(1)
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.problem)?;
        match self.position {
            Position::Unknown => Ok(()),
            Position::Column(column) => write!(f, " at column {column}"),
            Position::LineAndColumn(line, column) => write!(f, " at line {line} column {column}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::value::payload;

    #[test]
    fn a_position_refers_to_the_whole_text_or_is_omitted() {
        let message = |text| payload(text).unwrap_err().to_string();
        assert_eq!(
            message("[1\n 2]"),
            "not JSON: expected `,` or `]` at line 2 column 2"
        );
        assert_eq!(message("[1,\n1e999]"), "not JSON: number out of range");
    }
}

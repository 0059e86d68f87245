//! Describes why a text is not JSON, with advice for the common mistakes.

use std::fmt;

/// A syntax error.
#[derive(Debug)]
pub struct SyntaxError {
    problem: String,
    position: Position,
    advice: Option<&'static str>,
}

/// Lines and columns count from 1, and columns count bytes.
#[derive(Debug)]
enum Position {
    Unknown,
    Column(usize),
    LineAndColumn(usize, usize),
}

impl SyntaxError {
    /// Describes an error from parsing the whole of `text`.
    pub(super) fn new(text: &str, error: &serde_json::Error) -> Self {
        let (line, column) = (error.line(), error.column());
        let earlier = text.split_inclusive('\n').take(line.saturating_sub(1));
        let offset = earlier.map(str::len).sum::<usize>() + column.saturating_sub(1);
        Self {
            position: Position::LineAndColumn(line, column),
            advice: advice(text, offset),
            ..Self::of_part(error)
        }
    }

    /// Describes an error from parsing a part of the text, whose position would mislead.
    pub(super) fn of_part(error: &serde_json::Error) -> Self {
        let message = error.to_string();
        let problem = message
            .rsplit_once(" at line ")
            .map_or(&*message, |(problem, _)| problem);
        Self {
            problem: problem.to_owned(),
            position: Position::Unknown,
            advice: None,
        }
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
            Position::Unknown => {}
            Position::Column(column) => write!(f, " at column {column}")?,
            Position::LineAndColumn(line, column) => write!(f, " at line {line} column {column}")?,
        }
        self.advice.map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

/// Recognises the mistake at the byte at which the parser has stopped.
fn advice(text: &str, offset: usize) -> Option<&'static str> {
    // The parser stops inside a word that begins like a literal, such as `nan`.
    let is_letter = |character: char| character.is_ascii_alphabetic();
    let before = text
        .get(..offset)
        .unwrap_or_default()
        .trim_end_matches(is_letter);
    let rest = &text[before.len()..];
    let word = rest.split(|character| !is_letter(character)).next()?;
    let is_one_of = |words: &[&str]| words.iter().any(|known| word.eq_ignore_ascii_case(known));
    let starts_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| rest.starts_with(prefix));
    let before = before.trim_end();
    Some(if is_one_of(&["nan", "inf", "infinity"]) {
        r#"write {"$float":"NaN"}, or the same with "inf" or "-inf""#
    } else if starts_with(&["]", "}"]) && before.ends_with(',') {
        "remove the trailing comma"
    } else if starts_with(&["//", "/*", "# "]) {
        "remove the comment"
    } else if starts_with(&["```", "~~~"]) {
        "remove the Markdown fence"
    } else if ["True", "False", "None"].contains(&word) {
        "write true, false or null"
    } else if starts_with(&["'", "‘", "“"]) {
        "use straight double quotes"
    } else if !text.trim_start().starts_with(['{', '[', '"']) {
        r#"quote strings, as in '"text"'"#
    } else if !word.is_empty() && before.ends_with(['{', '[', ',', ':']) {
        "put keys and strings in double quotes"
    } else {
        return None;
    })
}

#[cfg(test)]
mod tests {
    use crate::value::payload;

    #[test]
    fn each_mistake_gets_its_own_advice() {
        let float = r#"write {"$float":"NaN"}, or the same with "inf" or "-inf""#;
        let quote = r#"quote strings, as in '"text"'"#;
        for (text, advice) in [
            ("NaN", Some(float)),
            ("{\"é\": nan}", Some(float)),
            ("[-Infinity]", Some(float)),
            ("[1,]", Some("remove the trailing comma")),
            ("{\r\n\"a\": 1,\r\n}", Some("remove the trailing comma")),
            ("{\"a\": 1 // one\n}", Some("remove the comment")),
            ("/* one */ 1", Some("remove the comment")),
            ("# one\n1", Some("remove the comment")),
            ("```json\n1\n```", Some("remove the Markdown fence")),
            ("[None]", Some("write true, false or null")),
            ("{'a': 1}", Some("use straight double quotes")),
            ("{“a”: 1}", Some("use straight double quotes")),
            ("{a: 1}", Some("put keys and strings in double quotes")),
            ("text", Some(quote)),
            ("名前", Some(quote)),
            ("2026-01-01", Some(quote)),
            ("[1 2]", None),
            ("[\"é", None),
        ] {
            let message = payload(text).unwrap_err().to_string();
            let given = message.split_once("; ").map(|(_, advice)| advice);
            assert_eq!(given, advice, "{text}: {message}");
        }
    }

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

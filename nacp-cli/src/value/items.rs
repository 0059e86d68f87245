//! Reads a sequence of values in bounded memory: JSON Lines, the elements of one JSON array, or lines of text.

use std::fmt;
use std::io::{self, BufRead, Chain, Cursor, Read};

use clap::ValueEnum;
use nacp::Payload;
use nacp::net::text;

use super::{ValueError, payload};

/// The size limit of a line or an element, in bytes of UTF-8.
const MAX_BYTES: usize = 16 << 20;

/// How values are separated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Layout {
    /// One JSON value on each line.
    Jsonl,
    /// The elements of one JSON array.
    Array,
    /// Each line is a string.
    Lines,
}

/// Where a value begins. Both numbers count from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub line: u64,
    /// Its position in an array.
    pub element: Option<u64>,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        self.element
            .map_or(Ok(()), |element| write!(f, " (element {element})"))
    }
}

/// Why the input cannot be read any further.
#[derive(Debug)]
pub struct BadItem {
    pub place: Place,
    pub problem: String,
}

/// The values of a text in any encoding that [`text`] accepts. Blank lines are skipped.
#[derive(Debug)]
pub struct Items<R> {
    /// What was read to detect the layout, and the rest.
    source: Chain<Cursor<Vec<u8>>, text::Reader<R>>,
    layout: Layout,
    is_ambiguous: bool,
    position: Position,
    /// The elements so far, between the brackets of the array.
    elements: Option<u64>,
    is_closed: bool,
}

impl<R: Read> Items<R> {
    /// Without a layout, the input is an array if it starts with `[`, unless that is closed on its line and more lines follow.
    pub fn new(source: R, layout: Option<Layout>) -> io::Result<Self> {
        let (mut source, mut start) = (text::Reader::new(source), Vec::new());
        let detected = match layout {
            Some(layout) => Some(layout),
            None => detect(&mut source, &mut start)?,
        };
        Ok(Self {
            source: Cursor::new(start).chain(source),
            layout: detected.unwrap_or(Layout::Array),
            is_ambiguous: detected.is_none(),
            position: Position::default(),
            elements: None,
            is_closed: false,
        })
    }

    pub const fn layout(&self) -> Layout {
        self.layout
    }

    /// Returns whether the input is an array on one line, which could also be meant as one value.
    pub const fn is_ambiguous(&self) -> bool {
        self.is_ambiguous
    }

    /// Returns the next value, or `None` at the end.
    pub fn read(&mut self) -> Result<Option<(Place, Payload)>, BadItem> {
        match self.layout {
            Layout::Array => self.element(),
            Layout::Jsonl | Layout::Lines => self.line(),
        }
    }

    fn line(&mut self) -> Result<Option<(Place, Payload)>, BadItem> {
        loop {
            let place = self.place();
            let (text, end) = self.until(|byte| matches!(byte, b'\n' | b'\r'))?;
            self.skip(end);
            // Concatenated files have a byte order mark each.
            let text = text.trim_start_matches('\u{feff}');
            if text.trim().is_empty() {
                match end {
                    Some(_) => continue,
                    None => return Ok(None),
                }
            }
            let value = match self.layout {
                Layout::Lines if text.contains('\0') => {
                    return Err(bad(place, "a NUL character: end each line with a newline"));
                }
                Layout::Lines => Payload::new(text).map_err(|error| bad(place, error))?,
                Layout::Jsonl | Layout::Array => parse(text, place, 0)?,
            };
            return Ok(Some((place, value)));
        }
    }

    fn element(&mut self) -> Result<Option<(Place, Payload)>, BadItem> {
        if self.elements.is_none() && !self.is_closed {
            if self.after_space()? != Some(b'[') {
                return Err(bad(self.place(), "expected a JSON array"));
            }
            self.skip(Some(b'['));
            self.elements = Some(0);
            if self.after_space()? == Some(b']') {
                self.close();
            }
        }
        let first = self.after_space()?;
        let Some(elements) = &mut self.elements else {
            return match first {
                Some(_) => Err(bad(self.place(), "text follows the end of the array")),
                None => Ok(None),
            };
        };
        *elements += 1;
        let (place, column, mut nesting) = (self.place(), self.position.column, Nesting::default());
        let (text, end) = self.until(|byte| {
            let is_end = nesting.is_outside() && matches!(byte, b',' | b']');
            is_end || !nesting.advance(byte)
        })?;
        let value = (!text.trim().is_empty()).then(|| parse(&text, place, column));
        match (value.transpose()?, end) {
            (_, None) => Err(bad(place, "the array is not closed")),
            (None, Some(b']')) => Err(bad(place, "no value: remove the trailing comma")),
            (None, Some(_)) => Err(bad(place, "no value before the comma")),
            (Some(value), Some(end)) => {
                match end {
                    b']' => self.close(),
                    _ => self.skip(Some(end)),
                }
                Ok(Some((place, value)))
            }
        }
    }

    fn close(&mut self) {
        self.skip(Some(b']'));
        (self.elements, self.is_closed) = (None, true);
    }

    fn after_space(&mut self) -> Result<Option<u8>, BadItem> {
        Ok(self.until(|byte| !byte.is_ascii_whitespace())?.1)
    }

    /// Returns the text before the first byte that `is_end` accepts, and that byte, which is not consumed.
    fn until(
        &mut self,
        mut is_end: impl FnMut(u8) -> bool,
    ) -> Result<(String, Option<u8>), BadItem> {
        let (place, mut bytes) = (self.place(), Vec::new());
        let end = loop {
            let chunk = self.source.fill_buf().map_err(|error| bad(place, error))?;
            let found = chunk.iter().position(|byte| is_end(*byte));
            let (text, rest) = chunk.split_at(found.unwrap_or(chunk.len()));
            if bytes.len() + text.len() > MAX_BYTES {
                return Err(bad(place, "longer than the limit of 16 MiB"));
            }
            bytes.extend_from_slice(text);
            text.iter().for_each(|byte| self.position.advance(*byte));
            let (length, end) = (text.len(), rest.first().copied());
            self.source.consume(length);
            if end.is_some() || length == 0 {
                break end;
            }
        };
        let text = String::from_utf8(bytes);
        let text = text.map_err(|_| bad(place, "not valid UTF-8: save the file as UTF-8"))?;
        Ok((text, end))
    }

    /// Consumes the byte at which [`until`](Self::until) has stopped.
    fn skip(&mut self, byte: Option<u8>) {
        if let Some(byte) = byte {
            self.source.consume(1);
            self.position.advance(byte);
        }
    }

    const fn place(&self) -> Place {
        Place {
            line: self.position.lines + 1,
            element: self.elements,
        }
    }
}

/// Parses a value that begins `column` bytes into its line.
fn parse(text: &str, mut place: Place, column: usize) -> Result<Payload, BadItem> {
    payload(text).map_err(|mut error| {
        if let ValueError::NotJson(syntax) = &mut error {
            place.line += syntax.place_in_line(column) as u64;
        }
        bad(place, error)
    })
}

fn bad(place: Place, problem: impl ToString) -> BadItem {
    let problem = problem.to_string();
    BadItem { place, problem }
}

/// Reads into `start` until the layout is evident. Returns `None` for an array that is the only line.
fn detect(source: &mut impl BufRead, start: &mut Vec<u8>) -> io::Result<Option<Layout>> {
    let (mut nesting, mut is_open, mut has_line) = (Nesting::default(), false, false);
    for byte in source.bytes().take(MAX_BYTES) {
        let byte = byte?;
        start.push(byte);
        match byte {
            b'\n' | b'\r' if is_open && !nesting.is_outside() => return Ok(Some(Layout::Array)),
            b'\n' | b'\r' => has_line = is_open,
            b' ' | b'\t' => {}
            _ if has_line || (!is_open && byte != b'[') => return Ok(Some(Layout::Jsonl)),
            _ => {
                is_open = true;
                nesting.advance(byte);
            }
        }
    }
    Ok(match is_open {
        false => Some(Layout::Jsonl),
        true if start.len() == MAX_BYTES => Some(Layout::Array),
        true => None,
    })
}

/// The complete lines, and the bytes after them. LF, CRLF and CR each end a line.
#[derive(Debug, Default)]
struct Position {
    lines: u64,
    column: usize,
    follows_cr: bool,
}

impl Position {
    fn advance(&mut self, byte: u8) {
        match byte {
            b'\n' if self.follows_cr => {}
            b'\n' | b'\r' => (self.lines, self.column) = (self.lines + 1, 0),
            _ => self.column += 1,
        }
        self.follows_cr = byte == b'\r';
    }
}

/// Follows the brackets and strings of JSON, to find where a value ends. The parser checks everything else.
#[derive(Default)]
struct Nesting {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Nesting {
    const fn is_outside(&self) -> bool {
        self.depth == 0 && !self.is_in_string
    }

    /// Returns `false` at a line break in a string, after which brackets mean nothing.
    const fn advance(&mut self, byte: u8) -> bool {
        match (self.is_in_string, byte) {
            (true, b'\n' | b'\r') => return false,
            (true, _) if self.is_escaped => self.is_escaped = false,
            (true, b'\\') => self.is_escaped = true,
            (_, b'"') => self.is_in_string = !self.is_in_string,
            (false, b'[' | b'{') => self.depth += 1,
            (false, b']' | b'}') => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::Json;

    /// Returns each value after its line number, and then the error.
    fn read(input: impl Read, layout: Option<Layout>) -> String {
        let (mut items, mut all) = (Items::new(input, layout).unwrap(), Vec::new());
        loop {
            match items.read() {
                Ok(Some((place, value))) => {
                    all.push(format!("{}={}", place.line, Json::new(&value)));
                }
                Ok(None) => return all.join(" "),
                Err(BadItem { place, problem }) => {
                    all.push(format!("{place}: {problem}"));
                    return all.join(" ");
                }
            }
        }
    }

    #[test]
    fn lines_of_arrays_differ_from_one_array() {
        for (text, expected) in [
            ("[1,2]\n[3]", "1=[1,2] 2=[3]"),
            ("\n [1,2] \r\n\r\n", "2=1 2=2"),
            ("[[1],\n[2]]", "1=[1] 2=[2]"),
            ("[\"]\"]\n7", "1=[\"]\"] 2=7"),
            (r#"["\"],\\",{"a":[1,2]}]"#, r#"1="\"],\\" 1={"a":[1,2]}"#),
            ("[\n]", ""),
            (" \n", ""),
        ] {
            assert_eq!(read(text.as_bytes(), None), expected, "{text}");
        }
        assert_eq!(read(&b"[1,2]"[..], Some(Layout::Jsonl)), "1=[1,2]");
    }

    #[test]
    fn every_encoding_and_line_ending_gives_the_same_values() {
        let text = "\"é\"\r\n\r\n9007199254740993\r1.0";
        let wide = |unit: fn(u16) -> [u8; 2], bom: &str| -> Vec<u8> {
            let text = format!("{bom}{text}");
            text.encode_utf16().flat_map(unit).collect()
        };
        for bytes in [
            format!("\u{feff}{text}").into_bytes(),
            wide(u16::to_le_bytes, "\u{feff}"),
            wide(u16::to_le_bytes, ""),
            wide(u16::to_be_bytes, ""),
        ] {
            assert_eq!(read(&*bytes, None), "1=\"é\" 3=9007199254740993 4=1.0");
        }
        let lines = read(&b" a \r\n\n[1]"[..], Some(Layout::Lines));
        assert_eq!(lines, r#"1=" a " 3="[1]""#);
    }

    #[test]
    fn a_fault_is_named_by_its_line() {
        for (text, expected) in [
            (
                &b"1\n\n[2 3]"[..],
                "1=1 line 3: not JSON: expected `,` or `]` at column 4",
            ),
            (
                b"[1,\n{\"a\":1\n \"b\":2}]",
                "1=1 line 3 (element 2): not JSON: expected `,` or `}` at column 2",
            ),
            (
                b"[1,\n\"a,\n2]",
                "1=1 line 2 (element 2): not JSON: EOF while parsing a string at column 3",
            ),
            (
                b"[1,]",
                "1=1 line 1 (element 2): no value: remove the trailing comma",
            ),
            (b"[1,\n2", "1=1 line 2 (element 2): the array is not closed"),
            (b"[\n1]\n2", "2=1 line 3: text follows the end of the array"),
            (
                b"1\n\"\xe9\"",
                "1=1 line 2: not valid UTF-8: save the file as UTF-8",
            ),
        ] {
            assert_eq!(read(text, None), expected);
        }
    }

    #[test]
    fn an_endless_line_is_refused() {
        let expected = "line 1: longer than the limit of 16 MiB";
        assert_eq!(read(io::repeat(b'1'), None), expected);
    }
}

//! Reads a sequence of values in bounded memory: JSON Lines, the elements of one JSON array, strings, or the rows of a table.

mod cell;
mod header;
mod rows;
mod scanner;
mod separator;
mod strays;
mod table;

use std::fmt;
use std::io::{self, BufRead, BufReader, Cursor, Read};

use clap::ValueEnum;
use csv::StringRecord;
use nacp::Payload;
use nacp::net::text;

use super::{Json, ValueError, is_respelled, payload};
use scanner::Scanner;
use table::Table;
pub use table::TableOptions;

/// The size limit of a line, an element or a row, in bytes of UTF-8.
const MAX_BYTES: usize = 16 << 20;

/// Concatenated files have one each.
const BOM: &str = "\u{feff}";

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
    /// Each row under the header is an object of strings.
    Csv,
    /// As csv, but a tab is the likeliest separator.
    Tsv,
    /// Strings in UTF-8 that each end with a NUL character.
    #[value(skip)]
    Nul,
}

impl Layout {
    pub(crate) const fn is_table(self) -> bool {
        matches!(self, Self::Csv | Self::Tsv)
    }
}

/// Where a value begins. Both numbers count from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub line: u64,
    /// Its position in an array, or in a list of NUL-terminated strings.
    pub element: Option<u64>,
}

impl Place {
    pub(crate) const fn line(line: u64) -> Self {
        Self {
            line,
            element: None,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        self.element
            .map_or(Ok(()), |element| write!(f, " (element {element})"))
    }
}

/// Why the input cannot be read any further.
#[derive(Debug, Clone)]
pub struct BadItem {
    pub place: Place,
    pub problem: String,
}

/// The values of a text in any encoding that [`text`] accepts. Blank lines are skipped.
pub struct Items<'a> {
    scanner: Scanner<Box<dyn BufRead + 'a>>,
    layout: Layout,
    is_ambiguous: bool,
    /// Whether the layout is a guess.
    is_detected: bool,
    table: Option<Result<Box<Table>, BadItem>>,
    /// The elements so far, between the brackets of the array.
    elements: Option<u64>,
    is_closed: bool,
}

impl<'a> Items<'a> {
    /// As [`with_options`](Self::with_options), for a table that has a header and otherwise only data.
    pub fn new(source: impl Read + 'a, layout: Option<Layout>) -> io::Result<Self> {
        let options = TableOptions {
            has_header: true,
            has_only_data: true,
            columns: None,
        };
        Self::with_options(source, layout, &options)
    }

    /// Without a layout, the input is an array if it starts with `[`, unless that is closed on its line and more lines follow.
    pub fn with_options(
        source: impl Read + 'a,
        layout: Option<Layout>,
        options: &TableOptions,
    ) -> io::Result<Self> {
        let is_detected = layout.is_none();
        let mut source: Box<dyn BufRead> = match layout {
            Some(Layout::Nul) => Box::new(BufReader::new(source)),
            _ => Box::new(text::Reader::new(source)),
        };
        let mut start = Vec::new();
        let detected = match layout {
            None => detect(&mut source, &mut start),
            Some(Layout::Csv | Layout::Tsv) => {
                table::sample(&mut source, &mut start).map(|()| layout)
            }
            given => Ok(given),
        };
        let detected = match detected {
            // The decoder repeats its error when that text is read, and then the error has a line.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                layout.or(Some(Layout::Jsonl))
            }
            detected => detected?,
        };
        let layout = detected.unwrap_or(Layout::Array);
        let sample = layout.is_table().then(|| start.clone());
        let mut scanner =
            Scanner::new(Box::new(Cursor::new(start).chain(source)) as Box<dyn BufRead>);
        let usual = if layout == Layout::Tsv { b'\t' } else { b',' };
        let table =
            sample.map(|sample| Table::open(&mut scanner, &sample, usual, options).map(Box::new));
        Ok(Self {
            scanner,
            layout,
            is_ambiguous: detected.is_none(),
            is_detected,
            table,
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

    /// Returns where a table's header is, if it has one, and the names of its columns.
    pub(crate) fn header(&self) -> Option<(Option<Place>, &StringRecord)> {
        self.table().map(Table::header)
    }

    /// Returns what the user must be told about the rows at the top of a table, such as that one is taken as the header.
    pub fn warning(&self) -> Option<&str> {
        self.table()?.warning()
    }

    fn table(&self) -> Option<&Table> {
        self.table.as_ref()?.as_deref().ok()
    }

    /// Returns the next value, or `None` at the end.
    pub fn read(&mut self) -> Result<Option<(Place, Payload)>, BadItem> {
        match (&mut self.table, self.layout) {
            (Some(Ok(table)), _) => table.read(&mut self.scanner),
            (Some(Err(fault)), _) => Err(fault.clone()),
            (None, Layout::Array) => self.element(),
            (None, Layout::Nul) => self.terminated(),
            (None, _) => self.line(),
        }
    }

    fn terminated(&mut self) -> Result<Option<(Place, Payload)>, BadItem> {
        loop {
            *self.elements.get_or_insert(0) += 1;
            let place = self.place();
            let (text, end) = self.scanner.until(place, |byte| byte == 0)?;
            self.scanner.skip(end);
            if end.is_none() && text.ends_with('\n') && place.element == Some(1) {
                return Err(bad(place, "no NUL character: for lines, pass --lines"));
            }
            // `echo` and here-strings add a line break after the last NUL.
            if end.is_none() && text.trim_matches(['\r', '\n']).is_empty() {
                return Ok(None);
            }
            if !text.is_empty() {
                let value = Payload::new(&text).map_err(|error| bad(place, error))?;
                return Ok(Some((place, value)));
            }
        }
    }

    fn line(&mut self) -> Result<Option<(Place, Payload)>, BadItem> {
        loop {
            let place = self.place();
            let (text, end) = self.until(|byte| matches!(byte, b'\n' | b'\r'))?;
            self.scanner.skip(end);
            let text = text.trim_start_matches(BOM);
            if text.trim().is_empty() {
                match end {
                    Some(_) => continue,
                    None => return Ok(None),
                }
            }
            let value = if self.layout == Layout::Lines {
                Payload::new(text).map_err(|error| bad(place, error))?
            } else {
                parse(text, place, 0)?
            };
            if self.is_detected && is_respelled(text, &value) {
                let (text, number) = (text.trim(), Json::new(&value));
                let problem = format!(
                    "{text:.64} could be text or the number {number}: pass --lines for text, or --input jsonl for numbers"
                );
                return Err(bad(place, problem));
            }
            return Ok(Some((place, value)));
        }
    }

    fn element(&mut self) -> Result<Option<(Place, Payload)>, BadItem> {
        if self.elements.is_none() && !self.is_closed {
            if self.after_space()? != Some(b'[') {
                return Err(bad(self.place(), "expected a JSON array"));
            }
            self.scanner.skip(Some(b'['));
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
        let (place, column, mut nesting) =
            (self.place(), self.scanner.column(), Nesting::default());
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
                    _ => self.scanner.skip(Some(end)),
                }
                Ok(Some((place, value)))
            }
        }
    }

    fn close(&mut self) {
        self.scanner.skip(Some(b']'));
        (self.elements, self.is_closed) = (None, true);
    }

    fn after_space(&mut self) -> Result<Option<u8>, BadItem> {
        Ok(self.until(|byte| !byte.is_ascii_whitespace())?.1)
    }

    fn until(&mut self, is_end: impl FnMut(u8) -> bool) -> Result<(String, Option<u8>), BadItem> {
        self.scanner.until(self.place(), is_end)
    }

    const fn place(&self) -> Place {
        Place {
            line: self.scanner.line(),
            element: self.elements,
        }
    }
}

impl fmt::Debug for Items<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Items");
        fields.field("layout", &self.layout).finish_non_exhaustive()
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
    pub(super) fn read(input: impl Read, layout: Option<Layout>) -> String {
        read_all(Items::new(input, layout).unwrap())
    }

    /// As [`read`], for a table of which nothing is known but `options`.
    pub(super) fn read_table(text: &str, options: &TableOptions) -> String {
        read_all(Items::with_options(text.as_bytes(), Some(Layout::Csv), options).unwrap())
    }

    fn read_all(mut items: Items<'_>) -> String {
        let mut all = Vec::new();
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

    pub(super) fn utf16(text: &str) -> Vec<u8> {
        let text = format!("{BOM}{text}");
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn utf16_without_a_mark_and_a_list_from_print0_are_refused_by_name() {
        let expected = "line 1: a NUL character, as in binary data or in UTF-16 without a byte order mark: save it as UTF-8";
        for bytes in [
            &b"1\0\n\0"[..],
            b"\x001\0\n",
            b"[\x001\0]\0",
            b"./a.wav\0./b.wav\0",
            b".\0./caf\xe9\n\0",
        ] {
            for layout in [None, Some(Layout::Lines), Some(Layout::Csv)] {
                assert_eq!(read(bytes, layout), expected);
            }
        }
    }

    #[test]
    fn strings_that_end_with_nul_arrive_unchanged() {
        for (list, expected) in [
            (&b".\0./a\nb\0 \0\0c"[..], r#"1="." 1="./a\nb" 2=" " 2="c""#),
            (b"a\0\n", r#"1="a""#),
            (
                b"a\nb\n",
                "line 1 (element 1): no NUL character: for lines, pass --lines",
            ),
            (b"a\0\xe9\0", "1=\"a\" line 1 (element 2): not valid UTF-8"),
        ] {
            assert_eq!(read(list, Some(Layout::Nul)), expected);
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
    fn a_bare_number_that_would_be_respelled_needs_a_layout() {
        let versions = &b"1.9\n1.10\n"[..];
        assert_eq!(
            read(versions, None),
            "1=1.9 line 2: 1.10 could be text or the number 1.1: pass --lines for text, or --input jsonl for numbers"
        );
        assert_eq!(read(versions, Some(Layout::Jsonl)), "1=1.9 2=1.1");
    }

    #[test]
    fn every_encoding_and_line_ending_gives_the_same_values() {
        let text = "\"é\"\r\n\r\n9007199254740993\r1.0";
        let wide = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            let text = format!("{BOM}{text}");
            text.encode_utf16().flat_map(unit).collect()
        };
        for bytes in [
            format!("\u{feff}{text}").into_bytes(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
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
                "1=1 line 2: not valid UTF-8: save it as UTF-8",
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

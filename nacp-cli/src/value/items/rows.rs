//! Splits text into rows of cells (RFC 4180).
//!
//! The parser is that of the `csv` crate, called for one cell at a time. `csv::Reader` would read a row of any size, let a stray
//! quote swallow the rows after it, and miss the quotes of `1, "x, y"`.

use std::io::BufRead;

use csv::StringRecord;
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::scanner::{Scanner, TOO_LONG};
use super::{BOM, BadItem, MAX_BYTES, Place, bad};

/// The limit of Excel and LibreOffice.
const MAX_CELLS: usize = 16_384;

/// A row with any text.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) place: Place,
    pub(super) cells: StringRecord,
    /// The number of empty rows directly above it.
    pub(super) gap: u64,
    /// The number of spaces that were dropped after separators.
    spaces: usize,
}

impl Row {
    /// Returns the cells with any text, trimmed.
    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(str::trim).filter(|it| !it.is_empty())
    }

    /// Returns the trimmed text of a cell, which is empty if the row has no such column.
    pub(super) fn text(&self, column: usize) -> &str {
        self.cells.get(column).unwrap_or_default().trim()
    }

    /// Returns whether only one cell has text.
    pub(super) fn is_lone(&self) -> bool {
        self.texts().nth(1).is_none()
    }

    /// Returns whether a space follows every separator.
    pub(super) fn is_spaced(&self) -> bool {
        self.spaces + 1 == self.cells.len()
    }
}

#[derive(Debug)]
pub(super) struct Rows {
    parser: Reader,
    drops_spaces: bool,
    /// The bytes of the current row so far.
    length: usize,
}

impl Rows {
    pub(super) fn new(separator: u8) -> Self {
        Self {
            parser: ReaderBuilder::new().delimiter(separator).build(),
            drops_spaces: separator != b' ',
            length: 0,
        }
    }

    /// Keeps the space after a separator from now on, unless `header` has one after each.
    pub(super) fn follow(&mut self, header: &Row) {
        self.drops_spaces &= header.is_spaced();
    }

    /// Returns the next row that has any text, or `None` at the end.
    pub(super) fn read(
        &mut self,
        scanner: &mut Scanner<impl BufRead>,
    ) -> Result<Option<Row>, BadItem> {
        let mut gap = 0;
        loop {
            let place = Place::line(scanner.line());
            match *scanner.peek(place)? {
                [] => return Ok(None),
                [end @ (b'\r' | b'\n'), ..] => {
                    scanner.skip([end]);
                    gap += scanner.line() - place.line;
                }
                [0xef, 0xbb, 0xbf, ..] => scanner.skip(BOM.bytes()),
                _ => match self.row(scanner, place, gap)? {
                    row if row.texts().next().is_some() => return Ok(Some(row)),
                    _ => gap += 1,
                },
            }
        }
    }

    fn row(
        &mut self,
        scanner: &mut Scanner<impl BufRead>,
        place: Place,
        gap: u64,
    ) -> Result<Row, BadItem> {
        let (mut cells, mut spaces) = (StringRecord::new(), 0);
        self.length = 0;
        while cells.len() < MAX_CELLS {
            let (cell, is_last) = self.cell(scanner, place)?;
            cells.push_field(&cell);
            if is_last {
                return Ok(Row {
                    place,
                    cells,
                    gap,
                    spaces,
                });
            }
            if self.drops_spaces && scanner.peek(place)?.starts_with(b" ") {
                scanner.skip(*b" ");
                spaces += 1;
            }
        }
        Err(bad(place, format!("more than {MAX_CELLS} cells")))
    }

    /// Returns the next cell, and whether it ends its row.
    fn cell(
        &mut self,
        scanner: &mut Scanner<impl BufRead>,
        place: Place,
    ) -> Result<(String, bool), BadItem> {
        let (mut written, mut cell, mut buffer) = (Vec::new(), Vec::new(), [0; 256]);
        let is_last = loop {
            let input = scanner.peek(place)?;
            let (result, taken, given) = self.parser.read_field(input, &mut buffer);
            cell.extend_from_slice(&buffer[..given]);
            written.extend_from_slice(&input[..taken]);
            scanner.skip(written[written.len() - taken..].iter().copied());
            self.length += taken;
            match result {
                // One more for the line break.
                _ if self.length > MAX_BYTES + 1 => return Err(bad(place, TOO_LONG)),
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::Field { record_end } => break record_end,
                ReadFieldResult::End => break true,
            }
        };
        let cell = String::from_utf8(cell).map_err(|error| bad(place, error))?;
        check_quotes(&written, &cell).map_err(|problem| bad(place, problem))?;
        Ok((cell, is_last))
    }
}

/// Fails unless a cell that was `written` with an opening quote is exactly its text in quotes.
fn check_quotes(written: &[u8], cell: &str) -> Result<(), &'static str> {
    let Some(quoted) = written.strip_prefix(b"\"") else {
        return Ok(());
    };
    match quoted.strip_prefix(cell.replace('"', "\"\"").as_bytes()) {
        Some([b'"', ..]) => Ok(()),
        Some([]) => Err("a quote is not closed"),
        _ => Err("text follows a closing quote: quote the whole cell, and double each quote in it"),
    }
}

//! Reads each row of a table as an object of strings, under the names in its header.

use std::collections::HashMap;
use std::fmt;
use std::io::{self, BufRead};

use csv::StringRecord;
use nacp::Payload;
use serde::{Serialize, Serializer};

use super::rows::{Row, Rows};
use super::scanner::Scanner;
use super::strays::Strays;
use super::{BadItem, Place, bad, header, separator};

/// How much is read ahead to find the separator and the header.
const SAMPLE_BYTES: usize = 1 << 20;

/// What the user has said about a table. Any other doubt is an error.
#[derive(Debug, Clone, Default)]
pub struct TableOptions {
    /// Whether the first row below any title is the header.
    pub has_header: bool,
    /// The names of the columns, if no row is a header or a title.
    pub columns: Option<Vec<String>>,
    /// Whether even a row that looks like totals, units or a note is data.
    pub has_only_data: bool,
}

#[derive(Debug)]
pub(super) struct Table {
    rows: Rows,
    /// Where the header is, if there is one.
    place: Option<Place>,
    /// Spreadsheets export unused columns, whose names are empty.
    names: StringRecord,
    warning: Option<String>,
    strays: Option<Strays>,
}

impl Table {
    /// Reads the header. `sample` is the start of the scanner's text, and `usual` the separator that the format's name implies.
    pub(super) fn open(
        scanner: &mut Scanner<impl BufRead>,
        sample: &[u8],
        usual: u8,
        options: &TableOptions,
    ) -> Result<Self, BadItem> {
        // The last row of a full sample is cut off, and would not fit the header.
        let sample = match sample.iter().rposition(|byte| b"\r\n".contains(byte)) {
            Some(end) if sample.len() >= SAMPLE_BYTES => &sample[..end],
            Some(_) | None => sample,
        };
        let (separator, first_rows) = match separator::declared(sample) {
            Some((separator, length)) => {
                scanner.skip(sample[..length].iter().copied());
                (
                    separator,
                    separator::first_rows(&sample[length..], separator),
                )
            }
            None => {
                let separator = separator::detect(sample, usual)?;
                (separator, separator::first_rows(sample, separator))
            }
        };
        let mut table = Self {
            rows: Rows::new(separator),
            place: None,
            names: options.columns.iter().flatten().collect(),
            warning: None,
            strays: None,
        };
        let body = if options.columns.is_some() {
            first_rows.first().inspect(|row| table.rows.follow(row));
            &first_rows
        } else {
            table.read_header(scanner, &first_rows, options.has_header)?
        };
        table.strays = (!options.has_only_data).then(|| Strays::new(body));
        table.names.trim();
        table.check_names().map(|()| table)
    }

    /// Reads up to the end of the header. Returns those of the `first_rows` that are below it.
    fn read_header<'a>(
        &mut self,
        scanner: &mut Scanner<impl BufRead>,
        first_rows: &'a [Row],
        is_confirmed: bool,
    ) -> Result<&'a [Row], BadItem> {
        let title_rows = header::skip_title(first_rows)?;
        for _ in 0..title_rows {
            self.rows.read(scanner)?;
        }
        let body = first_rows.get(title_rows + 1..).unwrap_or_default();
        if let Some(row) = self.rows.read(scanner)? {
            self.warning = header::check(&first_rows[..title_rows], &row, is_confirmed)?;
            self.rows.follow(&row);
            (self.place, self.names) = (Some(row.place), row.cells);
        }
        Ok(body)
    }

    fn check_names(&self) -> Result<(), BadItem> {
        let mut columns = HashMap::new();
        for (name, column) in (self.names.iter().zip(1..)).filter(|(name, _)| !name.is_empty()) {
            if let Some(earlier) = columns.insert(name, column) {
                let problem =
                    format!("columns {earlier} and {column} are both named {name:?}: rename one");
                return Err(bad(self.place.unwrap_or(Place::line(1)), problem));
            }
        }
        Ok(())
    }

    pub(super) fn warning(&self) -> Option<&str> {
        self.warning.as_deref()
    }

    pub(super) const fn header(&self) -> (Option<Place>, &StringRecord) {
        (self.place, &self.names)
    }

    pub(super) fn read(
        &mut self,
        scanner: &mut Scanner<impl BufRead>,
    ) -> Result<Option<(Place, Payload)>, BadItem> {
        let Some(row) = self.rows.read(scanner)? else {
            return Ok(None);
        };
        let place = row.place;
        self.check(&row.cells)
            .map_err(|problem| bad(place, problem))?;
        if let Some(strays) = &mut self.strays {
            strays.check(&row)?;
        }
        let object = Payload::new(&Object(&self.names, &row.cells));
        Ok(Some((place, object.map_err(|error| bad(place, error))?)))
    }

    fn check(&self, cells: &StringRecord) -> Result<(), String> {
        let (width, count) = (self.names.len(), cells.len());
        let header = fmt::from_fn(|f| match self.place {
            Some(place) => write!(f, "the header on {place}"),
            None => f.write_str("--columns"),
        });
        if count != width {
            let cells = if count == 1 { "cell" } else { "cells" };
            let advice = if count > width {
                "remove any title above the header, or quote cells that contain the separator"
            } else {
                "give each row a cell for each column"
            };
            return Err(format!(
                "{count} {cells}, but {header} has {width}: {advice}"
            ));
        }
        let columns = || self.names.iter().zip(cells);
        if let Some(index) =
            columns().position(|(name, cell)| name.is_empty() && !cell.trim().is_empty())
        {
            return Err(format!(
                "column {} has no name in {header}: name it, or remove any title above the header",
                index + 1
            ));
        }
        if (width > 1 || self.place.is_none()) && columns().all(|(name, cell)| name == cell.trim())
        {
            return Err(format!("it repeats {header}: remove it"));
        }
        Ok(())
    }
}

/// Reads the text from which the separator and the header are found, in whole chunks so that no character is split.
pub(super) fn sample(source: &mut impl BufRead, sample: &mut Vec<u8>) -> io::Result<()> {
    while sample.len() < SAMPLE_BYTES
        && let chunk @ [_, ..] = source.fill_buf()?
    {
        let length = chunk.len();
        sample.extend_from_slice(chunk);
        source.consume(length);
    }
    Ok(())
}

/// The names and the cells of a row.
struct Object<'a>(&'a StringRecord, &'a StringRecord);

impl Serialize for Object<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let members = self.0.iter().zip(self.1);
        // Collected, so that the map has a definite length, as it has from JSON.
        let members: Vec<_> = members.filter(|(name, _)| !name.is_empty()).collect();
        serializer.collect_map(members)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Read as _};

    use super::super::tests::{read, read_table, utf16};
    use crate::value::items::{Items, Layout, TableOptions};
    use crate::value::payload;

    fn csv(text: impl AsRef<[u8]>) -> String {
        read(text.as_ref(), Some(Layout::Csv))
    }

    #[test]
    fn every_way_to_save_a_table_gives_the_same_values() {
        let expected = [r#"{"id":"007","a":"é,;\t\"\n"}"#, r#"{"id":" 1.0","a":""}"#];
        for separator in [",", ";", "\t", "|"] {
            for (start, end) in [
                ("", "\n"),
                ("\u{feff}", "\r\n"),
                ("sep=_\r", "\r"),
                ("\"SEP=_\"_\n", "\n"),
                ("\n_\n", "\n\n _\n"),
                ("", "__\n"),
            ] {
                let text = format!("{start}\"id\"_ a{end}007_\"é,;\t\"\"\n\"{end} 1.0_{end}");
                let text = text.replace('_', separator);
                for bytes in [text.clone().into_bytes(), utf16(&text)] {
                    for layout in [Layout::Csv, Layout::Tsv] {
                        let mut items = Items::new(&*bytes, Some(layout)).unwrap();
                        let values = std::iter::from_fn(|| Some(items.read().unwrap()?.1));
                        let expected = expected.map(|json| payload(json).unwrap());
                        assert_eq!(Vec::from_iter(values), expected, "{text:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_separator_in_text_does_not_decide() {
        for (text, expected) in [
            ("a;b, c, d\n1;2,5", r#"2={"a":"1","b, c, d":"2,5"}"#),
            ("a,b\n1;2;3,4", r#"2={"a":"1;2;3","b":"4"}"#),
            (
                "a|b\n1|x,y\n2|z,w",
                r#"2={"a":"1","b":"x,y"} 3={"a":"2","b":"z,w"}"#,
            ),
            ("a|b,c\n1|2,3", r#"2={"a|b":"1|2","c":"3"}"#),
            ("a\nx;y\n5\" disk", r#"2={"a":"x;y"} 3={"a":"5\" disk"}"#),
            ("sep=;\na;b,c\n1;2,5", r#"3={"a":"1","b,c":"2,5"}"#),
            ("$bytes\nzz", r#"2={"$bytes":"zz"}"#),
            ("a,b\n", ""),
            ("", ""),
        ] {
            assert_eq!(csv(text), expected);
        }
        let tsv = |text: &str| read(text.as_bytes(), Some(Layout::Tsv));
        assert_eq!(tsv("a\n1,2\n3,4"), r#"2={"a":"1,2"} 3={"a":"3,4"}"#);
        assert_eq!(tsv("a\tb,c\n1\t2,5"), r#"2={"a":"1","b,c":"2,5"}"#);
    }

    #[test]
    fn a_space_after_a_separator_is_text_unless_the_header_has_it_too() {
        assert_eq!(csv("a,b\n1, 2"), r#"2={"a":"1","b":" 2"}"#);
        assert_eq!(
            csv("a, \"b\"\n1, \"x, y\"\n2,  z"),
            r#"2={"a":"1","b":"x, y"} 3={"a":"2","b":" z"}"#
        );
    }

    #[test]
    fn a_doubtful_table_is_refused_with_its_line_and_cause() {
        for (text, line, cause) in [
            (
                &b"Title\na,b\n1,2,3"[..],
                2,
                "2 cells, but the header on line 1 has 1",
            ),
            (
                b"a,b,\n1,2,3",
                2,
                "column 3 has no name in the header on line 1",
            ),
            (b"\na,b, a", 2, "columns 1 and 3 are both named \"a\""),
            (
                b"a,b\r\"\r\",2\r3",
                4,
                "1 cell, but the header on line 1 has 2",
            ),
            (b"a,b\n1,2,", 2, "3 cells, but the header on line 1 has 2"),
            (
                b"a,b\n\xef\xbb\xbf\"a\",b",
                2,
                "it repeats the header on line 1",
            ),
            (b"a;b,c\n1;2,5", 1, "the separator could be ',' or ';'"),
            (b"a,b\n1,\"2\n3,4\n", 2, "a quote is not closed"),
            (b"a,b\n1,\"2\n3,\"4\"", 2, "text follows a closing quote"),
            (b"\xff\xfe\0\0a\0\0\0", 1, "a NUL character"),
            (b"a,b\n1,caf\xe9", 2, "not valid UTF-8"),
            (b"\xff\xfea\0\n\0\0\xd8b\0", 2, "not valid UTF-16LE"),
            (b"PK\x03\x04\x14\0", 1, "a NUL character, as in binary data"),
        ] {
            let (all, expected) = (csv(text), format!("line {line}: {cause}"));
            assert!(all.contains(&expected), "{all}");
        }
    }

    #[test]
    fn named_columns_make_the_first_row_data() {
        let options = TableOptions {
            columns: Some(vec!["a".into(), "b".into()]),
            ..TableOptions::default()
        };
        for (text, expected) in [
            (
                "ann;17\nbob;42",
                r#"1={"a":"ann","b":"17"} 2={"a":"bob","b":"42"}"#,
            ),
            (
                "Ann,\nbob,x\nCy,1",
                r#"1={"a":"Ann","b":""} 2={"a":"bob","b":"x"} 3={"a":"Cy","b":"1"}"#,
            ),
            ("a,b\nx,y", "line 1: it repeats --columns: remove it"),
            (
                "x\ny",
                "line 1: 1 cell, but --columns has 2: give each row a cell for each column",
            ),
        ] {
            assert_eq!(read_table(text, &options), expected);
        }
    }

    #[test]
    fn an_endless_row_is_refused() {
        let endless = |start: &[u8], byte| read(start.chain(io::repeat(byte)), Some(Layout::Csv));
        assert_eq!(endless(b"a\n", b','), "line 2: more than 16384 cells");
        assert_eq!(
            endless(b"a\n\"", b'\n'),
            "line 2: longer than the limit of 16 MiB"
        );
    }
}

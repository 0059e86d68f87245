//! Tells a title above a table from its header.
//!
//! A title is rows with one filled cell each, above a row with several. A single column whose values contain a separator has
//! the same shape, and so has a header that lacks a name. Skipping those would lose data, so any doubt is an error.

use std::cmp::Ordering;

use super::rows::Row;
use super::{BadItem, bad};

/// More rows with one cell are a list.
const MAX_ROWS: usize = 20;

/// Returns how many of a table's first `rows` have the shape of a title.
pub(super) fn length(rows: &[Row]) -> usize {
    let mut top = rows.iter().take(MAX_ROWS + 1);
    let Some(length @ 1..) = top.position(|row| !row.is_lone()) else {
        return 0;
    };
    let (first, header) = (&rows[0], &rows[length]);
    let is_as_wide = |row: &Row| row.cells.len() == header.cells.len();
    let is_table = match rows.get(length + 1) {
        Some(next) => is_as_wide(next),
        None => header.gap > 0 && !is_name(first),
    };
    if is_table || is_as_wide(first) {
        length
    } else {
        0
    }
}

/// Returns the number of title rows among a table's first `rows`, and a warning if the user should check that.
pub(super) fn find(rows: &[Row]) -> Result<(usize, Option<String>), BadItem> {
    let length = length(rows);
    let ([first, ..], [header, below @ ..]) = rows.split_at(length) else {
        return check_header(rows).map(|()| (0, None));
    };
    if below.is_empty() && first.cells.len() != header.cells.len() {
        let problem = format!(
            "this could be the header of one column, or a title above a table without rows: remove the title, or quote the text on {}",
            header.place
        );
        return Err(bad(first.place, problem));
    }
    if !is_title(first, header, below.first()) {
        let problem = format!(
            "this could be the header, or a title above a header on {}: \
             remove a title; in a header name every column, and quote cells that contain the separator",
            header.place
        );
        return Err(bad(first.place, problem));
    }
    let title = match length {
        1 => format!("{} is", first.place),
        _ => format!(
            "lines {} to {} are",
            first.place.line,
            rows[length - 1].place.line
        ),
    };
    let warning = format!(
        "{title} skipped as a title, and {} is the header",
        header.place
    );
    Ok((length, Some(warning)))
}

/// Returns whether something shows that `header` is no data: its cells differ in kind from the next row's, or `first` is laid out as a title.
fn is_title(first: &Row, header: &Row, next: Option<&Row>) -> bool {
    let is_number = |text: &str| !text.contains(char::is_alphabetic);
    let differs =
        next.is_some_and(|next| next.texts().any(is_number) || (is_name(header) && !is_name(next)));
    // One column with `Lee, Ada` in it is what a spreadsheet saves where the separator is a semicolon.
    let is_prose = first.cells.len() == 1 && header.is_spaced();
    // Some programs leave an empty row after every row, so only a larger gap means anything.
    match header.gap.cmp(&next.map_or(0, |row| row.gap)) {
        Ordering::Less => false,
        Ordering::Greater => {
            !header.texts().all(is_number) && (differs || !(is_prose || is_name(first)))
        }
        Ordering::Equal => {
            let start = first.cells.get(0).unwrap_or_default();
            let is_marked = first.cells.len() == header.cells.len() || start.starts_with('#');
            let may_be_header = start.is_empty() || is_name(first) || header.texts().any(is_number);
            !may_be_header && (differs || (is_marked && next.is_some_and(|row| !row.is_lone())))
        }
    }
}

/// Returns whether empty rows set the first of three rows off as they would a title.
pub(super) fn is_set_off(first: &Row, second: &Row, third: &Row) -> bool {
    second.gap > third.gap && !is_name(first)
}

/// Checks the first row of a single column, which could be a title without having that shape.
fn check_header(rows: &[Row]) -> Result<(), BadItem> {
    let [first, second, third, ..] = rows else {
        return Ok(());
    };
    let (place, text) = (first.place, first.texts().next().unwrap_or_default());
    let remedy = match rows.iter().all(Row::is_lone) {
        true if is_set_off(first, second, third) => "the empty row under the header",
        true if text.starts_with('#') && text.contains(char::is_whitespace) => {
            "the `#` of the header"
        }
        _ => return Ok(()),
    };
    let problem = format!(
        "this could be the header of one column, or a title: remove the title, or {remedy}"
    );
    Err(bad(place, problem))
}

/// Returns whether each cell is one word that starts in lower case, as names of columns often do and titles rarely.
fn is_name(row: &Row) -> bool {
    row.texts()
        .all(|text| text.starts_with(char::is_lowercase) && !text.contains(char::is_whitespace))
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::super::tests::read;
    use crate::value::items::{Items, Layout};

    /// Returns the values or the error, and the warning.
    fn csv(text: &str) -> (String, Option<String>) {
        let items = Items::new(Cursor::new(text), Some(Layout::Csv)).unwrap();
        (
            read(text.as_bytes(), Some(Layout::Csv)),
            items.warning().map(str::to_owned),
        )
    }

    #[test]
    fn a_title_is_skipped_with_a_warning_and_lines_keep_their_numbers() {
        for (title, lines, header) in [
            ("Customers\n", "line 1 is", 2),
            ("Customers_\n", "line 1 is", 2),
            ("customers\n\n", "line 1 is", 3),
            ("\u{feff}All customers_\r\n_\r\n", "line 1 is", 3),
            ("_Customers\n_\n", "line 1 is", 3),
            ("\n\"Customers,;\n\"\"new\"\"\"_\n", "line 2 is", 4),
            ("Customers\r\r2030-01-31_\r\r", "lines 1 to 3 are", 5),
            ("# Exported: today\n# Source: shop\n", "lines 1 to 2 are", 3),
            ("sep=_\nCustomers\n", "line 2 is", 3),
        ] {
            for separator in [",", ";", "\t", "|"] {
                let text = format!("{title}name_city\nAda_ Bath\nBo_\n").replace('_', separator);
                let values = format!(
                    r#"{}={{"name":"Ada","city":" Bath"}} {}={{"name":"Bo","city":""}}"#,
                    header + 1,
                    header + 2
                );
                let warning =
                    format!("{lines} skipped as a title, and line {header} is the header");
                assert_eq!(csv(&text), (values, Some(warning)), "{text:?}");
            }
        }
    }

    #[test]
    fn the_header_decides_on_the_separator_and_its_space() {
        for (text, expected) in [
            (
                "Prices, net;\nid;eur\n1;2,5\n2;3,5",
                r#"3={"id":"1","eur":"2,5"} 4={"id":"2","eur":"3,5"}"#,
            ),
            ("Prices, net\nid;eur\n1;2,5", r#"3={"id":"1","eur":"2,5"}"#),
            ("Prices\nid, eur\n1, \"2,5\"", r#"3={"id":"1","eur":"2,5"}"#),
            ("Sales\n\narea,2030\nn,1", r#"4={"area":"n","2030":"1"}"#),
            ("Sales;\n;\nid;eur\n", ""),
            (
                "Staff;\nName;City\nAda;Bath",
                r#"3={"Name":"Ada","City":"Bath"}"#,
            ),
            (
                "Staff\n\nName;City\nAda;Bath",
                r#"4={"Name":"Ada","City":"Bath"}"#,
            ),
            ("Staff,\nid,name\n007,", r#"3={"id":"007","name":""}"#),
        ] {
            assert_eq!(csv(text).0, expected, "{text:?}");
        }
        let tsv = read(&b"Prices, net\nid\teur\n1\t2,5"[..], Some(Layout::Tsv));
        assert_eq!(tsv, r#"3={"id":"1","eur":"2,5"}"#);
    }

    #[test]
    fn a_header_is_no_title_under_a_separator_that_only_the_cells_contain() {
        for (header, start) in [
            ("id,image", "\"data:image/png;base64,"),
            ("Id,Text", "\"Intro|"),
        ] {
            // The second size makes the sample end inside a row.
            for bytes in [10, 20_000] {
                let row = |n| format!("d{n},{start}{}\",x\n", "A".repeat(bytes));
                let text = format!("{header},lang\n{}", String::from_iter((0..60).map(row)));
                let (values, warning) = csv(&text);
                assert_eq!(
                    (values.matches(r#""lang":"x""#).count(), warning),
                    (60, None)
                );
            }
        }
    }

    #[test]
    fn rows_that_could_be_data_are_never_skipped() {
        for (text, header) in [
            ("Price\n1,5\n2,5", 2),
            ("price\n\n1,5\n2,5", 3),
            (",value\n0,x\n1,y", 2),
            (",Value\na,x\nb,y", 2),
            ("Name,\nAda,\nBo,late\nCy,", 3),
            ("path,\na.wav,\nc.wav,retry\nd.wav,2", 3),
            ("Sales,\nAuthor,Ada\n,\nid,eur", 2),
            ("tags\nred;green\nblue;black", 2),
            ("Tags\nred;green\nblue;black", 2),
            ("tags\n\nred;green\nblue;black", 3),
            ("Email\nann@x.org\ncy@x.org;cy@y.org\ndi@x.org;di@y.org", 3),
            ("Name\nLee,Ada\nKim,Bo", 2),
            ("Full name\nLee, Ada\nKim, Bo", 2),
            ("Name\r\r\nLee, Ada\r\r\nKim, Bo", 3),
            ("Customer\r\nAcme\r\n\r\nMüller, Anna\r\nLee, Ada\r\n", 4),
        ] {
            let expected = format!(
                "line 1: this could be the header, or a title above a header on line {header}: \
                 remove a title; in a header name every column, and quote cells that contain the separator"
            );
            assert_eq!(csv(text), (expected, None), "{text:?}");
        }
        let expected = "line 1: this could be the header of one column, or a title above a table without rows: remove the title, or quote the text on line 4";
        assert_eq!(csv("Name\nCy\n\nLee;Ada").0, expected);
        let list = format!("Name\n{}Lee;Ada\nKim;Bo", "Cy\n".repeat(20));
        let expected = "line 22: 2 cells, but the header on line 1 has 1: remove any title above the header, or quote cells that contain ';'";
        assert_eq!(csv(&list).0, expected);
    }

    #[test]
    fn a_header_that_could_be_a_title_is_questioned() {
        for (text, remedy) in [
            ("Files\n\npath\na", "the empty row under the header"),
            (
                "#TYPE System.IO.FileInfo\n\"Name\"\n\"a\"",
                "the `#` of the header",
            ),
        ] {
            let problem = format!(
                "line 1: this could be the header of one column, or a title: remove the title, or {remedy}"
            );
            assert_eq!(csv(text), (problem, None));
        }
        for (text, values) in [
            ("path\n\na\nb", r#"3={"path":"a"} 4={"path":"b"}"#),
            ("Path\n\na\n\nb", r#"3={"Path":"a"} 5={"Path":"b"}"#),
            (
                "a,b\n\n1,2\n3,4",
                r#"3={"a":"1","b":"2"} 4={"a":"3","b":"4"}"#,
            ),
        ] {
            assert_eq!(csv(text), (values.into(), None));
        }
    }
}

//! Tells a header from a first row of data.
//!
//! Nothing in the format marks a header, and taking data for one would lose that row. So a header needs evidence.

use super::cell::{has_digit, is_missing, is_number, is_one_of};
use super::rows::Row;
use super::{BadItem, bad, title};

/// The evidence that makes a row the header. One column can give all of it, or half.
const ENOUGH: i32 = 2;

/// Words that often end the name of a column, and rarely a value.
const NAMES: [&str; 5] = ["id", "name", "filename", "path", "url"];

/// Further names of a first column. In another, they could be the values of a category.
const FIRST_NAMES: [&str; 7] = ["email", "file", "input", "key", "prompt", "text", "title"];

/// Fails unless `row` differs from the `body` below it as names do from values.
pub(super) fn check(row: &Row, body: &[Row]) -> Result<(), BadItem> {
    let is_title = matches!(body, [second, third, ..] if title::is_set_off(row, second, third));
    let columns = 0..row.cells.len();
    let evidence: i32 = columns.map(|column| evidence(row, body, column)).sum();
    if evidence >= ENOUGH && !is_title && !row.texts().any(is_value) {
        return Ok(());
    }
    let without = match row.cells.len() {
        1 => "--lines or --columns NAME",
        _ => "--columns NAME,NAME,…",
    };
    let problem = format!(
        "this could be the header, a row of data or a title: pass --header if it names the columns, \
         pass {without} if it is data, or remove a title"
    );
    Err(bad(row.place, problem))
}

/// Returns how much one column shows that `row` has its name. It is negative if the cell looks like those below.
fn evidence(row: &Row, body: &[Row], column: usize) -> i32 {
    let name = row.text(column);
    let cells = body.iter().map(|row| row.text(column));
    let values: Vec<_> = cells.filter(|text| !is_missing(text)).collect();
    let all = |has: fn(&str) -> bool| !values.is_empty() && values.iter().all(|text| has(text));
    let is_usual = |text: &str| {
        let last = text.rsplit([' ', '_']).next().unwrap_or_default();
        is_one_of(last, &NAMES) || (column == 0 && is_one_of(text, &FIRST_NAMES))
    };
    let has_mark: fn(&str) -> bool = |text| text.contains(['.', '/', '\\', ':']);
    let is_capitalized: fn(&str) -> bool = |text| text.starts_with(char::is_uppercase);
    if is_missing(name) {
        0
    } else if is_usual(name) && !values.iter().any(|text| is_usual(text)) {
        ENOUGH
    } else if all(is_value) && !name.starts_with(char::is_numeric) {
        ENOUGH - i32::from(has_digit(name))
    } else if [has_digit, has_mark]
        .iter()
        .any(|has| has(name) && all(*has))
    {
        -1
    } else {
        let traits = [has_digit, has_mark, is_capitalized];
        traits.iter().any(|has| !has(name) && all(*has)).into()
    }
}

/// Returns whether a text is a number, a mail address or a URL.
fn is_value(text: &str) -> bool {
    is_number(text) || text.trim_start_matches('@').contains('@') || text.contains("://")
}

#[cfg(test)]
mod tests {
    use super::super::tests::read_table;
    use crate::value::items::TableOptions;

    #[test]
    fn a_first_row_that_could_be_data_or_a_title_needs_an_option() {
        let confirmed = TableOptions {
            has_header: true,
            has_only_data: true,
            columns: None,
        };
        for text in [
            "ann@example.org\nbob@example.org",
            "ann@example.org",
            "ann,17\nbob,42\ncy,99",
            "ann,n/a\nbob,42\ncy,99",
            "ann,email\nbob,post",
            "Ada,Bath\nBo,Rome",
            "README\na.txt\nb.txt",
            "a.wav,fast\nb.wav,slow",
            "first name\nsecond name",
            "area,2030\nnorth,1",
            "Name,Ada\n\nid,eur\n1,2",
            "Our files\npath\na",
        ] {
            let doubt = "line 1: this could be the header, a row of data or a title: pass --header";
            let read = read_table(text, &TableOptions::default());
            assert!(read.starts_with(doubt), "{text:?}: {read}");
            assert!(!read_table(text, &confirmed).contains("line"), "{text:?}");
        }
    }

    #[test]
    fn a_header_that_differs_from_its_values_needs_none() {
        for (text, expected) in [
            ("who,age\nann,17", r#"2={"who":"ann","age":"17"}"#),
            ("To\nann@example.org", r#"2={"To":"ann@example.org"}"#),
            ("Full name\nAda", r#"2={"Full name":"Ada"}"#),
            ("from,to\na.wav,a.mp3", r#"2={"from":"a.wav","to":"a.mp3"}"#),
            ("x1,x2\n1,2", r#"2={"x1":"1","x2":"2"}"#),
            ("path,size\n", ""),
        ] {
            assert_eq!(read_table(text, &TableOptions::default()), expected);
        }
    }
}

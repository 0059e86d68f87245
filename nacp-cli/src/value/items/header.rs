//! Finds a table's header.
//!
//! Nothing in the format marks one, and any difference from the rows below also occurs among data. So a row is the header only if
//! the user has said so or it begins with a usual name, and the user is told of every row that becomes no job.

use super::cell::is_one_of;
use super::rows::Row;
use super::{BadItem, bad};

/// How the name of a first column often ends, and a value rarely.
const NAMES: [&str; 7] = ["id", "name", "path", "file", "filename", "url", "email"];

/// More rows with one cell are a list.
const MAX_TITLE_ROWS: usize = 20;

/// Returns how many of a table's first `rows` have the shape of a title: one filled cell each, above a row with several.
pub(super) fn title_length(rows: &[Row]) -> usize {
    let mut top = rows.iter().take(MAX_TITLE_ROWS + 1);
    let length = top.position(|row| !row.is_lone()).unwrap_or(0);
    let [header, below @ ..] = &rows[length..] else {
        return 0;
    };
    let is_as_wide = |row: &Row| row.cells.len() == header.cells.len();
    match is_as_wide(&rows[0]) || below.first().map_or(header.gap > 0, is_as_wide) {
        true => length,
        false => 0,
    }
}

/// Returns the number of title rows among a table's first `rows`. Data can have that shape too, so a usual header must follow.
pub(super) fn skip_title(rows: &[Row]) -> Result<usize, BadItem> {
    let length = title_length(rows);
    match rows.split_at(length) {
        (title @ [first, ..], [header, ..]) if !is_usual(header) || title.iter().any(is_usual) => {
            let problem = format!(
                "this could be the header, data, or a title above a header on {}: remove a title, pass --columns NAME,NAME,… \
                 for data, or name every column and quote cells that contain the separator",
                header.place
            );
            Err(bad(first.place, problem))
        }
        _ => Ok(length),
    }
}

/// Fails if `row` may not be the header. Otherwise returns a warning, unless the user has confirmed it and no `title` is skipped.
pub(super) fn check(
    title: &[Row],
    row: &Row,
    is_confirmed: bool,
) -> Result<Option<String>, BadItem> {
    let place = row.place;
    let columns = match row.cells.len() {
        1 => "--lines or --columns NAME",
        _ => "--columns NAME,NAME,…",
    };
    let options = format!("pass --header if it names the columns, or {columns} if it is data");
    let skipped = |lines| format!("{lines} skipped as a title, and {place} is the header");
    Ok(Some(match title {
        [] if is_confirmed => return Ok(None),
        [] if is_usual(row) => format!("{place} is taken as the header: {options}"),
        [] => {
            let problem =
                format!("this could be the header, data or a title: remove a title, {options}");
            return Err(bad(place, problem));
        }
        [only] => skipped(format!("{} is", only.place)),
        [first, .., last] => skipped(format!(
            "lines {} to {} are",
            first.place.line, last.place.line
        )),
    }))
}

/// Returns whether each cell is a name, and the first a usual one such as `id`, `Name` or `image_url`.
fn is_usual(row: &Row) -> bool {
    let is_name = |text: &str| {
        text.starts_with(char::is_alphabetic)
            && text
                .chars()
                .all(|it| it.is_alphanumeric() || "_- ".contains(it))
    };
    let last_word = row.text(0).rsplit('_').next().unwrap_or_default();
    // `ID` is also the code of a state and of a country.
    is_one_of(last_word, &NAMES) && row.text(0) != "ID" && row.texts().all(is_name)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{read, read_table};
    use crate::value::items::{Items, Layout, TableOptions};

    /// Returns the values or the error, and the warning.
    fn csv(text: &str, has_header: bool) -> (String, Option<String>) {
        let options = TableOptions {
            has_header,
            has_only_data: true,
            columns: None,
        };
        let items = Items::with_options(text.as_bytes(), Some(Layout::Csv), &options).unwrap();
        (
            read_table(text, &options),
            items.warning().map(str::to_owned),
        )
    }

    #[test]
    fn a_first_row_without_a_usual_name_needs_an_option() {
        for text in [
            "ann@example.org\nbob@example.org",
            "ann@example.org",
            "ann,17\nbob,42\ncy,99",
            "ann,unknown\nbob,42",
            "Ann,pending\nBob,2024-01-02\nCy,2024-01-03",
            "Boise,ID\nReno,NV",
            "ID,Boise\nNV,Reno",
            "ann,email\nbob,post",
            "email,ann@example.org\nphone,5550100",
            "id,7\nzip,12345",
            "README\na.txt\nb.txt",
            "first name\nsecond name",
            "who,age\nann,17",
            "Our files\npath\na",
            "Files\n\npath\na",
            "#TYPE System.IO.FileInfo\n\"Name\"\n\"a\"",
        ] {
            let doubt =
                "line 1: this could be the header, data or a title: remove a title, pass --header";
            let (refused, _) = csv(text, false);
            assert!(refused.starts_with(doubt), "{text:?}: {refused}");
            let (values, warning) = csv(text, true);
            assert!(!values.contains("line") && warning.is_none(), "{text:?}");
        }
    }

    #[test]
    fn a_usual_header_is_taken_with_a_warning() {
        for (text, expected) in [
            ("id,zip\n1,007", r#"2={"id":"1","zip":"007"}"#),
            (
                "Name,Home town\nAda,Bath",
                r#"2={"Name":"Ada","Home town":"Bath"}"#,
            ),
            ("image_url\n\na", r#"3={"image_url":"a"}"#),
            ("path,size\n", ""),
        ] {
            let (values, warning) = csv(text, false);
            assert_eq!(values, expected);
            let start =
                "line 1 is taken as the header: pass --header if it names the columns, or --";
            assert!(warning.unwrap().starts_with(start), "{text:?}");
        }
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
                assert_eq!(csv(&text, false), (values, Some(warning)), "{text:?}");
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
            assert_eq!(csv(text, false).0, expected, "{text:?}");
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
                let (values, warning) = csv(&text, true);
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
            ("Ann,\nBob,Sales\nCy,17", 2),
            ("Sales\n\narea,2030\nn,1", 3),
            ("id,\n7,\nname,late\n9,", 3),
            ("Name\nCy\n\nLee;Ada", 4),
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
            let doubt = format!(
                "line 1: this could be the header, data, or a title above a header on line {header}: "
            );
            for has_header in [false, true] {
                let (refused, _) = csv(text, has_header);
                assert!(refused.starts_with(&doubt), "{text:?}: {refused}");
            }
        }
        let list = format!("Name\n{}Lee;Ada\nKim;Bo", "Cy\n".repeat(20));
        let expected = "line 22: 2 cells, but the header on line 1 has 1: remove any title above the header, or quote cells that contain ';'";
        assert_eq!(csv(&list, false).0, expected);
    }
}

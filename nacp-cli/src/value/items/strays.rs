//! Finds the rows that spreadsheets put among the data: units, totals and notes.

use super::cell::{has_digit, is_missing, is_number, is_one_of};
use super::rows::Row;
use super::{BadItem, bad};

const TOTALS: [&str; 11] = [
    "total", "totals", "subtotal", "sum", "summe", "gesamt", "totaal", "totale", "合计", "总计",
    "合計",
];

/// Checks the rows below a header, in their order.
#[derive(Debug)]
pub(super) struct Strays {
    /// Whether the first row looks like units.
    has_units: bool,
    /// Of the rows so far.
    above: Option<Above>,
}

#[derive(Debug, Clone, Copy)]
struct Above {
    /// Whether each has text in its first cell.
    are_labelled: bool,
    /// Whether each has text in several cells.
    are_wide: bool,
    /// The empty rows above the last.
    gap: u64,
}

impl Strays {
    /// `body` is the first rows below the header.
    pub(super) fn new(body: &[Row]) -> Self {
        Self {
            has_units: matches!(body, [row, below @ ..] if is_units(row, below)),
            above: None,
        }
    }

    pub(super) fn check(&mut self, row: &Row) -> Result<(), BadItem> {
        let is_labelled = !row.text(0).is_empty();
        let above = self.above;
        self.above = Some(Above {
            are_labelled: is_labelled && above.is_none_or(|it| it.are_labelled),
            are_wide: !row.is_lone() && above.is_none_or(|it| it.are_wide),
            gap: row.gap,
        });
        let kind = match above {
            None if self.has_units => "units, a header below a title,",
            Some(_) if is_named_totals(row) => "totals",
            Some(it) if it.are_labelled && !is_labelled && row.texts().all(is_number) => "totals",
            Some(it) if it.are_wide && row.is_lone() && row.gap > it.gap => "a note",
            _ => return Ok(()),
        };
        let problem = format!(
            "this could be {kind} or data: remove what is neither the header nor data, or pass --all-rows"
        );
        Err(bad(row.place, problem))
    }
}

/// Returns whether `row` has a word, or nothing, in each column in which the rows `below` have numbers.
fn is_units(row: &Row, below: &[Row]) -> bool {
    let data: Vec<_> = below.iter().filter(|it| !is_named_totals(it)).collect();
    let has_numbers = |column: &usize| {
        let mut values = data
            .iter()
            .map(|it| it.text(*column))
            .filter(|it| !is_missing(it));
        values.next().is_some_and(is_number) && values.all(is_number)
    };
    let columns = (0..row.cells.len()).filter(has_numbers);
    let cells: Vec<_> = columns.map(|column| row.text(column)).collect();
    let has_unit = cells.iter().any(|text| !is_missing(text));
    let is_blank = !cells.is_empty() && row.texts().all(is_missing);
    (has_unit || is_blank) && !cells.iter().any(|text| is_number(text))
}

/// Returns whether `row` has a label such as `Grand total:`, and otherwise only amounts.
fn is_named_totals(row: &Row) -> bool {
    let is_label = |text: &str| text.split([' ', ':']).any(|word| is_one_of(word, &TOTALS));
    let is_amount = |text: &str| has_digit(text) || is_missing(text);
    row.texts().any(is_label)
        && !row.is_lone()
        && row.texts().all(|text| is_amount(text) || is_label(text))
}

#[cfg(test)]
mod tests {
    use super::super::tests::read_table;
    use crate::value::items::TableOptions;

    #[test]
    fn units_totals_and_notes_need_an_option() {
        let confirmed = TableOptions {
            has_only_data: true,
            ..TableOptions::default()
        };
        let units = "units, a header below a title,";
        for (rows, line, kind) in [
            (",kg\nann,1\nbob,2", 2, units),
            ("-,[m/s2]\nann,1", 2, units),
            (",-\nann,1", 2, units),
            ("ann,1\nbob,2\nTotal,3", 4, "totals"),
            ("ann,1\nNorth total:,1 EUR\nbob,2", 3, "totals"),
            ("ann,1\nbob,2\n,3", 4, "totals"),
            ("ann,1\n,\nSource: shop,", 4, "a note"),
        ] {
            let text = format!("name,n\n{rows}");
            let doubt = format!(
                "line {line}: this could be {kind} or data: remove what is neither the header nor data, or pass --all-rows"
            );
            let read = read_table(&text, &TableOptions::default());
            assert!(read.ends_with(&doubt), "{rows:?}: {read}");
            assert!(read_table(&text, &confirmed).contains(&format!("{line}={{")));
        }
    }

    #[test]
    fn missing_values_are_data() {
        for rows in [
            "ann,n/a\nbob,2\ncy,3",
            "ann,\nbob,2\ncy,",
            ",1\nbob,2\n,3",
            "ann,1\ntotal.csv,2\nsum,of parts",
            "\nann,1\n\nbob,\n\ncy,3",
        ] {
            let read = read_table(&format!("name,n\n{rows}"), &TableOptions::default());
            assert_eq!(read.matches("={").count(), 3, "{rows:?}: {read}");
        }
    }
}

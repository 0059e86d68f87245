use std::iter::once;

use textwrap::core::display_width;

use super::wrapped;

/// So much room the last column has at least.
const LAST: usize = 16;

/// A wider cell would pad every other row, so it selects the block layout even in a pipe.
const MAX_COLUMN: usize = 1024;

/// Formats a table without truncation: the last column wraps, and rows that are too wide become
/// blocks.
pub(crate) fn table<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    width: usize,
) -> Vec<String> {
    let rows: Vec<_> = rows.collect();
    let is_used = |column: &usize| rows.iter().any(|row| !row[*column].is_empty());
    let columns: Vec<usize> = (0..N).filter(is_used).collect();
    let Some((&last, others)) = columns.split_last() else {
        return Vec::new();
    };
    let widest = |column: usize| {
        let cells = rows.iter().map(|row| display_width(&row[column]));
        cells.max().unwrap_or(0).max(display_width(head[column]))
    };
    let widths: Vec<_> = others
        .iter()
        .map(|column| (*column, widest(*column)))
        .collect();
    let before: usize = widths.iter().map(|(_, width)| width + 2).sum();
    let room = width.saturating_sub(before);
    if room < LAST.min(widest(last)) || widths.iter().any(|(_, width)| *width > MAX_COLUMN) {
        return rows
            .iter()
            .flat_map(|row| block(head, row, &columns, width))
            .collect();
    }
    let head = head.map(str::to_owned);
    let lines = once(&head).chain(&rows).flat_map(|row| {
        let mut line = String::new();
        for (column, width) in &widths {
            line += &row[*column];
            line += &" ".repeat(width + 2 - display_width(&row[*column]));
        }
        hung(&line, &row[last], room)
    });
    lines.collect()
}

/// One row, a line for each column.
fn block<const N: usize>(
    head: [&str; N],
    row: &[String; N],
    columns: &[usize],
    width: usize,
) -> Vec<String> {
    let widest = columns
        .iter()
        .map(|column| display_width(head[*column]))
        .max();
    let before = widest.unwrap_or(0) + 2;
    let used = columns.iter().filter(|column| !row[**column].is_empty());
    let lines = used.flat_map(|column| {
        let name = head[*column];
        let name = format!("{name}{}", " ".repeat(before - display_width(name)));
        hung(&name, &row[*column], width.saturating_sub(before))
    });
    lines.chain(once(String::new())).collect()
}

/// A text behind another one, with its further lines below its first.
pub(crate) fn hung(before: &str, text: &str, room: usize) -> Vec<String> {
    let indent = " ".repeat(display_width(before));
    let lines = wrapped(text, room).into_iter().enumerate();
    let mut lines: Vec<_> = lines
        .map(|(nth, line)| format!("{}{line}", if nth == 0 { before } else { &indent }))
        .collect();
    if lines.is_empty() {
        lines.push(before.trim_end().to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::table;

    const HEAD: [&str; 3] = ["APP", "KEY", "OFFERS"];

    fn shown(key: &str, width: usize) -> Vec<String> {
        let row = ["studio", key, "render, transcode, thumbnail"].map(str::to_owned);
        table(HEAD, [row].into_iter(), width)
    }

    #[test]
    fn an_empty_column_is_left_out_and_the_last_one_goes_on_below() {
        assert_eq!(
            shown("", 28),
            [
                "APP     OFFERS",
                "studio  render, transcode,",
                "        thumbnail",
            ]
        );
    }

    #[test]
    fn what_does_not_fit_beside_each_other_stands_below_each_other() {
        assert_eq!(
            shown("a-key-of-20-letters", 40),
            [
                "APP     studio",
                "KEY     a-key-of-20-letters",
                "OFFERS  render, transcode, thumbnail",
                "",
            ]
        );
    }
}

//! Finds the separator of a table from its first rows.

use std::iter::from_fn;

use super::rows::{Row, Rows};
use super::scanner::Scanner;
use super::{BadItem, bad, header};

const SEPARATORS: [u8; 4] = *b",;\t|";

/// Enough for a wrong separator to give rows of different widths.
const SAMPLE_ROWS: usize = 100;

/// Returns the separator that Excel's first line `sep=;` declares, and the length of that line.
pub(super) fn declared(sample: &[u8]) -> Option<(u8, usize)> {
    let line = sample.split(|byte| b"\r\n".contains(byte)).next()?;
    let (name, rest) = line.trim_prefix(b"\"").split_at_checked(4)?;
    let (separator, padding) = rest.split_first()?;
    let is_valid = (separator.is_ascii_punctuation() || b" \t".contains(separator))
        && *separator != b'"'
        && padding
            .iter()
            .all(|it| *it == b'"' || SEPARATORS.contains(it));
    (name.eq_ignore_ascii_case(b"sep=") && is_valid).then_some((*separator, line.len()))
}

/// Returns the separator that gives the most rows the width of the header. `usual` is the one that the format's name implies.
pub(super) fn detect(sample: &[u8], usual: u8) -> Result<u8, BadItem> {
    let trials = SEPARATORS.map(|separator| Trial::new(sample, separator));
    let needs_title = !(trials.iter()).any(|it| it.header == 0 && it.width > 1 && it.fits());
    // In a TSV file, other separators are text unless they split the first row.
    let may_have_title = |trial: &Trial| {
        needs_title && (usual != b'\t' || trial.separator == usual || trial.rows[0].cells.len() > 1)
    };
    let splits = |trial: &&Trial| trial.width > 1 && (trial.header == 0 || may_have_title(trial));
    let mut splitting: Vec<_> = trials.iter().filter(splits).collect();
    // A bar is more common in text than as a separator.
    splitting.sort_by_key(|it| {
        (
            it.fitting(),
            it.fits(),
            it.separator != b'|',
            it.separator == usual,
        )
    });
    match splitting[..] {
        [] if usual == b'\t' => Ok(usual),
        [] => trials
            .iter()
            .try_for_each(Trial::check_single)
            .map(|()| usual),
        [.., best] if best.separator == b'\t' && usual == b'\t' => Ok(usual),
        [.., other, best]
            if other.fitting() == best.fitting() && other.fits() && other.separator != b'|' =>
        {
            let (best, other, place) = (best.name(), other.name(), best.rows[0].place);
            let problem = format!(
                "the separator could be {best:?} or {other:?}: name it in a first line such as `sep={other}`"
            );
            Err(bad(place, problem))
        }
        [.., best] => Ok(best.separator),
    }
}

/// Returns the first rows as `separator` splits them, up to a fault.
pub(super) fn first_rows(sample: &[u8], separator: u8) -> Vec<Row> {
    let (mut scanner, mut rows) = (Scanner::new(sample), Rows::new(separator));
    let mut has_header = false;
    let read = || {
        let row = rows.read(&mut scanner).ok()??;
        if !has_header && !row.is_lone() {
            has_header = true;
            rows.follow(&row);
        }
        Some(row)
    };
    from_fn(read).take(SAMPLE_ROWS).collect()
}

/// How well one separator splits the first rows.
struct Trial {
    separator: u8,
    rows: Vec<Row>,
    /// The index of the header.
    header: usize,
    /// The number of cells in the header.
    width: usize,
}

impl Trial {
    fn new(sample: &[u8], separator: u8) -> Self {
        let rows = first_rows(sample, separator);
        let header = header::title_length(&rows);
        let width = rows.get(header).map_or(0, |row| row.cells.len());
        Self {
            separator,
            rows,
            header,
            width,
        }
    }

    fn name(&self) -> char {
        self.separator.into()
    }

    fn fitting(&self) -> usize {
        self.rows
            .iter()
            .filter(|it| it.cells.len() == self.width)
            .count()
    }

    fn fits(&self) -> bool {
        self.rows[self.header..]
            .iter()
            .all(|it| it.cells.len() == self.width)
    }

    /// Fails if what follows a single cell looks like a wider table, as opposed to a column with the odd separator in it.
    fn check_single(&self) -> Result<(), BadItem> {
        let is_table =
            |[row, next]: &&[Row; 2]| row.cells.len() > 1 && row.cells.len() == next.cells.len();
        let Some([row, _]) = self.rows.array_windows().find(is_table) else {
            return Ok(());
        };
        let problem = format!(
            "{} cells, but the header on {} has 1: remove any title above the header, or quote cells that contain {:?}",
            row.cells.len(),
            self.rows[0].place,
            self.name()
        );
        Err(bad(row.place, problem))
    }
}

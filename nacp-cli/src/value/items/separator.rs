//! Finds the separator of a table from its first rows.

use std::iter::from_fn;

use super::rows::Rows;
use super::scanner::Scanner;
use super::{BadItem, Place, bad};

const SEPARATORS: [u8; 4] = *b",;\t|";

/// Enough for a wrong separator to give rows of different widths.
const SAMPLE_ROWS: usize = 100;

/// Returns the separator that Excel's first line `sep=;` declares.
pub(super) fn declared(sample: &[u8]) -> Option<u8> {
    let line = sample.split(|byte| b"\r\n".contains(byte)).next()?;
    let (name, rest) = line
        .strip_prefix(b"\"")
        .unwrap_or(line)
        .split_at_checked(4)?;
    let (separator, padding) = rest.split_first()?;
    let is_valid = (separator.is_ascii_punctuation() || b" \t".contains(separator))
        && *separator != b'"'
        && padding
            .iter()
            .all(|it| *it == b'"' || SEPARATORS.contains(it));
    (name.eq_ignore_ascii_case(b"sep=") && is_valid).then_some(*separator)
}

/// Returns the separator that gives the most rows the width of the header. `usual` is the one that the format's name implies.
pub(super) fn detect(sample: &[u8], usual: u8) -> Result<u8, BadItem> {
    let trials = SEPARATORS.map(|separator| Trial::new(sample, separator));
    let mut splitting: Vec<_> = trials.iter().filter(|it| it.width() > 1).collect();
    if splitting.len() > 1 {
        // It is more common in text than as a separator.
        splitting.retain(|it| it.separator != b'|');
    }
    splitting.sort_by_key(|it| (it.fitting(), it.separator == usual));
    match splitting[..] {
        [] if usual == b'\t' => Ok(usual),
        [] => trials
            .iter()
            .try_for_each(Trial::check_single)
            .map(|()| usual),
        [.., best] if best.separator == b'\t' && usual == b'\t' => Ok(usual),
        [.., other, best] if other.fitting() == best.fitting() && best.fits() => {
            let (best, other, place) = (best.name(), other.name(), best.rows[0].0);
            let problem = format!(
                "the separator could be {best:?} or {other:?}: name it in a first line such as `sep={other}`"
            );
            Err(bad(place, problem))
        }
        [.., best] => Ok(best.separator),
    }
}

/// The first rows as one separator splits them, up to a fault.
struct Trial {
    separator: u8,
    /// Each one's place and width.
    rows: Vec<(Place, usize)>,
}

impl Trial {
    fn new(sample: &[u8], separator: u8) -> Self {
        let (mut scanner, mut rows) = (Scanner::new(sample), Rows::new(separator));
        let rows = from_fn(|| rows.read(&mut scanner).ok().flatten()).take(SAMPLE_ROWS);
        let rows = rows.map(|(place, cells)| (place, cells.len())).collect();
        Self { separator, rows }
    }

    fn name(&self) -> char {
        self.separator.into()
    }

    fn width(&self) -> usize {
        self.rows.first().map_or(0, |(_, width)| *width)
    }

    fn fitting(&self) -> usize {
        self.rows.iter().filter(|it| it.1 == self.width()).count()
    }

    fn fits(&self) -> bool {
        self.fitting() == self.rows.len()
    }

    /// Fails if what follows a single cell looks like a wider table, as opposed to a column with the odd separator in it.
    fn check_single(&self) -> Result<(), BadItem> {
        let mut pairs = self.rows.windows(2);
        match pairs.find(|pair| pair[0].1 > 1 && pair[0].1 == pair[1].1) {
            Some([(place, width), _]) => Err(bad(
                *place,
                format!(
                    "{width} cells, but the header on {} has 1: remove any title above the header, or quote cells that contain {:?}",
                    self.rows[0].0,
                    self.name()
                ),
            )),
            _ => Ok(()),
        }
    }
}

use std::collections::BTreeMap;
use std::io::{self, Read};

use nacp::Payload;
use nacp::net::text;
use nacp_cli::{Items, Layout, TableOptions, payload};
use serde_json::value::RawValue;

use crate::input::Input;

const LAYOUTS: [Option<Layout>; 7] = [
    Some(Layout::Jsonl),
    Some(Layout::Array),
    Some(Layout::Lines),
    None,
    Some(Layout::Csv),
    Some(Layout::Tsv),
    Some(Layout::Nul),
];

/// `submit` reads the same values and errors however its input arrives, and an array has the elements that `serde_json` finds.
/// A table has the rows that the `csv` crate finds by itself, below any title that it warns of.
pub fn batch_input(data: &[u8]) {
    let mut input = Input::new(data);
    let (layout, size) = (LAYOUTS[input.below(LAYOUTS.len())], input.below(8) + 1);
    let bytes = input.rest();
    let (whole, pieces) = (read(bytes, layout), read(Pieces { bytes, size }, layout));
    assert_eq!(whole, pieces);
    if layout == Some(Layout::Nul) {
        return;
    }
    let Ok(text) = text::decode(bytes.to_vec()) else {
        return assert!(whole.is_err());
    };
    if let (Some(Layout::Csv | Layout::Tsv), Ok(rows)) = (layout, &whole) {
        let items = Items::new(bytes, layout).unwrap();
        let has_title = items.warning().is_some_and(|it| it.contains("skipped"));
        check_table(&text, rows, has_title);
        // A doubt stops the reading, and changes no row.
        let mut wary = Items::with_options(bytes, layout, &TableOptions::default()).unwrap();
        let passed = std::iter::from_fn(|| wary.read().ok()?).map(|(at, row)| (at.line, row));
        assert!(rows.starts_with(&Vec::from_iter(passed)));
    }
    if layout == Some(Layout::Array)
        && let Ok(elements) = serde_json::from_str::<Vec<&RawValue>>(&text)
    {
        let expected: Option<Vec<_>> = elements.iter().map(|it| payload(it.get()).ok()).collect();
        let values = whole.map(|items| items.into_iter().map(|(_, value)| value).collect());
        assert_eq!(values.ok(), expected);
    }
}

fn check_table(text: &str, rows: &[(u64, Payload)], has_title: bool) {
    // The crate knows nothing of `sep=`, of byte order marks between rows, or of separators that end with a space.
    let is_padded = [", ", "; ", "\t ", "| "].iter().any(|it| text.contains(it));
    if is_padded || text.contains(['=', '\u{feff}']) {
        return;
    }
    let rows = Vec::from_iter(rows.iter().map(|(_, row)| row.decode::<Object>().ok()));
    let mut readings = b",;\t|"
        .iter()
        .map(|separator| objects(text, *separator, has_title));
    assert!(readings.any(|objects| objects.into_iter().map(Some).eq(rows.clone())));
}

type Object = BTreeMap<String, String>;

fn objects(text: &str, separator: u8, has_title: bool) -> Vec<Object> {
    let mut builder = csv::ReaderBuilder::new();
    builder
        .delimiter(separator)
        .has_headers(false)
        .flexible(true);
    let rows = builder
        .from_reader(text.as_bytes())
        .into_records()
        .flatten();
    let filled =
        |row: &csv::StringRecord| row.iter().filter(|cell| !cell.trim().is_empty()).count();
    let mut rows = rows.filter(|row| filled(row) > 0);
    let names = rows
        .find(|row| !has_title || filled(row) > 1)
        .unwrap_or_default();
    let object = |row: csv::StringRecord| {
        let members = names.iter().map(str::trim).zip(&row);
        let named = members.filter(|(name, _)| !name.is_empty());
        named
            .map(|(name, cell)| (name.into(), cell.into()))
            .collect()
    };
    rows.map(object).collect()
}

/// Returns each value with its line.
fn read(source: impl Read, layout: Option<Layout>) -> Result<Vec<(u64, Payload)>, String> {
    let mut items = Items::new(source, layout).map_err(|error| error.to_string())?;
    let mut values = Vec::new();
    while let Some((place, value)) = items.read().map_err(|error| format!("{error:?}"))? {
        values.push((place.line, value));
    }
    assert!(values.is_sorted_by_key(|(line, _)| line));
    Ok(values)
}

struct Pieces<'a> {
    bytes: &'a [u8],
    size: usize,
}

impl Read for Pieces<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&mut self.bytes).take(self.size as u64).read(buffer)
    }
}

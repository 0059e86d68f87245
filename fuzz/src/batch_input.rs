use std::io::{self, Read};

use nacp::Payload;
use nacp::net::text;
use nacp_cli::{Items, Layout, payload};
use serde_json::value::RawValue;

use crate::input::Input;

/// `submit` reads the same values and errors however its input arrives, and an array has the elements that `serde_json` finds.
pub fn batch_input(data: &[u8]) {
    let mut input = Input::new(data);
    let layouts = [Layout::Jsonl, Layout::Array, Layout::Lines];
    let (layout, size) = (layouts.get(input.below(4)).copied(), input.below(8) + 1);
    let bytes = input.rest();
    let (whole, pieces) = (read(bytes, layout), read(Pieces { bytes, size }, layout));
    let Ok(text) = text::decode(bytes.to_vec()) else {
        // Where a bad encoding is noticed depends on the reads.
        return assert!(whole.is_err() && pieces.is_err());
    };
    assert_eq!(whole, pieces);
    if layout == Some(Layout::Array)
        && let Ok(elements) = serde_json::from_str::<Vec<&RawValue>>(&text)
    {
        let expected: Option<Vec<_>> = elements.iter().map(|it| payload(it.get()).ok()).collect();
        let values = whole.map(|items| items.into_iter().map(|(_, value)| value).collect());
        assert_eq!(values.ok(), expected);
    }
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

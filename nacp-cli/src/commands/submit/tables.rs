//! Decides whether a file is a table, and makes a piped table checkable.

use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::path::Path;

use nacp::net::text;

use crate::value::items::{Items, Layout};

/// A pipe may never end, and the temporary directory may be in memory.
const MAX_SPOOLED_BYTES: u64 = 1 << 30;

/// Returns the layout that the extension of a table implies.
pub(super) fn layout_by_name(path: &Path) -> Option<Layout> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        "csv" => Some(Layout::Csv),
        "tsv" => Some(Layout::Tsv),
        _ => None,
    }
}

/// Returns whether a file is JSON input, whatever its name, and rewinds it. Broken JSON counts, or it would pass for one column.
/// Lines of strings do not, because that is how a quoted column looks.
pub(super) fn is_json(mut file: &File) -> io::Result<bool> {
    let start = first_bytes(file);
    file.rewind()?;
    let is_json = match start[..] {
        [b'{', b'"' | b'\'' | b'}'] | [b'[', b'{' | b'[' | b'"' | b'-' | b'0'..=b'9'] => true,
        [b'"', ..] => false,
        _ => is_valid_json(file),
    };
    file.rewind()?;
    Ok(is_json)
}

fn first_bytes(source: impl Read) -> Vec<u8> {
    let bytes = text::Reader::new(source).bytes().map_while(Result::ok);
    bytes
        .filter(|byte| !byte.is_ascii_whitespace())
        .take(2)
        .collect()
}

fn is_valid_json(source: impl Read) -> bool {
    Items::new(source, None).is_ok_and(|mut items| {
        std::iter::from_fn(|| items.read().transpose()).all(|item| item.is_ok())
    })
}

/// Copies a pipe to a temporary file without a name, so that all of it can be checked before any is submitted.
pub(super) fn spool(pipe: impl Read) -> io::Result<File> {
    let explain = |error| io::Error::other(format!("cannot copy it to a temporary file: {error}"));
    let mut file = tempfile::tempfile().map_err(explain)?;
    let copied = io::copy(&mut pipe.take(MAX_SPOOLED_BYTES + 1), &mut file);
    if copied.map_err(explain)? > MAX_SPOOLED_BYTES {
        let message = "a table in a pipe has at most 1 GiB: submit it as a file";
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    file.rewind()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_and_broken_json_is_no_table() {
        for (text, expected) in [
            ("\"a\"\n\"b\"\n", false),
            ("\u{feff}\r\n\"id\"\r\n7\r\n", false),
            ("\"id\"", false),
            ("1\n2", true),
            ("[true]", true),
            ("{\"a\":1}\n{\"a\":", true),
            ("[\n  1,\n  x]", true),
            ("\"id\"\n1\n007\n", false),
            ("\"a\",\"b\"\n1,2", false),
            ("[id],[name]\n1,x", false),
        ] {
            let file = spool(text.as_bytes()).unwrap();
            assert_eq!(is_json(&file).unwrap(), expected, "{text}");
            assert_eq!(io::read_to_string(file).unwrap(), text);
        }
    }
}

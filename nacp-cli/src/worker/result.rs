//! A program's standard output, which becomes the job's result or else goes to its log.

use nacp::{JobContext, Payload};
use serde_json::value::RawValue;

use super::StdoutMode;
use super::error::AttemptError;
use super::lines::Lines;
use super::non_finite;
use super::streams::warn;
use crate::value::{self, ValueError};

/// Half of the log that a job retains, which leaves the other half to standard error.
const MAX_LOGGED: usize = 32 << 10;

/// The result of a successful run.
#[derive(Debug)]
pub(super) struct Decoded {
    payload: Payload,
    /// Whether it is a string although its last line is JSON, as when a library has printed a notice.
    is_mixed: bool,
}

impl Decoded {
    pub(super) fn new(bytes: &[u8], mode: StdoutMode) -> Result<Self, AttemptError> {
        let unmarked = bytes.trim_prefix("\u{feff}".as_bytes());
        if mode == StdoutMode::Json {
            serde_json::from_slice::<&RawValue>(unmarked)?;
        }
        let mut is_mixed = false;
        let payload = match (str::from_utf8(unmarked), mode) {
            (_, StdoutMode::Log) => Payload::null(),
            (Err(_), _) => {
                is_mixed = mode == StdoutMode::Auto && ends_with_json(unmarked);
                Payload::byte_string(bytes.to_vec())
            }
            (Ok(text), StdoutMode::Auto) if text.trim().is_empty() => Payload::null(),
            (Ok(text), StdoutMode::Auto) => match value::payload(&non_finite::tag(text)) {
                Ok(parsed) if value::is_respelled(text, &parsed) => string(text)?,
                Ok(parsed) => parsed,
                Err(error) if error.is_loss() => match text.trim_start().starts_with(['{', '[']) {
                    true => return Err(error.into()),
                    false => string(text)?,
                },
                Err(_) => {
                    is_mixed = ends_with_json(unmarked);
                    string(text)?
                }
            },
            (Ok(text), StdoutMode::Json) => value::payload(text)?,
            (Ok(text), StdoutMode::Text) => string(text)?,
        };
        Ok(Self { payload, is_mixed })
    }

    pub(super) fn into_payload(self, ctx: &JobContext) -> Payload {
        if self.is_mixed {
            warn(
                ctx,
                "standard output ends with JSON but is not one JSON value, so it is returned unparsed; \
                 start the worker with --stdout json to fail such a job, or with --stdout text to accept it",
            );
        }
        self.payload
    }
}

fn string(text: &str) -> Result<Payload, ValueError> {
    let line = text
        .strip_suffix("\r\n")
        .or_else(|| text.strip_suffix('\n'));
    Ok(Payload::new(line.unwrap_or(text))?)
}

fn ends_with_json(bytes: &[u8]) -> bool {
    let mut lines = bytes
        .trim_ascii_end()
        .rsplit(|byte| matches!(byte, b'\n' | b'\r'));
    let last = non_finite::mask(&String::from_utf8_lossy(lines.next().unwrap_or_default()));
    serde_json::from_str::<&RawValue>(&last).is_ok()
}

/// Returns the log text for output that has not become a result. Test runners and compilers explain failures there.
pub(super) fn to_log(bytes: &[u8]) -> String {
    if bytes.trim_ascii().is_empty() {
        return String::new();
    }
    let (size, end) = (
        bytes.len(),
        &bytes[bytes.len().saturating_sub(MAX_LOGGED)..],
    );
    if end.contains(&0) {
        return format!("nacp-cli: discarded {size} bytes of binary standard output\n");
    }
    let title = if end.len() < size {
        format!("nacp-cli: the last {MAX_LOGGED} of {size} bytes of standard output:\n")
    } else {
        "nacp-cli: standard output:\n".to_owned()
    };
    let mut lines = Lines::default();
    title + &lines.push(end) + &lines.finish()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_mode_decides_how_output_is_read() {
        use StdoutMode::{Auto, Json, Text};
        for (bytes, mode, expected) in [
            (&b"\xef\xbb\xbf[1]\r\n"[..], Auto, Some(json!([1]))),
            (b"1\n2\n", Auto, Some(json!("1\n2"))),
            (b"[NaN]", Auto, Some(json!([{"$float": "NaN"}]))),
            (b"", Auto, Some(json!(null))),
            (b"  17\n", Auto, Some(json!(17))),
            (b"-0.25\n", Auto, Some(json!(-0.25))),
            (b"1.10\n", Auto, Some(json!("1.10"))),
            (b"1234e56\n", Auto, Some(json!("1234e56"))),
            (b"-0", Auto, Some(json!("-0"))),
            (b"Infinity\n", Auto, Some(json!("Infinity"))),
            (b"[1.10]", Auto, Some(json!([1.1]))),
            (b"1e-400\n", Auto, Some(json!("1e-400"))),
            (b"[1e-400]", Auto, None),
            (br#"{"a":1,"a":2}"#, Auto, None),
            (b"1e-400", Json, None),
            (b"1.10", Json, Some(json!(1.1))),
            (b"\xff\n", Auto, Some(json!({"$bytes": "ff0a"}))),
            (b"12e3\r\n", Text, Some(json!("12e3"))),
            (b"", Text, Some(json!(""))),
            (b"true", Json, Some(json!(true))),
            (b"", Json, None),
            (b"\"\xff\"", Json, None),
        ] {
            let decoded = Decoded::new(bytes, mode).ok();
            let shown = decoded.map(|decoded| value::shown(&decoded.payload));
            assert_eq!(shown, expected, "{bytes:?}");
        }
    }

    #[test]
    fn only_unparsed_output_that_ends_with_json_is_mixed() {
        use StdoutMode::{Auto, Text};
        for (bytes, mode, is_mixed) in [
            (&b"notice\n{\"a\":NaN}\r\n\n"[..], Auto, true),
            (b"\xff\n[1]", Auto, true),
            (b"notice\n[1]", Text, false),
            (b"[1]\nnotice", Auto, false),
            (b"1.10", Auto, false),
            (b"[\n1\n]", Auto, false),
        ] {
            let decoded = Decoded::new(bytes, mode).unwrap();
            assert_eq!(decoded.is_mixed, is_mixed, "{bytes:?}");
        }
    }

    #[test]
    fn the_log_gets_the_end_of_long_output_and_no_binary_data() {
        let end = "y\n".repeat(MAX_LOGGED / 2);
        assert_eq!(
            to_log(format!("x\n{end}").as_bytes()),
            format!("nacp-cli: the last 32768 of 32770 bytes of standard output:\n{end}")
        );
        assert_eq!(
            to_log(b"\x89PNG\0"),
            "nacp-cli: discarded 5 bytes of binary standard output\n"
        );
        assert_eq!(to_log(b"\n"), "");
    }
}

//! The JSON lines that a program writes to its FIFO.

use std::collections::BTreeMap;

use nacp::Payload;
use serde_json::value::RawValue;
use thiserror::Error;

use super::checkpoint::Checkpoint;
use super::non_finite;
use crate::value::{self, ValueError};

/// The size limit of a line, and thus of a checkpoint.
pub(super) const MAX_LINE: usize = 1 << 20;

/// One line.
#[derive(Debug, Default)]
pub(super) struct Update {
    /// An invalid one must not cost the checkpoint beside it.
    pub(super) progress: Option<Result<Payload, ValueError>>,
    pub(super) checkpoint: Option<Checkpoint>,
}

/// Why a line is ignored.
#[derive(Debug, Error)]
pub(super) enum UpdateError {
    #[error("it exceeds {MAX_LINE} bytes")]
    TooLong,
    #[error("it is not UTF-8")]
    Encoding,
    #[error("expected one JSON object per line: {:.200}", .0.to_string().replace(" line 1 ", " "))]
    Syntax(#[from] serde_json::Error),
    #[error("unknown field `{0:.40}`, expected `progress` or `checkpoint`")]
    Field(String),
    #[error("invalid progress: {0}")]
    Progress(#[from] ValueError),
}

impl Update {
    pub(super) fn parse(line: &[u8]) -> Result<Self, UpdateError> {
        let text = str::from_utf8(line)
            .ok()
            .filter(|text| !text.contains('\0'));
        // A program that reopens the FIFO may write a byte order mark each time.
        let text = text
            .ok_or(UpdateError::Encoding)?
            .trim_start_matches('\u{feff}');
        let mut update = Self::default();
        if text.trim().is_empty() {
            return Ok(update);
        }
        let masked = non_finite::mask(text);
        for (name, raw) in serde_json::from_str::<BTreeMap<String, &RawValue>>(&masked)? {
            let start = raw.get().as_ptr().addr() - masked.as_ptr().addr();
            let json = &text[start..][..raw.get().len()];
            match name.as_str() {
                "progress" => update.progress = Some(value::payload(&non_finite::tag(json))),
                "checkpoint" => update.checkpoint = Some(Checkpoint::new(json.to_owned())),
                _ => return Err(UpdateError::Field(name)),
            }
        }
        Ok(update)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_keeps_its_text() {
        let update = Update::parse(br#"{"checkpoint": [NaN, 1.50] }"#).unwrap();
        assert_eq!(update.checkpoint.unwrap().json(), b"[NaN, 1.50]");
    }

    #[test]
    fn byte_order_marks_and_blank_lines_are_accepted() {
        let update = Update::parse("\u{feff} {\"progress\":1} ".as_bytes()).unwrap();
        assert_eq!(update.progress.unwrap().ok(), Payload::new(&1).ok());
        let blank = Update::parse(b" \t").unwrap();
        assert!(blank.progress.is_none() && blank.checkpoint.is_none());
    }

    #[test]
    fn an_invalid_progress_leaves_the_checkpoint_of_its_line() {
        let update = Update::parse(br#"{"progress": 1e-400, "checkpoint": 7}"#).unwrap();
        assert!(update.progress.unwrap().is_err());
        assert_eq!(update.checkpoint.unwrap().json(), b"7");
    }

    #[test]
    fn an_invalid_line_is_explained() {
        let error = |line| Update::parse(line).unwrap_err().to_string();
        assert_eq!(
            error(br#"{"done":1}"#),
            "unknown field `done`, expected `progress` or `checkpoint`"
        );
        assert_eq!(
            error(br#"{"progress":1,}"#),
            "expected one JSON object per line: trailing comma at column 15"
        );
        assert_eq!(error(b"{\0}\0"), "it is not UTF-8");
    }
}

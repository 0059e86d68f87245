//! The retained end of a job's log (specification, 16.3.6).

use serde::{Deserialize, Serialize};

use crate::wire::history::JobLog;

pub const MAX_BYTES: usize = 64 << 10;
const MAX_REDRAWN: usize = 1024;

/// Returns as much of a redrawn line as is kept.
pub fn redrawn(line: &str) -> Option<String> {
    (!line.is_empty()).then(|| line[..line.floor_char_boundary(MAX_REDRAWN)].to_owned())
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Log {
    /// The bytes dropped before `text`.
    pub start: u64,
    pub text: String,
}

impl Log {
    pub(crate) fn end(&self) -> u64 {
        self.start.saturating_add(self.text.len() as u64)
    }

    /// Appends text that follows a gap of `skipped` bytes.
    pub fn append(&mut self, skipped: u64, text: &str) {
        let excess = text.ceil_char_boundary(text.len().saturating_sub(MAX_BYTES));
        let gap = skipped.saturating_add(excess as u64);
        if gap > 0 {
            self.start = self.end().saturating_add(gap);
            self.text.clear();
        }
        self.text.push_str(&text[excess..]);
        // Trimming on every append would move the whole text for each line.
        if self.text.len() > 2 * MAX_BYTES {
            self.trim();
        }
    }

    pub fn trim(&mut self) {
        let excess = self
            .text
            .ceil_char_boundary(self.text.len().saturating_sub(MAX_BYTES));
        self.text.drain(..excess);
        self.start = self.start.saturating_add(excess as u64);
    }

    pub fn read(&self, offset: u64, is_finished: bool) -> JobLog {
        let skip = offset
            .saturating_sub(self.start)
            .min(self.text.len() as u64);
        let skip = self.text.ceil_char_boundary(skip as usize);
        JobLog {
            text: self.text[skip..].to_owned(),
            start: self.start.saturating_add(skip as u64),
            end: self.end(),
            is_finished,
            redrawn: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_keeps_whole_characters_and_counts_what_it_drops() {
        let mut log = Log::default();
        (0..50_000).for_each(|_| log.append(0, "€"));
        log.trim();
        let all = log.read(0, false);
        assert_eq!(
            (all.start, all.end, all.text.len()),
            (84_465, 150_000, 65_535)
        );
        assert_eq!(log.read(149_995, false).text, "€");
        log.append(7, "end");
        let rest = log.read(150_000, false);
        assert_eq!((rest.start, rest.text.as_str()), (150_007, "end"));
        assert_eq!(log.read(u64::MAX, false).start, 150_010);
    }
}

//! Collects a job's partial results for the tool's result. The items of an output stream arrive in the same form.

use nacp::Payload;
use nacp::jobs::JobItem;
use rmcp::model::{CallToolResult, ContentBlock};

use super::tools::result;
use crate::value;

/// The most text that is collected, which is already more than most assistants can read.
const MAX_BYTES: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Parts {
    /// One line of JSON for each part up to the first that is omitted.
    lines: String,
    omitted: u64,
}

impl Parts {
    /// Adds an item, unless it is a progress update or a repeat.
    pub(super) fn add(&mut self, item: &JobItem) {
        if !item.is_part || item.is_repeat {
            return;
        }
        self.omitted = self.omitted.saturating_add(item.missed.unwrap_or(0));
        let line = (self.omitted == 0).then(|| format!("{}\n", value::shown_answer(&item.payload)));
        match line.filter(|line| self.lines.len() + line.len() <= MAX_BYTES) {
            Some(line) => self.lines += &line,
            None => self.omitted = self.omitted.saturating_add(1),
        }
    }

    /// Returns the job's result, followed by the parts. If they are all that it has produced, omitting one is an error.
    pub(super) fn into_result(self, payload: &Payload, has_output_schema: bool) -> CallToolResult {
        let mut result = result(payload, has_output_schema);
        if self.lines.is_empty() && self.omitted == 0 {
            return result;
        }
        if value::shown_answer(payload).is_null() {
            result.content.clear();
            result.is_error = Some(self.omitted > 0);
        }
        // First, because clients cut off long results.
        if self.omitted > 0 {
            result.content.push(ContentBlock::text(format!(
                "the job succeeded, but its last {} items are omitted: a result holds up to {} MiB of consecutive items",
                self.omitted,
                MAX_BYTES >> 20
            )));
        }
        if !self.lines.is_empty() {
            result.content.push(ContentBlock::text(self.lines));
        }
        result
    }
}

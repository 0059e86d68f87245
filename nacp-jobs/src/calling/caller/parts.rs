//! The position of a reader in a job's parts, across requests (specification, 15.2).

use nacp_proto::Payload;

use crate::effect::Part;

#[derive(Debug, Default)]
pub(super) struct PartCursor {
    /// The number of the next part of the current request, if the worker numbers them.
    next: Option<u64>,
    /// One more than the highest number received.
    end: u64,
    missed: u64,
    /// Whether an unnumbered part may follow a gap.
    has_resumed: bool,
    is_uncertain: bool,
}

impl PartCursor {
    /// Begins a request. A job without a key always starts from its first part.
    pub(super) fn begin(&mut self, has_key: bool, is_resubmission: bool) {
        self.next = (!has_key).then_some(0);
        self.has_resumed = is_resubmission;
    }

    pub(super) const fn seek(&mut self, next: u64) {
        self.next = Some(next);
    }

    pub(super) fn take(&mut self, payload: Payload) -> Part {
        let Some(number) = self.next else {
            self.is_uncertain = true;
            let missed = (!std::mem::take(&mut self.has_resumed)).then_some(0);
            return Part {
                payload,
                number: None,
                missed,
                is_repeat: false,
            };
        };
        let (missed, is_repeat) = (number.saturating_sub(self.end), number < self.end);
        self.next = Some(number.saturating_add(1));
        self.end = self.end.max(number.saturating_add(1));
        self.missed = self.missed.saturating_add(missed);
        Part {
            payload,
            number: Some(number),
            missed: Some(missed),
            is_repeat,
        }
    }

    /// Returns how many parts were missed in all, including those after the last one received.
    pub(super) fn missed(&self) -> Option<u64> {
        let trailing = self.next.unwrap_or(0).saturating_sub(self.end);
        (!self.is_uncertain).then(|| self.missed.saturating_add(trailing))
    }
}

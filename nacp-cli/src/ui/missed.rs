use std::fmt;

use serde::{Serialize, Serializer};

/// The number of events or progress updates that did not arrive. Serializes as null if it is unknown.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Missed {
    counted: u64,
    has_unknown_gap: bool,
}

impl Missed {
    /// Adds a gap. `None` is a gap of unknown size, which makes the total unknown.
    pub(crate) const fn add(&mut self, gap: Option<u64>) {
        match gap {
            Some(gap) => self.counted = self.counted.saturating_add(gap),
            None => self.has_unknown_gap = true,
        }
    }
}

impl fmt::Display for Missed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.has_unknown_gap, self.counted) {
            (false, counted) => write!(f, "{counted} missed"),
            (true, 0) => f.write_str("an unknown number missed"),
            (true, counted) => write!(f, "an unknown number missed (at least {counted})"),
        }
    }
}

impl Serialize for Missed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (!self.has_unknown_gap)
            .then_some(self.counted)
            .serialize(serializer)
    }
}

/// Formats one gap for a CSV cell or a template.
pub(crate) fn gap_text(gap: Option<u64>) -> String {
    gap.map_or_else(|| "unknown".to_owned(), |gap| gap.to_string())
}

#[cfg(test)]
mod tests {
    use super::Missed;

    #[test]
    fn one_unknown_gap_makes_the_total_unknown() {
        let mut missed = Missed::default();
        let mut add = |gap| {
            missed.add(gap);
            format!("{missed}; {}", serde_json::json!(missed))
        };
        assert_eq!(add(Some(2)), "2 missed; 2");
        assert_eq!(add(None), "an unknown number missed (at least 2); null");
        assert_eq!(add(Some(1)), "an unknown number missed (at least 3); null");
    }
}

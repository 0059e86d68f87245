//! Derives MCP's `progress` and `total` from the updates of a job.

use serde_json::Value;

#[derive(Debug, Default)]
pub(super) struct Progress {
    last: Option<f64>,
    total: Option<f64>,
}

impl Progress {
    /// Returns the progress and, if known, the total. Updates are counted until one states a total.
    pub(super) fn advance(&mut self, update: &Value) -> (f64, Option<f64>) {
        let stated = match self.measure(update).filter(|(_, total)| *total > 0.0) {
            Some((done, total)) => {
                self.total = Some(total);
                done
            }
            None if self.total.is_some() => 0.0,
            None => self.last.unwrap_or(0.0) + 1.0,
        };
        // MCP requires an increase with every notification, even if the job stalls or goes back.
        let progress = self.last.map_or(stated, |last| stated.max(last.next_up()));
        self.last = Some(progress);
        (progress, self.total.filter(|total| progress <= *total))
    }

    fn measure(&self, update: &Value) -> Option<(f64, f64)> {
        let field = |name: &str| update[name].as_f64();
        if let Some(stated) = field("done")
            .or_else(|| field("progress"))
            .zip(field("total"))
        {
            return Some(stated);
        }
        if let Some(left) = field("left") {
            let total = field("total").or(self.total).unwrap_or(left).max(left);
            return Some((total - left, total));
        }
        field("percent").map(|percent| (percent, 100.0))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn advanced<const N: usize>(updates: [Value; N]) -> [(f64, Option<f64>); N] {
        let mut progress = Progress::default();
        updates.map(|update| progress.advance(&update))
    }

    #[test]
    fn a_total_is_taken_from_the_usual_fields() {
        assert_eq!(advanced([json!({"percent": 40})]), [(40.0, Some(100.0))]);
        let left = advanced([json!({"left": 3}), json!({"left": 0})]);
        assert_eq!(left, [(0.0, Some(3.0)), (3.0, Some(3.0))]);
        assert_eq!(advanced([json!("a"), json!(7)]), [(1.0, None), (2.0, None)]);
    }

    #[test]
    fn progress_increases_when_the_job_does_not() {
        let done = |done: u8| json!({"done": done, "total": 9});
        let expected = [5.0, 5_f64.next_up(), 5_f64.next_up().next_up(), 6.0];
        let actual = advanced([done(5), json!("retrying"), done(2), done(6)]);
        assert_eq!(actual, expected.map(|progress| (progress, Some(9.0))));
    }
}

//! Progress bars for updates of the form `{"done": 3, "total": 90}`.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};
use serde_json::Value;

/// Estimates the remaining time from the average rate since the first update that it has seen.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    /// The first and the latest change of `done`.
    samples: Option<[(Instant, f64); 2]>,
}

impl Meter {
    /// Returns a bar of `width` cells, followed by the counts, the ETA and the update's other fields.
    /// Returns `None` if the update has another form.
    pub(crate) fn render(&mut self, update: &Value, now: Instant, width: usize) -> Option<String> {
        let done = update["done"].as_f64().filter(|done| *done >= 0.0)?;
        let total = update["total"].as_f64().filter(|total| *total > 0.0)?;
        let filled = "#".repeat(((done / total).min(1.0) * width as f64) as usize);
        let mut text = format!("[{filled:-<width$}] {}/{}", update["done"], update["total"]);
        if let Some(left) = self.estimate(now, done, total) {
            text += &format!(" ETA {}", rough(left));
        }
        let mut others = update.as_object()?.clone();
        others.retain(|name, _| name != "done" && name != "total");
        if !others.is_empty() {
            text += &format!(" {}", Value::Object(others));
        }
        Some(text)
    }

    fn estimate(&mut self, now: Instant, done: f64, total: f64) -> Option<Duration> {
        let [(start, first), (end, _)] = *self.samples.insert(match self.samples {
            Some([first, (_, last)]) if done > last => [first, (now, done)],
            Some(same @ [_, (_, last)]) if done == last => same,
            // The job has resumed from an earlier checkpoint.
            Some(_) | None => [(now, done); 2],
        });
        let seconds = (total - done) / (done - first) * (end - start).as_secs_f64();
        Duration::try_from_secs_f64(seconds.ceil())
            .ok()
            .filter(|left| !left.is_zero())
    }
}

/// Formats a duration in its two largest units.
pub(crate) fn rough(duration: Duration) -> String {
    let text = humantime::format_duration(Duration::from_secs(duration.as_secs())).to_string();
    text.split(' ').take(2).collect::<Vec<_>>().join(" ")
}

/// Returns a terminal area that shows its message in place, and is erased when it is dropped.
pub(crate) fn live_text(target: ProgressDrawTarget, template: &'static str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is a valid constant");
    let area = ProgressBar::with_draw_target(None, target)
        .with_style(style)
        .with_finish(ProgressFinish::AndClear);
    // Redraws are rate limited, so the last of a burst may be skipped.
    area.enable_steady_tick(Duration::from_millis(250));
    area
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_eta_counts_only_the_progress_that_was_observed() {
        let (mut meter, start) = (Meter::default(), Instant::now());
        for (seconds, done, expected) in [
            (0, 50, "[##--] 50/100"),
            (20, 60, "[##--] 60/100 ETA 1m 20s"),
            (25, 60, "[##--] 60/100 ETA 1m 20s"),
            (90, 25, "[#---] 25/100"),
            (100, 75, "[###-] 75/100 ETA 5s"),
            (110, 100, "[####] 100/100"),
            (120, 200, "[####] 200/100"),
        ] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(
                meter
                    .render(&json!({"done": done, "total": 100}), now, 4)
                    .unwrap(),
                expected
            );
        }
    }

    #[test]
    fn other_fields_are_kept_and_other_forms_have_no_bar() {
        let render = |update| Meter::default().render(&update, Instant::now(), 2);
        assert_eq!(
            render(json!({"done": 0.5, "total": 1, "loss": 2})).unwrap(),
            r#"[#-] 0.5/1 {"loss":2}"#
        );
        for update in [
            json!(1),
            json!({"done": 0, "total": 0}),
            json!({"done": true, "total": 1}),
        ] {
            assert_eq!(render(update), None);
        }
    }

    #[test]
    fn a_duration_has_two_units_at_most() {
        assert_eq!(rough(Duration::from_millis(900)), "0s");
        assert_eq!(rough(Duration::from_secs(93_784)), "1day 2h");
    }
}

//! Reporting through the `metrics` crate.

use metrics::{Label, Unit, counter, describe_counter, describe_gauge, gauge};
use nacp::AppId;

use crate::status::Status;

const REPORTS: &str = "nacp_spool_reports_total";
const REASONS: [&str; 8] = [
    "dead-letter",
    "evicted",
    "damaged",
    "torn",
    "full",
    "other-user",
    "storage",
    "retry",
];

pub(super) struct Metrics {
    labels: [Label; 2],
    /// The gauges are looked up only when one changes.
    published: Option<[u64; 6]>,
}

impl Metrics {
    pub(super) fn new(app: &AppId, path: &str) -> Self {
        describe_gauge!(
            "nacp_spool_records",
            "Spooled calls that wait or are in flight."
        );
        describe_gauge!("nacp_spool_bytes", Unit::Bytes, "Size of those calls.");
        describe_gauge!(
            "nacp_spool_waiting_for_user",
            "Spooled calls that wait for another user."
        );
        describe_gauge!("nacp_spool_dead_letters", "Stored dead letters.");
        describe_gauge!(
            "nacp_spool_dead_letter_bytes",
            Unit::Bytes,
            "Size of the dead letters."
        );
        describe_gauge!(
            "nacp_spool_lost_records",
            "Records evicted or found damaged since the spool was created."
        );
        describe_counter!(
            REPORTS,
            "Lost records, dead letters, retries and other warnings."
        );
        let labels = [("app", app.as_str()), ("path", path)];
        let this = Self {
            labels: labels
                .map(|(name, value)| Label::new(name, std::sync::Arc::<str>::from(value))),
            published: None,
        };
        // `rate()` cannot see the increase with which a series first appears.
        REASONS.into_iter().for_each(|reason| this.count(reason, 0));
        this
    }

    pub(super) fn count(&self, reason: &'static str, count: u64) {
        let mut labels = self.labels.to_vec();
        labels.push(Label::new("reason", reason));
        counter!(REPORTS, labels).increment(count);
    }

    pub(super) fn publish(&mut self, status: &Status) {
        let gauges = [
            ("nacp_spool_records", status.records),
            ("nacp_spool_bytes", status.bytes),
            ("nacp_spool_waiting_for_user", status.waiting_for_user),
            ("nacp_spool_dead_letters", status.dead_letters),
            ("nacp_spool_dead_letter_bytes", status.dead_letter_bytes),
            // An open counts its losses before the first scrape, so only a value that outlasts the restart shows an increase.
            (
                "nacp_spool_lost_records",
                status.evicted.saturating_add(status.damaged),
            ),
        ];
        let values = Some(gauges.map(|(_, value)| value));
        if std::mem::replace(&mut self.published, values) != values {
            for (name, value) in gauges {
                gauge!(name, self.labels.iter()).set(value as f64);
            }
        }
    }
}

//! The metrics of a hub's queues.

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use nacp_hub::HubEndpoint as _;

use crate::clock::now;
use crate::driver::Driver;

pub(super) fn publish(driver: &Driver) {
    let queues = driver.lock().endpoint.queues(now());
    for queue in queues {
        let labels = [("app", driver.app.to_string()), ("name", queue.name)];
        let stages = [
            ("queued", queue.queued),
            ("delayed", queue.delayed),
            ("paused", queue.paused),
            ("running", queue.running),
            ("succeeded", queue.succeeded),
            ("failed", queue.failed),
            ("aborted", queue.aborted),
        ];
        for (stage, count) in stages {
            let [app, name] = labels.clone();
            gauge!("nacp_hub_jobs", &[app, name, ("stage", stage.to_owned())]).set(count as f64);
        }
        let slots = queue
            .workers
            .iter()
            .map(|worker| worker.slots)
            .filter(|slots| *slots > 0);
        gauge!("nacp_hub_oldest_queued_seconds", &labels).set(queue.oldest_age_ms as f64 / 1000.0);
        gauge!("nacp_hub_workers", &labels).set(slots.clone().count() as f64);
        gauge!("nacp_hub_slots", &labels).set(slots.sum::<u64>() as f64);
        gauge!("nacp_hub_queue_paused", &labels).set(u8::from(queue.is_paused));
        for schedule in queue.schedules {
            let [app, name] = labels.clone();
            counter!(
                "nacp_hub_skipped_ticks_total",
                &[app, name, ("schedule", schedule.id)]
            )
            .absolute(schedule.skipped);
        }
    }
}

pub(super) fn describe() {
    describe_gauge!("nacp_hub_jobs", "A hub's jobs in each stage.");
    describe_gauge!(
        "nacp_hub_oldest_queued_seconds",
        Unit::Seconds,
        "Age of the oldest queued job."
    );
    describe_gauge!("nacp_hub_queue_paused", "1 while the queue is paused.");
    describe_counter!(
        "nacp_hub_skipped_ticks_total",
        "Ticks of a schedule that made no job."
    );
    describe_gauge!("nacp_hub_workers", "Workers that accept the job.");
    describe_gauge!("nacp_hub_slots", "Slots of those workers, free or in use.");
}

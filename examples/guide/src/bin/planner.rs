use std::time::Duration;

use nacp::NApp;
use nacp::hub::{HubConfig, HubSchedule, JobOptions, JobQuery, Recurrence};
use nacp::store::JobStore;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut config = HubConfig::new(["report", "clean"]);
    config.jobs[0].concurrency_per_key = Some(2);
    let hourly = Recurrence::every(Duration::from_secs(3600))?;
    config.schedules = vec![HubSchedule::new("hourly", "clean", hourly)];
    let store = JobStore::open("planner.redb")?;
    let hub = NApp::builder("hub").hub(store, config).start().await?;

    let options = JobOptions::default()
        .priority(5)
        .delay(Duration::from_secs(600))
        .concurrency_key("acme");
    let request = hub.run("hub", "report", "June").key("acme-june");
    let job = request.options(options).await?;
    job.accepted().await?;

    let mut query = JobQuery::default();
    query.name = Some("report".into());
    for job in hub.job_history("hub", &query).await?.jobs {
        println!("{} is {}, priority {}", job.name, job.stage, job.priority);
    }
    Ok(())
}

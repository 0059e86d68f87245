//! The interoperability peer on the API of 0.2, built against each release since 0.2.0 and against the current code.

mod peer;

use peer::main;

mod release {
    pub(crate) use nacp::JobContext as Context;
    use nacp::{Builder, HandlerError, JobRequest, NApp, SendError};

    use crate::peer::{Reply, collect};

    /// Sends the numbers up to `last` as partial results.
    async fn count(ctx: Context, last: u32) -> Result<String, HandlerError> {
        for number in 1..=last {
            ctx.part(&number).await?;
        }
        Ok(format!("counted to {last}"))
    }

    pub(crate) fn add_jobs(builder: Builder) -> Builder {
        builder.job("collect", collect).job("count", count)
    }

    pub(crate) async fn progress(ctx: &Context, number: u32) -> Result<(), SendError> {
        ctx.progress_and_wait(&number).await
    }

    pub(crate) fn with_key(request: JobRequest, key: &str) -> JobRequest {
        request.key(key)
    }

    pub(crate) async fn execute(app: &NApp, other: &str, command: &str) -> Reply {
        match command {
            "parts" => {
                let mut job = app.run(other, "count", &3).key("three").await?;
                job.accepted().await?;
                let mut parts = Vec::new();
                while let Some(item) = job.next().await {
                    if item.is_part {
                        parts.push(item.decode::<u32>()?);
                    }
                }
                Ok(format!("{parts:?}"))
            }
            "join" => Ok(app.join(other, "count", "three").await?.response().await?),
            "run-any" => Ok(app.run_any("count", &0).key("zero").await?),
            "jobs" => {
                let jobs = app.jobs(other).await?;
                let keys: Vec<_> = jobs.into_iter().filter_map(|job| job.key).collect();
                Ok(keys.join(" "))
            }
            _ => Err(format!("unknown command: {command}").into()),
        }
    }
}

//! The interoperability peer on the API of 0.1.

mod peer;

use peer::main;

mod release {
    pub(crate) use nacp::EventContext as Context;
    use nacp::{Builder, JobRequest, NApp, SendError};

    use crate::peer::{Reply, collect};

    pub(crate) fn add_jobs(builder: Builder) -> Builder {
        builder.event("collect", collect)
    }

    pub(crate) async fn progress(ctx: &Context, number: u32) -> Result<(), SendError> {
        ctx.process(&number).await
    }

    /// 0.1 has no idempotency keys.
    pub(crate) fn with_key(request: JobRequest, _: &str) -> JobRequest {
        request
    }

    pub(crate) async fn execute(_: &NApp, _: &str, command: &str) -> Reply {
        Err(format!("unknown command: {command}").into())
    }
}

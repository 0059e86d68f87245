//! Requests that are built without the facade.

use std::sync::Arc;

use nacp_proto::AppId;
use nacp_runtime::{Outgoing, RequestError, Route};

use crate::support::{Net, Outcome, job};

#[tokio::test]
async fn start_job_applies_its_closure_and_leaves_the_request_reusable() -> Outcome {
    let server = Net::memory()
        .server(vec![job("double", async |_, n| 2 * n)])
        .await;
    let client = server.client("client").await;
    let route = Arc::new(Route::new(Arc::clone(&client), Some(AppId::new("server"))));
    let outgoing = Outgoing::new(&route, "double", &21);
    let refused = outgoing.start_job(|_| Err(RequestError::Key)).await;
    assert_eq!(refused.err(), Some(RequestError::Key));
    let starting = outgoing.start_job(|submission| {
        submission.request.key = Some("k".into());
        Ok(())
    });
    let call = starting.await?;
    assert_eq!(call.key().as_deref(), Some("k"));
    assert_eq!(call.result_of(call.outcome().await)?.decode::<u32>()?, 42);
    Ok(())
}

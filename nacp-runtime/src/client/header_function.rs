//! Headers that a client computes for each request.

use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_proto::{Headers, Text};

pub(super) type Computed = Result<Headers, Box<dyn Error + Send + Sync>>;

#[derive(Clone)]
pub(super) struct HeaderFunction(Arc<dyn Fn() -> BoxFuture<'static, Computed> + Send + Sync>);

impl HeaderFunction {
    pub(super) fn new<F>(function: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Computed> + Send + 'static,
    {
        Self(Arc::new(move || Box::pin(function())))
    }
}

/// Calls the functions in order. A later value replaces an earlier one of its name.
pub(super) async fn call_all(functions: &[HeaderFunction]) -> Result<Headers, Text> {
    let mut headers = Headers::new();
    for HeaderFunction(function) in functions {
        // The call itself can panic too.
        match AssertUnwindSafe(async { function().await })
            .catch_unwind()
            .await
        {
            Ok(Ok(more)) => headers.extend(more),
            Ok(Err(error)) => return Err(error.to_string().into()),
            Err(_) => return Err("it panicked".into()),
        }
    }
    Ok(headers)
}

//! Credentials that are fetched before each attempt (specification, 4.1.9).

use std::error::Error;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nacp_net::Target;
use tokio::time::timeout;

use crate::error::connect::{ConnectError, CredentialError};

type Supply<T> = BoxFuture<'static, Result<T, ConnectError>>;

/// An async function that supplies a credential for one connection attempt.
#[derive(Clone)]
pub struct Supplier<T>(Arc<dyn Fn(Target, Duration) -> Supply<T> + Send + Sync>);

impl<T: 'static> Supplier<T> {
    /// Wraps a function of the attempt's target. If it fails, panics or times out, the attempt fails with a [`CredentialError`].
    pub fn new<F>(supply: impl Fn(Target) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<T, Box<dyn Error + Send + Sync>>> + Send + 'static,
    {
        let supply = Arc::new(supply);
        Self(Arc::new(move |target, limit| {
            let supply = Arc::clone(&supply);
            // The call itself can panic too.
            let guarded = AssertUnwindSafe(async move { supply(target).await }).catch_unwind();
            Box::pin(async move {
                let error = match timeout(limit, guarded).await {
                    Ok(Ok(Ok(value))) => return Ok(value),
                    Ok(Ok(Err(error))) => CredentialError::Failed(error),
                    Ok(Err(_)) => CredentialError::Panicked,
                    Err(_) => CredentialError::TimedOut,
                };
                Err(ConnectError::Credential(error))
            })
        }))
    }

    /// No user code runs before the future is polled.
    pub(crate) fn supply(&self, target: &Target, limit: Duration) -> Supply<T> {
        (self.0)(target.clone(), limit)
    }
}

impl<T> fmt::Debug for Supplier<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Supplier").finish_non_exhaustive()
    }
}

use std::error::Error;
use std::future::poll_fn;
use std::task::{Context, Poll};

use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use tower_layer::Layer;
use tower_service::Service;

use super::{HandlerKind, Incoming};
use crate::{HandlerError, Payload, Rejection};

/// The text of `load_shed`'s error. Its type would tie this crate to all of tower, and to one version of it.
const OVERLOADED: &str = "service overloaded";

type Boxed = Box<dyn Error + Send + Sync>;

/// Makes middleware of a tower `Layer` that applies only to calls, as in `.wrap(from_call_layer(ConcurrencyLimitLayer::new(8)))`.
///
/// Jobs, streams and watches bypass it, so they neither use up its limits nor run into its timeouts. A call that `load_shed`
/// rejects is [refused as unavailable](Incoming::shed), and moves to another server. Otherwise it is as [`from_layer`].
///
/// A call that is [skipped](Incoming::skipped) ends at once, and its future is dropped, so it stops waiting for a layer such as
/// `concurrency_limit`. If it is already in a `buffer`, it keeps its slot there until the buffer's worker reaches it. The worker
/// then discards it without running the handler.
pub fn from_call_layer<L, S>(
    layer: L,
) -> impl Fn(Incoming) -> BoxFuture<'static, Result<Payload, HandlerError>>
where
    L: Layer<Proceed, Service = S>,
    S: Service<Incoming, Response = Payload, Future: Send> + Clone + Send + Sync + 'static,
    S::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let service = layer.layer(Proceed);
    move |request| {
        if request.kind() != HandlerKind::Call {
            return Box::pin(request.proceed());
        }
        let calling = call(service.clone(), request.clone());
        Box::pin(async move {
            tokio::select! {
                biased;
                result = calling => result.map_err(|error| shed_or_unbox(&request, error)),
                error = request.skipped() => Err(error),
            }
        })
    }
}

/// Makes middleware of a tower `Layer` that applies to every kind of request, for as long as its handler runs. For a limit or a
/// timeout, use [`from_call_layer`].
///
/// The layer is applied once, so all wrapped handlers share its limits. Each request waits until a clone of the service is ready, so
/// `rate_limit` needs a `buffer` before it. A handler's error passes through unchanged, and the layer's own becomes
/// `processor-failed` with its text.
pub fn from_layer<L, S>(
    layer: L,
) -> impl Fn(Incoming) -> BoxFuture<'static, Result<Payload, HandlerError>>
where
    L: Layer<Proceed, Service = S>,
    S: Service<Incoming, Response = Payload, Future: Send> + Clone + Send + Sync + 'static,
    S::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let service = layer.layer(Proceed);
    move |request| Box::pin(call(service.clone(), request).map_err(unbox))
}

async fn call<S>(mut service: S, request: Incoming) -> Result<Payload, Boxed>
where
    S: Service<Incoming, Response = Payload, Error: Into<Boxed>>,
{
    poll_fn(|cx| service.poll_ready(cx))
        .await
        .map_err(S::Error::into)?;
    service.call(request).await.map_err(S::Error::into)
}

fn shed_or_unbox(request: &Incoming, error: Boxed) -> HandlerError {
    if !error.is::<Rejection>() && error.to_string() == OVERLOADED {
        request.shed(OVERLOADED)
    } else {
        unbox(error)
    }
}

fn unbox(error: Boxed) -> HandlerError {
    match error.downcast::<Rejection>() {
        Ok(it) => HandlerError::custom(it.why.unwrap_or_default(), it.payload),
        Err(error) => error.into(),
    }
}

/// The innermost service of a layer, which calls [`Incoming::proceed`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Proceed;

impl Service<Incoming> for Proceed {
    type Response = Payload;
    type Error = Rejection;
    type Future = BoxFuture<'static, Result<Payload, Rejection>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Rejection>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Incoming) -> Self::Future {
        Box::pin(async { Ok(request.proceed().await?) })
    }
}

use std::error::Error;
use std::future::poll_fn;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tower_layer::Layer;
use tower_service::Service;

use super::Incoming;
use crate::{HandlerError, Payload, Rejection};

/// Makes middleware of a tower `Layer`, as in `.wrap(from_layer(ConcurrencyLimitLayer::new(8)))`.
///
/// The layer is applied once, so all wrapped handlers share its limits. Each request waits until a clone of the service is ready. A
/// handler's error passes through unchanged, and the layer's own becomes `processor-failed` with its text.
pub fn from_layer<L, S>(
    layer: L,
) -> impl Fn(Incoming) -> BoxFuture<'static, Result<Payload, HandlerError>>
where
    L: Layer<Proceed, Service = S>,
    S: Service<Incoming, Response = Payload, Future: Send> + Clone + Send + Sync + 'static,
    S::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let service = layer.layer(Proceed);
    move |request| {
        let mut service = service.clone();
        Box::pin(async move {
            poll_fn(|cx| service.poll_ready(cx)).await.map_err(unbox)?;
            service.call(request).await.map_err(unbox)
        })
    }
}

fn unbox(error: impl Into<Box<dyn Error + Send + Sync>>) -> HandlerError {
    match error.into().downcast::<Rejection>() {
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

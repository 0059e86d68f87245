//! Lets a job's handler return a value to watch.

use nacp_jobs::Streaming;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::closures::Typed;
use crate::closures::signature::Function;
use crate::serving::{IntoJob, JobHandler, With};
use crate::{HandlerError, JobContext};

/// The handler of a watch, returned by [`watched`].
#[derive(Debug, Clone)]
pub struct Watched<F>(F);

/// Serves a [`Watch`](crate::service::Watch) without a service's trait.
///
/// It takes `async |ctx: JobContext, args: A| -> Result<tokio::sync::watch::Receiver<T>, E>`, or a pair of state and such a closure.
/// The closure runs each time that a client opens or reopens the watch, and is [cancelled](crate::Handlers::cancel_abandoned) if that leaves.
///
/// ```
/// use nacp::service::Client;
/// use nacp::stream::watched;
/// use nacp::{HandlerError, Handlers, JobContext};
/// use tokio::sync::watch;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let subscribe = async |level: watch::Sender<u32>, _: JobContext, (): ()| Ok::<_, HandlerError>(level.subscribe());
/// let handlers = Handlers::default().job("level", watched((watch::Sender::new(7), subscribe)));
/// let mut level = Client::local(handlers).await?.watch::<u32, HandlerError>("level", &());
/// assert_eq!(level.recv().await?, 7);
/// # Ok(())
/// # }
/// ```
pub const fn watched<F>(closure: F) -> Watched<F> {
    Watched(closure)
}

impl<F, Shape, A, Fut, T, E> IntoJob<With<Shape>> for Watched<F>
where
    F: Function<fn(Shape), Output = Fut, Parameters = (JobContext, A)> + Send + Sync + 'static,
    Shape: 'static,
    Fut: Future<Output = Result<watch::Receiver<T>, E>> + Send + 'static,
    A: DeserializeOwned + Send + 'static,
    T: Serialize + Send + Sync + 'static,
    E: Into<HandlerError> + Send + 'static,
{
    type Argument = A;
    type Output = ();
    const STREAMING: Option<Streaming> = Some(Streaming::Watch);

    #[cfg(feature = "http")]
    fn signature() -> nacp_jobs::http::Signature {
        crate::closures::stream_signature::<A>(false)
    }

    fn into_job(self) -> impl JobHandler {
        Typed::new(move |ctx: JobContext, args: A| {
            let invocation = ctx.invocation.clone();
            // Boxed, so that an idle watch keeps none of its memory.
            let subscribing = Box::pin(self.0.invoke((ctx, args)));
            async move {
                let values = subscribing.await.map_err(E::into)?;
                Ok::<_, HandlerError>(invocation.serve_watch(values).await?)
            }
        })
    }
}

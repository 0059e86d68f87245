pub(crate) mod signature;

use std::any::Any;
use std::fmt;
use std::future::Future;
use std::marker::PhantomData;

use async_trait::async_trait;
use bytes::Bytes;
use nacp_jobs::Streaming;
#[cfg(feature = "http")]
use nacp_jobs::http::Signature;
use nacp_proto::{Entry, Payload, UnknownFields};
use nacp_runtime::Invocation;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::signature::With;
use self::signature::{Function, Parameters};
use crate::serving::{AbilityHandler, JobHandler};
use crate::{AbilityContext, HandlerError, JobContext};

/// An async closure that can handle an ability: `async |args: A| -> Result<R, E>` or
/// `async |ctx: AbilityContext, args: A| -> Result<R, E>`.
///
/// `A` is deserializable, `R` is serializable, and `E` is a [`HandlerError`] or any error.
/// Infallible closures must also return a `Result`: it is itself serializable, so the compiler
/// could not distinguish it from a plain value.
///
/// To share state, pass a `(state, closure)` pair. Each call gets a clone as its first parameter:
///
/// ```
/// # use std::sync::{Arc, Mutex};
/// # use nacp::{HandlerError, NApp};
/// let total = Arc::new(Mutex::new(0));
/// let add = async |total: Arc<Mutex<i64>>, n: i64| {
///     let mut total = total.lock().map_err(|_| "broken")?;
///     *total += n;
///     Ok::<_, HandlerError>(*total)
/// };
/// let builder = NApp::builder("adder").ability("add", (total, add));
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot handle an ability",
    label = "expected `async fn(A) -> Result<R, E>`, optionally with an `AbilityContext` first",
    note = "the argument must be owned and implement `Deserialize`, and the result `Serialize`",
    note = "return a `Result`, such as `Ok::<_, HandlerError>(value)`, even if the handler cannot fail",
    note = "take exactly one argument: a tuple or a struct for several values, `(): ()` for none",
    note = "a handler cannot take `&self`: pass `(state, handler)`, or use `#[nacp::service]`"
)]
pub trait IntoAbility<Shape>: Send + Sync + 'static {
    /// The argument type.
    type Argument;
    /// The result type.
    type Output;

    /// Adds metadata, such as schemas, to the declaration. Does nothing by default.
    fn declare(&self, _entry: &mut Entry) {}

    /// Converts the closure into a handler.
    fn into_ability(self) -> impl AbilityHandler;
}

/// An async closure that can handle a job: `async |ctx: JobContext, args: A| -> Result<R, E>`. See
/// [`IntoAbility`] for the types. It may also take [streams](crate::stream) after its argument.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot handle a job",
    label = "expected `async fn(JobContext, A) -> Result<R, E>`, optionally with a `Receiver` and a `Sender` last",
    note = "the argument must be owned and implement `Deserialize`, and the result `Serialize`",
    note = "return a `Result`, such as `Ok::<_, HandlerError>(value)`, even if the handler cannot fail",
    note = "take exactly one argument: a tuple or a struct for several values, `(): ()` for none",
    note = "a handler cannot take `&self`: pass `(state, handler)`, or use `#[nacp::service]`"
)]
pub trait IntoJob<Shape>: Send + Sync + 'static {
    /// The argument type.
    type Argument;
    /// The result type.
    type Output;
    /// The streams that the closure takes. A wrapper must pass this on.
    const STREAMING: Option<Streaming> = None;

    /// Adds metadata, such as schemas, to the declaration. Does nothing by default.
    fn declare(&self, _entry: &mut Entry) {}

    /// Converts the closure into a handler.
    fn into_job(self) -> impl JobHandler;

    /// Describes its types for HTTP.
    #[cfg(feature = "http")]
    #[doc(hidden)]
    fn signature() -> Signature {
        Signature::default()
    }
}

impl<F, Shape, P, A, Fut, R, E> IntoAbility<Shape> for F
where
    F: Function<fn(Shape), Output = Fut, Parameters = P> + Send + Sync + 'static,
    Shape: Parameters<AbilityContext, Argument = A, Tuple = P> + 'static,
    Fut: Future<Output = Result<R, E>> + Send + 'static,
    A: DeserializeOwned + Send + 'static,
    R: Serialize + Send + 'static,
    E: Into<HandlerError> + Send + 'static,
{
    type Argument = A;
    type Output = R;

    fn into_ability(self) -> impl AbilityHandler {
        Typed::new(move |ctx: AbilityContext, args: A| self.invoke(Shape::assemble(ctx, args)))
    }
}

impl<F, Shape, P, A, Fut, R, E> IntoJob<Shape> for F
where
    F: Function<fn(Shape), Output = Fut, Parameters = P> + Send + Sync + 'static,
    Shape: Parameters<JobContext, Argument = A, Tuple = P> + 'static,
    Fut: Future<Output = Result<R, E>> + Send + 'static,
    A: DeserializeOwned + Send + 'static,
    R: Serialize + Send + 'static,
    E: Into<HandlerError> + Send + 'static,
{
    type Argument = A;
    type Output = R;
    const STREAMING: Option<Streaming> = Shape::STREAMING;

    fn into_job(self) -> impl JobHandler {
        Typed::new(move |ctx: JobContext, args: A| self.invoke(Shape::assemble(ctx, args)))
    }

    #[cfg(feature = "http")]
    fn signature() -> Signature {
        // The branch that is not taken is not compiled.
        if const { Shape::STREAMING.is_some() } {
            return stream_signature::<A>(Shape::has_raw_stream());
        }
        Signature {
            check: Some(|it| it.decode_argument::<A>(UnknownFields::Refuse).map(drop)),
            ..Signature::default()
        }
    }
}

#[cfg(feature = "http")]
pub(crate) fn stream_signature<A: DeserializeOwned>(has_raw_stream: bool) -> Signature {
    Signature {
        has_raw_stream,
        is_text: Some(nacp_jobs::http::query::is_text::<A>),
        ..Signature::default()
    }
}

/// A closure with the type of its argument.
pub(crate) struct Typed<F, A> {
    closure: F,
    argument: PhantomData<fn(A)>,
}

impl<F, A> Typed<F, A> {
    pub(crate) const fn new(closure: F) -> Self {
        Self {
            closure,
            argument: PhantomData,
        }
    }
}

impl<F, A> fmt::Debug for Typed<F, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Typed").finish_non_exhaustive()
    }
}

#[async_trait]
impl<F, A, Fut, R, E> AbilityHandler for Typed<F, A>
where
    F: Fn(AbilityContext, A) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<R, E>> + Send + 'static,
    A: DeserializeOwned + Send + 'static,
    R: Serialize + Send + 'static,
    E: Into<HandlerError> + Send + 'static,
{
    async fn handle(&self, ctx: AbilityContext, payload: Payload) -> Result<Payload, HandlerError> {
        let args = decode(&ctx.invocation, &payload)?;
        drop(payload);
        encode((self.closure)(ctx, args).await)
    }
}

#[async_trait]
impl<F, A, Fut, R, E> JobHandler for Typed<F, A>
where
    F: Fn(JobContext, A) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<R, E>> + Send + 'static,
    A: DeserializeOwned + Send + 'static,
    R: Serialize + Send + 'static,
    E: Into<HandlerError> + Send + 'static,
{
    async fn run(&self, ctx: JobContext, payload: Payload) -> Result<Payload, HandlerError> {
        let running = {
            // A future keeps room for each variable in scope that has been borrowed, and a job may be idle for long.
            let (ctx, payload) = (ctx, payload);
            let args = decode(&ctx.invocation, &payload)?;
            drop(payload);
            (self.closure)(ctx, args)
        };
        encode(running.await)
    }
}

#[inline]
fn decode<A: DeserializeOwned + 'static>(
    invocation: &Invocation,
    payload: &Payload,
) -> Result<A, HandlerError> {
    // serde can only copy into `Bytes`.
    let mut argument: Option<A> = None;
    if let Some(bytes) = <dyn Any>::downcast_mut(&mut argument) {
        *bytes = invocation.detach_bytes(payload);
    }
    let unknown = UnknownFields::requested_by(invocation.headers());
    argument
        .map_or_else(|| payload.decode_argument(unknown), Ok)
        .map_err(|error| HandlerError::bad_argument(&error))
}

#[inline]
fn encode<R: Serialize + 'static, E: Into<HandlerError>>(
    result: Result<R, E>,
) -> Result<Payload, HandlerError> {
    let result = result.map_err(Into::into)?;
    if let Some(bytes) = <dyn Any>::downcast_ref::<Bytes>(&result) {
        return Ok(Payload::byte_string(bytes.clone()));
    }
    Payload::new(&result).map_err(|error| HandlerError::answer_lost(&error))
}

/// A closure over raw payloads.
pub(crate) struct Raw<F>(pub(crate) F);

#[async_trait]
impl<F, Fut> AbilityHandler for Raw<F>
where
    F: Fn(AbilityContext, Payload) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
{
    async fn handle(&self, ctx: AbilityContext, payload: Payload) -> Result<Payload, HandlerError> {
        (self.0)(ctx, payload).await
    }
}

#[async_trait]
impl<F, Fut> JobHandler for Raw<F>
where
    F: Fn(JobContext, Payload) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<Payload, HandlerError>> + Send + 'static,
{
    async fn run(&self, ctx: JobContext, payload: Payload) -> Result<Payload, HandlerError> {
        (self.0)(ctx, payload).await
    }
}

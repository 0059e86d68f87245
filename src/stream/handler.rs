//! Makes job handlers of closures that take streams.

use nacp_jobs::Streaming;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Receiver, Sender};
use crate::closures::Typed;
use crate::{HandlerError, IntoJob, JobContext, JobHandler, With};

/// Implements one signature, without and with state. `$pair` binds the ends that it takes.
macro_rules! signature {
    ($streaming:ident, $pair:pat, $($end:ident: $type:ident<$item:ident>),+) => {
        impl<F, A, Fut, R, E, $($item: 'static),+> IntoJob<(JobContext, A, $($type<$item>),+)> for F
        where
            F: Fn(JobContext, A, $($type<$item>),+) -> Fut + Send + Sync + 'static,
            Fut: Future<Output = Result<R, E>> + Send + 'static,
            A: DeserializeOwned + Send + 'static,
            R: Serialize + Send + 'static,
            E: Into<HandlerError> + Send + 'static,
        {
            type Argument = A;
            type Output = R;
            const STREAMING: Option<Streaming> = Some(Streaming::$streaming);

            fn into_job(self) -> impl JobHandler {
                Typed::new(move |ctx: JobContext, args: A| {
                    let (writer, reader) = ctx.invocation.streams().expect("a job's context has a job");
                    let $pair = (Receiver::new(reader), Sender::new(writer, ctx.form()));
                    self(ctx, args, $($end),+)
                })
            }
        }

        impl<S, F, A, Fut, R, E, $($item: 'static),+> IntoJob<With<(JobContext, A, $($type<$item>),+)>> for (S, F)
        where
            S: Clone + Send + Sync + 'static,
            F: Fn(S, JobContext, A, $($type<$item>),+) -> Fut + Send + Sync + 'static,
            Fut: Future<Output = Result<R, E>> + Send + 'static,
            A: DeserializeOwned + Send + 'static,
            R: Serialize + Send + 'static,
            E: Into<HandlerError> + Send + 'static,
        {
            type Argument = A;
            type Output = R;
            const STREAMING: Option<Streaming> = Some(Streaming::$streaming);

            fn into_job(self) -> impl JobHandler {
                let (state, closure) = self;
                IntoJob::into_job(move |ctx: JobContext, args: A, $($end: $type<$item>),+| closure(state.clone(), ctx, args, $($end),+))
            }
        }
    };
}

signature!(Output, (Receiver::<()> { .. }, output), output: Sender<O>);
signature!(Input, (input, Sender::<()> { .. }), input: Receiver<I>);
signature!(Input, (input, output), input: Receiver<I>, output: Sender<O>);

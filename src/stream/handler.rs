//! Lets job handlers take streams.

use nacp_jobs::Streaming;

use super::{Receiver, Sender};
use crate::JobContext;
use crate::closures::signature::{Parameters, parameters};

parameters!(<O> (JobContext, A, Sender<O>), Some(Streaming::Output), |ctx: JobContext, argument| {
    let (_, output) = ends::<(), O>(&ctx);
    (ctx, argument, output)
});
parameters!(<I> (JobContext, A, Receiver<I>), Some(Streaming::Input), |ctx: JobContext, argument| {
    let (input, _) = ends::<I, ()>(&ctx);
    (ctx, argument, input)
});
parameters!(<I, O> (JobContext, A, Receiver<I>, Sender<O>), Some(Streaming::Input), |ctx: JobContext, argument| {
    let (input, output) = ends(&ctx);
    (ctx, argument, input, output)
});

fn ends<I, O>(ctx: &JobContext) -> (Receiver<I>, Sender<O>) {
    let (writer, reader) = ctx.invocation.streams().expect("a job's context has a job");
    (Receiver::new(reader), Sender::new(writer))
}

//! The service of `service_peer`, and the items of its streams.

use bytes::Bytes;
use nacp::jobs::TypedContext;
use nacp::middleware::Incoming;
use nacp::stream::{Receiver, Sender};
use nacp::{AbilityContext, CallError, HandlerError, Handlers, JobContext, Payload};
use serde::{Deserialize, Serialize};

/// A prime, so that bytes at the wrong offset are unlikely to match.
const PERIOD: usize = 4093;

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum DepotError {
    #[error("cannot divide {0} by zero")]
    ByZero(u32),
    #[error("item {index} is damaged or out of order")]
    Damaged { index: usize },
    #[error("the quota of {items} items is used up")]
    Quota { items: usize },
}

pub(crate) type Outcome<T> = Result<T, CallError<DepotError>>;

/// Returns the item at this index of any stream.
pub(crate) fn item(index: usize, size: usize) -> Bytes {
    let pattern = (0..size.min(PERIOD)).map(|at| (index + at + at / 256) as u8);
    Bytes::from(Vec::from_iter(pattern).repeat(size.div_ceil(PERIOD))).slice(..size)
}

/// Checks the content of the next item, and adds its size to those of the earlier ones.
pub(crate) fn verify(sizes: &mut Vec<usize>, received: &Bytes) -> Outcome<()> {
    let index = sizes.len();
    if *received != item(index, received.len()) {
        return Err(CallError::Service(DepotError::Damaged { index }));
    }
    sizes.push(received.len());
    Ok(())
}

/// A stream fails once it exceeds the number of items in its header `quota`.
#[nacp::service]
pub(crate) trait Depot {
    async fn divide(&self, dividend: u32, divisor: u32) -> Result<u32, DepotError>;
    /// Returns the headers `tenant` and `trace`.
    async fn headers(&self, ctx: AbilityContext) -> Outcome<[Option<String>; 2]>;
    async fn count(&self, ctx: TypedContext<u32>, last: u32) -> Result<String, HandlerError>;
    /// Returns the size of each item.
    async fn upload(&self, ctx: JobContext, input: Receiver<Bytes>) -> Outcome<Vec<usize>>;
    async fn download(
        &self,
        ctx: JobContext,
        sizes: Vec<usize>,
        output: Sender<Bytes>,
    ) -> Outcome<()>;
    async fn echo(
        &self,
        ctx: JobContext,
        input: Receiver<Bytes>,
        output: Sender<Bytes>,
    ) -> Outcome<()>;
}

struct Server;

impl Depot for Server {
    async fn divide(&self, dividend: u32, divisor: u32) -> Result<u32, DepotError> {
        dividend
            .checked_div(divisor)
            .ok_or(DepotError::ByZero(dividend))
    }

    async fn headers(&self, ctx: AbilityContext) -> Outcome<[Option<String>; 2]> {
        Ok(["tenant", "trace"].map(|name| ctx.headers().get(name).cloned()))
    }

    async fn count(&self, ctx: TypedContext<u32>, last: u32) -> Result<String, HandlerError> {
        for number in 1..=last {
            ctx.part(&number).await?;
        }
        Ok(format!("counted to {last}"))
    }

    async fn upload(&self, ctx: JobContext, mut input: Receiver<Bytes>) -> Outcome<Vec<usize>> {
        let mut sizes = Vec::new();
        while let Some(item) = input.recv().await? {
            check_quota(&ctx, sizes.len())?;
            verify(&mut sizes, &item)?;
        }
        Ok(sizes)
    }

    async fn download(
        &self,
        ctx: JobContext,
        sizes: Vec<usize>,
        mut output: Sender<Bytes>,
    ) -> Outcome<()> {
        for (index, size) in sizes.into_iter().enumerate() {
            check_quota(&ctx, index)?;
            output.send(item(index, size)).await?;
        }
        Ok(())
    }

    async fn echo(
        &self,
        ctx: JobContext,
        mut input: Receiver<Bytes>,
        mut output: Sender<Bytes>,
    ) -> Outcome<()> {
        let mut items = 0;
        while let Some(item) = input.recv().await? {
            check_quota(&ctx, items)?;
            output.send(item).await?;
            items += 1;
        }
        Ok(())
    }
}

fn check_quota(ctx: &JobContext, items: usize) -> Outcome<()> {
    if ctx.headers().get("quota") == Some(&items.to_string()) {
        return Err(CallError::Service(DepotError::Quota { items }));
    }
    Ok(())
}

async fn require_tenant(request: Incoming) -> Result<Payload, HandlerError> {
    if !request.headers().contains_key("tenant") {
        return Err(HandlerError::rejected("set the header `tenant`"));
    }
    request.proceed().await
}

pub(crate) fn handlers() -> Handlers {
    Server.into_handlers().wrap(require_tenant)
}

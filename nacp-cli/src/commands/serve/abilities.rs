use std::time::Duration;

use nacp::schemars::{self, JsonSchema};
use nacp::serving::with_schema;
use nacp::stream::{Receiver, Sender, StreamError};
use nacp::{AbilityContext, Builder, HandlerError, JobContext, Payload};
use serde::{Deserialize, Serialize};
use serde_json::Number;

use super::Trouble;
use super::countdown::countdown;
use super::flood::flood;

#[derive(Deserialize, JsonSchema)]
struct Add {
    a: f64,
    b: f64,
}

#[derive(Deserialize, JsonSchema)]
struct Sleep {
    ms: u64,
}

#[derive(Serialize, JsonSchema)]
struct Slept {
    slept_ms: u64,
}

#[derive(Deserialize, JsonSchema)]
struct Fail {
    error: Option<String>,
}

#[derive(Serialize)]
struct Sunk {
    bytes: u64,
}

/// Gives a node what a peer to test against should have.
pub(super) fn add_to(builder: Builder, trouble: Trouble) -> Builder {
    let add = async |trouble: Trouble, Add { a, b }: Add| {
        trouble.befall().await?;
        sum(a, b)
    };
    let echo = move |_: AbilityContext, payload: Payload| async move {
        trouble.befall().await?;
        Ok(payload)
    };
    let sink = move |_: AbilityContext, payload: Payload| async move {
        trouble.befall().await?;
        sunk(&payload)
    };
    builder
        .ability_raw("echo", echo)
        .describe("echo", "returns its argument")
        .ability("add", with_schema((trouble, add)))
        .describe("add", "adds a and b")
        .ability("sleep", with_schema((trouble, sleep)))
        .describe("sleep", "responds after ms milliseconds")
        .ability("fail", with_schema((trouble, fail)))
        .describe("fail", "fails with the given error")
        .ability_raw("sink", sink)
        .describe("sink", "returns its argument's size in bytes")
        .job("countdown", with_schema(countdown))
        .describe(
            "countdown",
            "counts down to 0; pause, resume, abort, or a number",
        )
        .job("flood", with_schema(flood))
        .describe("flood", "emits flood:REQUEST n times for each signal n")
        .job("cat", cat)
        .describe("cat", "returns its input stream; needs call --pipe")
}

async fn cat(
    _: JobContext,
    _: Payload,
    input: Receiver<Payload>,
    output: Sender<Payload>,
) -> Result<(), StreamError> {
    output.send_from(input).await
}

/// A whole sum is answered as a whole number.
fn sum(a: f64, b: f64) -> Result<Number, HandlerError> {
    let sum = a + b;
    #[expect(clippy::cast_possible_truncation, reason = "whole, and within 2^53")]
    let number = if sum.fract() == 0.0 && sum.abs() <= 9_007_199_254_740_992.0 {
        Some(Number::from(sum as i64))
    } else {
        Number::from_f64(sum)
    };
    number.ok_or_else(|| HandlerError::failed("the sum is no finite number"))
}

async fn sleep(
    trouble: Trouble,
    ctx: AbilityContext,
    Sleep { ms }: Sleep,
) -> Result<Slept, HandlerError> {
    trouble.befall().await?;
    tokio::select! {
        () = tokio::time::sleep(Duration::from_millis(ms)) => Ok(Slept { slept_ms: ms }),
        why = ctx.interrupted() => Err(why.into()),
    }
}

async fn fail(trouble: Trouble, told: Option<Fail>) -> Result<(), HandlerError> {
    trouble.befall().await?;
    let error = told.and_then(|told| told.error);
    let error = error.unwrap_or_else(|| "as asked for".to_owned());
    Err(HandlerError::failed(error))
}

fn sunk(payload: &Payload) -> Result<Payload, HandlerError> {
    let bytes = payload.as_byte_string();
    let bytes = bytes.map_or(payload.len(), |bytes| bytes.len()) as u64;
    Ok(Payload::new(&Sunk { bytes })?)
}

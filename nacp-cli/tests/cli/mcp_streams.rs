//! `mcp` with tools that are streams.

use std::io::Write as _;
use std::time::Instant;

use nacp::JobContext;
use nacp::stream::{Sender, StreamError};
use serde_json::{Value, json};

use crate::support::command;
use crate::support::farm::Daemon;
use crate::support::native::NativePeer;

async fn rows(
    _: JobContext,
    (items, result): (Vec<Value>, Value),
    mut output: Sender<Value>,
) -> Result<Value, StreamError> {
    for item in items {
        output.send(item).await?;
    }
    Ok(result)
}

/// Calls a tool that sends `items` and returns `result`. Returns the progress notifications and the tool's result.
fn call(items: &Value, result: &Value) -> (Vec<Value>, Value) {
    let peer = NativePeer::start("worker", |app| app.job("rows", rows));
    let (stdin, mut requests) = std::io::pipe().unwrap();
    let server = Daemon::start(command().args(["mcp", &peer.target()]).stdin(stdin));
    let hello = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}});
    let call = json!({"name": "rows", "arguments": {"_argument": [items, result]}, "_meta": {"progressToken": 1}});
    for (method, params) in [("initialize", hello), ("tools/call", call)] {
        let request = json!({"jsonrpc": "2.0", "id": method, "method": method, "params": params});
        writeln!(requests, "{request}").unwrap();
    }
    let mut progress = Vec::new();
    loop {
        let mut message = server.json();
        if message["id"] == "tools/call" {
            return (progress, message["result"].take());
        } else if message["method"] == "notifications/progress" {
            progress.push(message["params"].take());
        }
    }
}

fn text(text: &str) -> Value {
    json!({"type": "text", "text": text})
}

#[test]
fn the_items_of_a_stream_follow_its_result_or_replace_a_null() {
    let (items, lines) = (json!([{"n": 1}, "two"]), text("{\"n\":1}\n\"two\"\n"));
    for (result, content) in [
        (Value::Null, json!([lines])),
        (json!(2), json!([text("2"), lines])),
    ] {
        let (_, result) = call(&items, &result);
        assert_eq!(
            (&result["content"], &result["isError"]),
            (&content, &json!(false))
        );
    }
}

#[test]
fn a_stream_that_does_not_fit_is_an_error() {
    let (_, result) = call(&json!([1, "x".repeat(1 << 20), 3]), &Value::Null);
    let note = "the job succeeded, but its last 2 items are omitted: a result holds up to 1 MiB of consecutive items";
    assert_eq!(result["content"], json!([text(note), text("1\n")]));
    assert_eq!(result["isError"], true);
}

#[test]
fn progress_is_limited_to_ten_a_second_and_ends_with_the_last_update() {
    let began = Instant::now();
    let (progress, _) = call(&(1..=300).collect(), &Value::Null);
    let most = began.elapsed().as_millis() / 100 + 2;
    assert!(progress.len() as u128 <= most, "{}", progress.len());
    assert_eq!(progress.last().unwrap()["progress"], 300.0);
}

//! What a person or an assistant has written reaches a typed handler whole, or not at all.

use std::fs;
use std::io::Write as _;

use nacp::serving::with_schema;
use nacp::{HandlerError, JobContext};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::input::assert_fails;
use crate::support::farm::{Daemon, Farm};
use crate::support::native::NativePeer;
use crate::support::{command, run};

const UNKNOWN: &str = "unknown field `ammount`, expected `amount`";

#[derive(Deserialize)]
struct Limit {
    amount: Option<u128>,
}

async fn limit(it: Limit) -> Result<String, HandlerError> {
    Ok(format!("{:?}", it.amount))
}

fn bank() -> NativePeer {
    NativePeer::start("bank", |app| {
        app.ability("limit", limit)
            .ability(
                "not",
                with_schema(async |it: bool| Ok::<_, HandlerError>(!it)),
            )
            .job("train", async |_: JobContext, it| limit(it).await)
    })
}

#[test]
fn a_call_is_refused_and_a_typed_client_is_not() {
    let bank = bank();
    for name in ["limit", "train"] {
        let called = run(&["call", &bank.target(), name, r#"{"ammount":5}"#]);
        assert_fails(&called, 1, UNKNOWN);
    }
    let client = NativePeer::start("client", |app| app);
    let answer = client.runtime.block_on(async {
        client.node.connect(&*bank.target()).await.unwrap();
        let newer = json!({"ammount": 5});
        client.node.request::<String>("bank", "limit", &newer).await
    });
    assert_eq!(answer.unwrap(), "None");
}

#[test]
fn a_job_of_a_batch_fails_also_when_it_is_retried() {
    let (farm, bank) = (Farm::new(), bank());
    let connecting = async { bank.node.connect(&*farm.target).await };
    bank.runtime.block_on(connecting).unwrap();
    fs::write(farm.path("in"), r#"{"ammount":5}"#).unwrap();
    for _ in 0..2 {
        assert_eq!(farm.run("submit train in --batch b --wait").code, 1);
        let results = farm.ok("results --batch b");
        assert!(results.contains(UNKNOWN), "{results}");
        farm.ok("retry --batch b --failed --yes");
    }
}

#[test]
#[cfg(unix)]
fn a_job_resumes_from_its_checkpoint_at_a_worker_that_lacks_a_parameter() {
    let (farm, bank) = (Farm::new(), bank());
    let mut first = farm.worker("", r#"echo '{"checkpoint":1}' >$NACP_FIFO; exit 1"#);
    assert_eq!(farm.run(r#"call train {"retired":5} --job-key k"#).code, 1);
    first.signal("TERM");
    assert_eq!(first.exit_code(), 0);
    let connecting = async { bank.node.connect(&*farm.target).await };
    bank.runtime.block_on(connecting).unwrap();
    farm.ok("retry k");
    assert_eq!(farm.ok("result k"), "\"None\"\n");
}

#[test]
fn a_tool_refuses_an_unknown_parameter_and_gets_exact_integers() {
    let bank = bank();
    let (stdin, mut requests) = std::io::pipe().unwrap();
    let server = Daemon::start(command().args(["mcp", &bank.target()]).stdin(stdin));
    let mut ask = |method: &str, params: String| -> Value {
        let request =
            format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{params}}}"#);
        writeln!(requests, "{request}").unwrap();
        let mut messages = std::iter::repeat_with(|| server.json());
        messages.find(|it| it["id"] == 1).unwrap()["result"].take()
    };
    let hello = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}});
    ask("initialize", hello.to_string());
    for (name, arguments, is_error, expected) in [
        ("limit", r#"{"ammount":5}"#, true, UNKNOWN),
        ("train", r#"{"ammount":5}"#, true, UNKNOWN),
        ("limit", r#"{"amount":1,"amount":2}"#, true, "appears twice"),
        ("limit", r#"{"amount":1e-400}"#, true, "would round 1e-400"),
        (
            "not",
            r#"{"argument":true,"twice":true}"#,
            true,
            "unknown parameter `twice`",
        ),
        (
            "limit",
            r#"{"amount":18446744073709551617}"#,
            false,
            "Some(18446744073709551617)",
        ),
    ] {
        let params = format!(r#"{{"name":"{name}","arguments":{arguments}}}"#);
        let result = ask("tools/call", params);
        let text = result["content"][0]["text"].as_str().unwrap();
        assert!(
            result["isError"] == is_error && text.contains(expected),
            "{result}"
        );
    }
}

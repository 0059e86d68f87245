//! Typed Rust handlers, called from JSON by `call` and by the official MCP SDKs.
#![cfg(test)]

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::Command;

use nacp::schemars::{self, JsonSchema};
use nacp::serving::with_schema;
use nacp::{AbilityContext, HandlerError, Handlers, JobContext, NApp};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const CLI: &str = env!("CARGO_BIN_EXE_nacp-cli");

#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
struct Host {
    ip: IpAddr,
    ports: BTreeMap<u32, String>,
    #[serde(rename(serialize = "out"), alias = "out")]
    extra: Value,
}

#[derive(Serialize, Deserialize, JsonSchema)]
enum Tree {
    Leaf(u32),
    Branch(Vec<Self>),
}

fn echo<T>(value: T) -> impl Future<Output = Result<T, HandlerError>> {
    std::future::ready(Ok(value))
}

async fn scan(ctx: JobContext, host: Host) -> Result<Host, HandlerError> {
    ctx.progress(&host.ip)?;
    ctx.part(&host.ip).await?;
    Ok(host)
}

/// Returns the worker and its target.
async fn worker() -> (NApp, String) {
    let wait = async |ctx: JobContext, (): ()| {
        ctx.progress(&json!({"done": 2, "total": 5}))?;
        Err::<(), HandlerError>(ctx.interrupted().await.into())
    };
    let grow = async |ctx: AbilityContext, name: String| {
        ctx.napp()
            .add_handlers(Handlers::default().ability(&name, echo::<u32>))
    };
    let builder = NApp::builder("w")
        .listen("127.0.0.1:0")
        .ability("host", with_schema(echo::<Host>))
        .ability("tree", with_schema(echo::<Tree>))
        .ability("unit", with_schema(echo::<()>))
        .ability("untyped", echo::<u32>)
        .ability("grow", with_schema(grow))
        .job("scan", with_schema(scan))
        .job("wait", with_schema(wait));
    let worker = builder.start().await.unwrap();
    let target = format!("w@{}", worker.listen_addrs()[0]);
    (worker, target)
}

fn stdout(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [stdout, stderr] =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{stdout}{stderr}");
    stdout.into_owned()
}

const ARGUMENT: &str = r#"{"ip": "::1", "ports": {"80": "http"}, "extra": [1]}"#;

#[tokio::test(flavor = "multi_thread")]
async fn call_takes_and_prints_the_form_that_the_schemas_describe() {
    let (_worker, target) = worker().await;
    let caller = NApp::builder("caller").start().await.unwrap();
    caller.connect(&target).await.unwrap();
    let expected = json!({"ip": "::1", "ports": {"80": "http"}, "out": [1]});
    for args in [
        &["host", ARGUMENT][..],
        &["scan", ARGUMENT, "--job-key", "k"],
    ] {
        let printed = stdout(
            Command::new(CLI)
                .args(["call", "-o", "ndjson", "-t", &target])
                .args(args),
        );
        let document: Value = serde_json::from_str(printed.lines().last().unwrap()).unwrap();
        assert_eq!(document["result"], expected);
    }
    let decl = caller.introduce("w").await.unwrap();
    let entry = decl
        .abilities
        .iter()
        .find(|entry| entry.name == "host")
        .unwrap();
    let schema = serde_json::from_str(entry.result.as_ref().unwrap()).unwrap();
    assert!(jsonschema::is_valid(&schema, &expected), "{schema}");

    let mut joined = caller.join("w", "scan", "k").await.unwrap();
    assert_eq!(
        joined.response::<Host>().await.unwrap(),
        serde_json::from_str(ARGUMENT).unwrap()
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Node and `npm ci --prefix js`"]
async fn the_official_mcp_sdks_work_directly_and_through_a_gateway() {
    let (worker, direct) = worker().await;
    let gateway = NApp::builder("gateway")
        .gateway()
        .listen("127.0.0.1:0")
        .start()
        .await
        .unwrap();
    let address = gateway.listen_addrs()[0];
    worker.connect(format!("gateway@{address}")).await.unwrap();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../js/test/mcp-sdks.js");
    for target in [direct, format!("w@{address}")] {
        stdout(Command::new("node").args([script, CLI, &target]));
    }
}

#[tokio::test]
async fn a_typed_error_is_a_failure_in_the_exit_code_and_in_metrics() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _installed = metrics::set_default_local_recorder(&recorder);
    let buy = async |(): ()| Err::<(), _>(HandlerError::typed(&"sold out"));
    let shop = NApp::builder("shop")
        .listen("127.0.0.1:0")
        .ability("buy", buy);
    let shop = shop.start().await.unwrap();

    let mut call = tokio::process::Command::new(CLI);
    let output = call
        .args(["call", &shop.listen_addresses()[0], "buy"])
        .output()
        .await
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("sold out"));
    let scrape = recorder.handle().render();
    let failed =
        r#"nacp_handler_seconds_count{app="shop",kind="ability",name="buy",outcome="failed"} 1"#;
    assert!(scrape.contains(failed), "{scrape}");
}

//! What an app offers: how it describes itself, and how it changes while the app runs.

use std::assert_matches;
use std::collections::HashMap;

use bytes::Bytes;
use nacp::connection::Target;
use nacp::schemars::{self, JsonSchema};
use nacp::serving::{DuplicateHandler, InvalidHandlers, with_schema};
use nacp::{
    AppId, HandlerError, Handlers, JobContext, NApp, Payload, RequestError, SendError, StartError,
    Undelivered,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::{Net, Outcome, target, within};

#[derive(Deserialize, JsonSchema)]
struct Sum {
    a: i32,
    b: Option<i32>,
}

async fn add(Sum { a, b }: Sum) -> Result<i32, HandlerError> {
    Ok(a + b.unwrap_or_default())
}

over_both! {
    async fn abilities_and_jobs_come_and_go_while_the_app_runs(net: Net) -> Outcome {
        let server = net.server("server").start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        let add_one = || Handlers::default().ability("add", add).describe("add", "a sum");
        server.add_handlers(add_one())?;
        let job = async |_: JobContext, n: i32| Ok::<_, HandlerError>(n);
        server.add_handlers(Handlers::default().job("same", job).at_most(1))?;
        let decl = client.introduce("server").await?;
        assert_eq!(decl.abilities[0].description, "a sum");
        assert_eq!(decl.events[0].name, "same");
        assert_eq!(client.request::<i32>("server", "add", &json!({"a": 1, "b": 2})).await?, 3);
        assert_eq!(client.run("server", "same", &5).await?.response::<i32>().await?, 5);

        // All or none.
        let both = add_one().ability("other", add);
        let Err(InvalidHandlers::Duplicate(DuplicateHandler { kind, name, .. })) = server.add_handlers(both) else {
            panic!("the name is taken");
        };
        assert_eq!((kind, name.as_str()), ("ability", "add"));
        let other = client.request::<i32>("server", "other", &json!({"a": 1})).await;
        assert_matches!(other, Err(RequestError::NotFound(_)));

        assert!(server.remove_ability("add") && server.remove_job("same"));
        assert!(!server.remove_ability("add") && !server.remove_job("add"));
        assert_eq!(client.introduce("server").await?, nacp::monitor::Decl::default());
        let gone = client.request::<i32>("server", "add", &json!({"a": 1})).await;
        assert_matches!(gone, Err(RequestError::NotFound(_)));
        let mut gone = client.run("server", "same", &5).await?;
        let gone = gone.response::<i32>().await;
        assert_matches!(gone, Err(RequestError::NotFound(_)));
        Ok(())
    }

    async fn whoever_asks_gets_the_schemas_and_a_register_leaves_them_out(net: Net) -> Outcome {
        let job = async |_: JobContext, sum: Sum| add(sum).await;
        let server = net.server("server").ability("add", with_schema(add)).job("add", with_schema(job));
        let server = server.start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        let decl = client.introduce("server").await?;
        for entry in [&decl.abilities[0], &decl.events[0]] {
            let schema: Value = serde_json::from_str(entry.argument.as_deref().ok_or("a schema")?)?;
            assert_eq!(schema["required"], json!(["a"]));
            let schema: Value = serde_json::from_str(entry.result.as_deref().ok_or("a schema")?)?;
            assert_eq!(schema["type"], "integer");
        }
        let known = client.link(&AppId::new("server")?).ok_or("a link")?.decl;
        assert_eq!((&known.abilities[0].argument, &known.abilities[0].result), (&None, &None));
        assert_eq!(client.request::<i32>("server", "add", &json!({"a": 1})).await?, 1);
        Ok(())
    }

    async fn bytes_travel_as_bytes_without_a_wrapper(net: Net) -> Outcome {
        let reverse = async |mut bytes: Vec<u8>| {
            bytes.reverse();
            Ok::<_, HandlerError>(bytes)
        };
        let kind = async |ctx: JobContext, bytes: Bytes| {
            ctx.progress(&bytes[..])?;
            Ok::<_, HandlerError>(bytes)
        };
        let server = net.server("server").ability("reverse", reverse).job("same", kind);
        let server = server.start().await?;
        let client = net.node("client").start().await?;
        client.connect(target(&server)).await?;
        let bytes = vec![1, 2, 200];
        let raw = client.request_raw("server", "reverse", Payload::new(&bytes)?).await?;
        assert_eq!(raw.as_cbor(), [0x43, 200, 2, 1]);
        assert_eq!(client.request::<Vec<u8>>("server", "reverse", &bytes[..]).await?, [200, 2, 1]);
        let mut job = client.run("server", "same", &Bytes::from(bytes.clone())).await?;
        let report = within("a report", job.next()).await.ok_or("a report")?;
        assert_eq!(report.payload.as_cbor(), [0x43, 1, 2, 200]);
        assert_eq!(job.response::<Vec<u8>>().await?, bytes);
        // As an array of numbers, they are still read.
        assert_eq!(client.request::<Vec<u8>>("server", "reverse", &(1, 2)).await?, [2, 1]);
        Ok(())
    }
}

/// What `anyhow` and others print: an error, and behind it what each cause says.
fn chain(error: &dyn std::error::Error) -> Vec<String> {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect()
}

#[tokio::test]
async fn no_error_tells_its_cause_twice() -> Outcome {
    let app = NApp::builder("app").start().await?;
    let unsendable = HashMap::from([(vec![1], 1)]);
    let encode = Payload::new(&unsendable).unwrap_err();
    let text = Payload::new("x")?.decode::<u32>().unwrap_err();
    let in_use = NApp::builder("a").listen("nowhere").start().await;
    let errors: Vec<Box<dyn std::error::Error>> = vec![
        app.request::<()>("", "x", &()).await.unwrap_err().into(),
        app.request::<()>("b", "x", &()).await.unwrap_err().into(),
        RequestError::from(encode.clone()).into(),
        RequestError::from(text).into(),
        RequestError::Gone(Undelivered::PeerGone).into(),
        SendError::from(encode.clone()).into(),
        SendError::from(Undelivered::PeerGone).into(),
        Payload::from_cbor(vec![0xff]).unwrap_err().into(),
        app.subscribe("b", "x").await.unwrap_err().into(),
        app.notify("", "x", &()).await.unwrap_err().into(),
        app.connect("@x:1").await.unwrap_err().into(),
        app.connect("x").await.unwrap_err().into(),
        app.connect("127.0.0.1:1").await.unwrap_err().into(),
        "@x".parse::<Target>().unwrap_err().into(),
        NApp::builder("").start().await.unwrap_err().into(),
        in_use.unwrap_err().into(),
        StartError::Auth(encode).into(),
    ];
    for error in errors {
        let chain = chain(&*error);
        for (index, text) in chain.iter().enumerate() {
            let told_before = chain[..index].iter().any(|before| before.contains(text));
            assert!(!told_before, "{chain:?}");
        }
    }
    Ok(())
}

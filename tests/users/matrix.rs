//! Every built-in, signal, subscription and HTTP request of a second user, against each kind of request of the first.

mod at_a_hub;
#[cfg(feature = "http")]
mod over_http;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use nacp::MessageId;
use nacp::events::Subscription;
use nacp::service::{Client, Watch};
use nacp_test_support::deadline::if_ready;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::*;

/// One of the first user's requests, with all that the second could have learned about it.
struct Victim {
    id: MessageId,
    name: String,
    key: String,
}

enum Sent {
    Call(Value),
    /// With the victim's key.
    Job(Value),
    Stream,
}

/// Returns the payload with which a replica would join a job for the first user.
fn relayed(name: &str, id: &str) -> Value {
    let all = json!({"watch": true, "control": true});
    let request = json!({"name": name, "scope": "\0user:ann", "origin": {"from": "ann/1"}, "id": id, "retry": 0, "isJoin": true,
        "mayReturn": true, "mayStart": true, "own": all, "others": all, "maxJobs": 1});
    json!([request, null])
}

/// Returns each built-in with a request that names the victim, and the start of its outcome.
fn rows(Victim { id, name, key }: &Victim) -> Vec<(&'static str, Sent, &'static str)> {
    use Sent::{Call, Job};
    const NO_HUB: &str = "not found: this app is not a hub";
    const FORBIDDEN: &str = "refused: forbidden";
    let id = id.to_string();
    let selection = json!({"name": name, "key": key, "id": id});
    let steer = |kind| Call(json!({"job": id, "kind": kind, "key": key, "payload": "bob's"}));
    let mut rows = vec![
        ("jobs", Call(Value::Null), "[]"),
        ("steer", steer("abort"), "not found"),
        ("steer", steer("pause"), "not found"),
        ("steer", steer("resume"), "not found"),
        ("steer", steer("normal"), "not found"),
        ("join", Job(json!(name)), "not found"),
        (
            "resubmit",
            Job(json!([{"name": name, "mode": "join", "id": id}, null])),
            "expired",
        ),
        (
            "locate",
            Call(json!({"name": name, "keys": [key]})),
            r#"{"isAccepting":true,"jobs":["unknown"]}"#,
        ),
        ("supersede", Call(selection.clone()), "{}"),
        ("abandon", Call(json!([id])), "{}"),
        ("stream", Sent::Stream, "7"),
        ("part", Call(json!(id)), "failed: has-no-consumer"),
        ("state", Call(json!(id)), "failed: has-no-consumer"),
        (
            "attempt",
            Job(json!([{"name": name, "key": key, "number": 1, "parts": 0}, null])),
            FORBIDDEN,
        ),
        (
            "lease",
            Call(json!({"leaseMs": 1, "release": [key], "stop": [key], "list": true})),
            FORBIDDEN,
        ),
        ("report", Call(json!([{"key": key, "sequence": 1}])), NO_HUB),
        (
            "submit",
            Job(json!([{"name": name, "options": {}}, null])),
            "refused",
        ),
        (
            "declare",
            Call(json!({"events": [{"name": name}], "abilities": []})),
            "{}",
        ),
        ("relay", Job(relayed(name, &id)), "not found"),
        ("relayed", Call(json!({"scope": "\0user:ann"})), NO_HUB),
        ("members", Call(Value::Null), "not found"),
        ("health", Call(Value::Null), "{}"),
        ("heartbeat", Call(Value::Null), "true"),
        ("introduce", Call(Value::Null), r#"{"#),
    ];
    let closed = ["links", "presence", "fabric", "sender"];
    rows.extend(closed.map(|name| (name, Call(Value::Null), FORBIDDEN)));
    let of_hubs = [
        "add", "batches", "enqueue", "find", "history", "log", "pause", "queues", "results",
        "retry", "schedule", "select",
    ];
    rows.extend(of_hubs.map(|name| (name, Call(selection.clone()), NO_HUB)));
    rows
}

async fn outcome(bob: &NApp, name: &str, sent: Sent, key: &str) -> String {
    let name = format!("NApp.{name}");
    let result: Result<Value, _> = match sent {
        Sent::Call(argument) => bob.request("server", &name, &argument).await,
        Sent::Stream => {
            let (mut input, mut output, mut job) = bob
                .run("server", "echo", &())
                .open::<u32, Value>()
                .await
                .unwrap();
            input.send(7).await.unwrap();
            let echoed = output.recv().await.unwrap().unwrap();
            job.abort().await.unwrap();
            job.response::<()>().await.unwrap_err();
            Ok(echoed)
        }
        Sent::Job(argument) => {
            bob.run("server", &name, &argument)
                .key(key)
                .await
                .unwrap()
                .response()
                .await
        }
    };
    result.map_or_else(|error| error.to_string(), |value| value.to_string())
}

/// Returns the subscriptions that were accepted.
async fn interfere(bob: &NApp, victim: &Victim) -> Vec<Subscription> {
    let mut wrong = Vec::new();
    for (name, sent, expected) in rows(victim) {
        let outcome = outcome(bob, name, sent, &victim.key).await;
        if !outcome.starts_with(expected)
            || outcome.contains("ann/")
            || outcome.contains("user:ann")
        {
            wrong.push(format!("{name}: {outcome}"));
        }
    }
    assert_eq!(wrong, [""; 0], "against `{}`", victim.name);
    // It leaves an outcome under the second user's own key, so it comes after the rows.
    let abort = json!([{"name": victim.name, "mode": "abort", "id": victim.id.to_string()}, null]);
    let aborted = outcome(bob, "resubmit", Sent::Job(abort), &victim.key).await;
    assert!(!aborted.contains("user:ann"), "{aborted}");

    let input = Signal::Normal(nacp::Payload::new("bob's").unwrap());
    for signal in [input, Signal::Pause, Signal::Resume, Signal::Abort] {
        bob.signal("server", victim.id.clone(), signal)
            .await
            .unwrap();
    }
    let id = &victim.id;
    let mut accepted = Vec::new();
    for pattern in [
        "*".to_owned(),
        "*:*:*:*".to_owned(),
        format!("nacp:event:{id}:*"),
        format!("nacp:ability:{id}:*"),
        format!("*:*:{id}:*"),
    ] {
        match bob.subscribe("server", &pattern).await {
            Ok(subscription) => accepted.push(subscription),
            Err(refusal) => assert!(refusal.to_string().contains("forbidden"), "{refusal}"),
        }
    }
    accepted
}

/// Cancels every stream id that the first user can have (specification, 17.2).
async fn cancel_streams(app: &NApp, first: u64) {
    let segment = MessageId::sequenced((1 << MessageId::SEQUENCE_BITS) - 1, 1);
    for stream in (first..first + 256).map(|id| id % (1 << 53)) {
        let header = bytes::Bytes::from([&[16][..], &stream.to_be_bytes(), &[0; 16]].concat());
        let cancel = Signal::Normal(nacp::Payload::new(&header).unwrap());
        app.signal("server", segment.clone(), cancel).await.unwrap();
    }
}

/// An app's stream ids count from its instance, which it reveals to any app that dials it.
async fn first_stream_id(site: &Site, app: &NApp) -> u64 {
    let (instance, seen) = watch::channel(None);
    let prober = site.app("prober").start().await.unwrap();
    let target = format!("{0}@{0}", app.app_id());
    let connect = prober.connect(target).on_stage(move |stage| {
        if let nacp::connection::ConnectStage::Answered {
            answer: Ok(info), ..
        } = stage
        {
            instance.send_replace(info.native.map(|it| it.instance));
        }
    });
    connect.await.unwrap();
    u128::from_be_bytes(seen.borrow().unwrap().0) as u64 % (1 << 53)
}

in_each_setup!(a_second_user_neither_sees_nor_disturbs_any_request);

async fn a_second_user_neither_sees_nor_disturbs_any_request(setup: Setup) {
    let site = Site::remote();
    let (started, mut calls) = mpsc::unbounded_channel();
    let level = site.level.clone();
    let wait = move |ctx: AbilityContext, (): ()| {
        started.send(ctx.request_id().clone()).unwrap();
        let mut level = level.subscribe();
        async move { Out::Ok(level.changed().await.is_ok()) }
    };
    let server = site.service("server").ability("wait", wait);
    let served = setup.start(&site, server.cancel_abandoned()).await;
    let ann = site.app("ann/1").auth("ann").listen("ann/1");
    let ann = setup.connect(ann).await;
    let bob = setup.client(&site, "bob/1").await;
    let user = setup.user("ann/1");

    let first_stream = first_stream_id(&site, &ann).await;
    let run = |name| ann.run("server", name, &());
    let call = tokio::spawn(ann.request::<bool>("server", "wait", &()).into_future());
    // Only this policy reads the credential of an HTTP request.
    let has_http = matches!(setup, Setup::Principals | Setup::PolicyBehindGateway);
    let web = (has_http && cfg!(feature = "http")).then_some(&served.server);
    #[cfg(feature = "http")]
    let posted = futures_util::future::OptionFuture::from(web.map(over_http::Posted::start)).await;
    let posts = usize::from(web.is_some());
    let jobs = [
        run("export").await,
        run("single").key("running").await,
        run("single").key("queued").await,
    ];
    let (mut input, mut output, _stream) = run("echo").open::<u32, u32>().await.unwrap();
    let mut watch: Watch<u32> = Client::new(&ann, "server").watch("level", &());
    assert_eq!(watch.recv().await, Ok(0));
    let mut finished = run("whoami").key("finished").await.unwrap();
    assert_eq!(finished.response::<String>().await.unwrap(), user);

    let unfinished = async || {
        Vec::from_iter(
            ann.jobs("server")
                .await
                .unwrap()
                .into_iter()
                .map(|it| (it.id, it.name, it.key, it.state)),
        )
    };
    let before = unfinished().await;
    assert_eq!(before.len(), 5 + posts);
    let mut others = vec![(finished.id(), "whoami".into(), Some("finished".into()))];
    for _ in 0..=posts {
        others.push((calls.recv().await.unwrap(), "wait".into(), None));
    }
    let mut subscriptions = Vec::new();
    for (id, name, key) in before
        .iter()
        .cloned()
        .map(|(id, name, key, _)| (id, name, key))
        .chain(others)
    {
        // Strangers share their keys, which must therefore be secret.
        let key = key.filter(|_| !setup.has_strangers());
        let key = key.unwrap_or_else(|| format!("guess-{id}"));
        let victim = Victim { id, name, key };
        #[cfg(feature = "http")]
        if let Some(server) = web {
            over_http::interfere(server, &victim).await;
        }
        subscriptions.extend(interfere(&bob, &victim).await);
    }
    assert_eq!(subscriptions.is_empty(), setup.has_policy());
    cancel_streams(&bob, first_stream).await;
    settle().await;

    assert_eq!(unfinished().await, before);
    site.level.send_replace(1);
    assert_eq!((call.await.unwrap(), watch.recv().await), (Ok(true), Ok(1)));
    #[cfg(feature = "http")]
    if let Some(posted) = posted {
        posted.finish(&ann).await;
    }
    input.send(7).await.unwrap();
    assert_eq!(output.recv().await.unwrap(), Some(7));
    for job in jobs {
        assert_eq!(finish(job.unwrap()).await.unwrap(), format!("{user} done"));
    }
    let mut again = ann.join("server", "whoami", "finished").await.unwrap();
    assert_eq!(again.response::<String>().await.unwrap(), user);
    // The same segments do end the streams if they come from their own link.
    cancel_streams(&ann, first_stream).await;
    assert!(output.recv().await.is_err());
    settle().await;
    for mut subscription in subscriptions {
        let event = if_ready(subscription.next());
        assert!(event.is_none(), "{event:?}");
    }
}

/// Collects what follows `"NApp.` in the source, except the prefixes of keys.
fn find_built_ins(path: &Path, names: &mut BTreeSet<String>) {
    if path.is_dir() {
        return fs::read_dir(path)
            .unwrap()
            .for_each(|entry| find_built_ins(&entry.unwrap().path(), names));
    }
    for rest in fs::read_to_string(path).unwrap().split("\"NApp.").skip(1) {
        names.extend(
            rest.split('"')
                .next()
                .filter(|name| !name.is_empty() && !name.contains(':'))
                .map(str::to_owned),
        );
    }
}

#[test]
fn every_built_in_has_a_row() {
    let mut in_source = BTreeSet::new();
    for folder in [
        "src",
        "nacp-proto/src",
        "nacp-link/src",
        "nacp-hub/src",
        "nacp-jobs/src",
        "nacp-runtime/src",
    ] {
        find_built_ins(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join(folder),
            &mut in_source,
        );
    }
    let victim = Victim {
        id: MessageId::sequenced(0, 0),
        name: String::new(),
        key: String::new(),
    };
    assert_eq!(
        BTreeSet::from_iter(rows(&victim).into_iter().map(|row| row.0.to_owned())),
        in_source
    );
}

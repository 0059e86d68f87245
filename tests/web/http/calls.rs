//! Arguments, results and failures.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bytes::Bytes;
use nacp::{AbilityContext, HandlerError};
use nacp_test_deployed::Order;
use nacp_test_support::deadline::within;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::client::Response;
use super::{Site, order, receipt};

#[tokio::test]
async fn a_call_and_a_job_return_their_result() {
    let site = Site::start(|it| it).await;
    for name in ["Shop.quote", "Shop.place", "Shop%2Equote"] {
        let response = site.post(name, order(Order::new(7))).send().await;
        assert_eq!(response.json(200), receipt("ann", 7));
    }
}

#[derive(Serialize, Deserialize)]
enum Shape {
    Dot,
    Circle(f64),
    Box { width: i16 },
}

#[derive(Serialize, Deserialize)]
struct Mixed {
    integers: (u8, i64, u64, u64, i64),
    floats: Vec<f64>,
    text: String,
    address: IpAddr,
    id: uuid::Uuid,
    at: chrono::DateTime<chrono::Utc>,
    by_number: BTreeMap<u32, Option<bool>>,
    bytes: Bytes,
    shapes: Vec<Shape>,
    any: Value,
}

#[tokio::test]
async fn the_json_is_that_of_serde_json() {
    let echo = async |value: Mixed| Ok::<_, HandlerError>(value);
    let site = Site::start(|it| it.ability("echo", echo)).await;
    let text = r#"{"integers":[255,-5000000000,9007199254740993,18446744073709551615,-9223372036854775808],
        "floats":[0.1,1.0,-2.5e-300,1e300],"text":"\u0000\"é😀","address":"::1","id":"67e55044-10b1-426f-9247-bb680e5fe0c8",
        "at":"2020-01-02T03:04:05.678Z","by_number":{"1":true,"2":null},"bytes":[0,255],
        "shapes":["Dot",{"Circle":2.0},{"Box":{"width":-3}}],"any":{"a":[5000000000,1.5,{}]}}"#;
    let expected = serde_json::to_string(&serde_json::from_str::<Mixed>(text).unwrap());
    let response = site.post("echo", format!("\u{feff}{text}")).send().await;
    assert_eq!(response.body, expected.unwrap());
}

#[tokio::test]
async fn an_integer_beyond_64_bits_is_exact_or_refused() {
    type Wide = (String, u8, f64, Vec<u128>, Vec<i128>, f64);
    let echo = async |value: Wide| Ok::<_, HandlerError>(value);
    let narrow = async |(_, _): (u64, Value)| Ok::<_, HandlerError>(());
    let site = Site::start(|it| it.ability("echo", echo).ability("narrow", narrow)).await;
    let (most, least) = (u128::MAX, i128::MIN);
    let exact = format!(
        r#"["\"-1\\",7,1e+30,[18446744073709551617,{most}],[-9223372036854775809,-18446744073709551617,{least}]"#
    );
    // JavaScript writes a float below 1e21 as an integer.
    let response = site.post("echo", format!("{exact},100000000000000000001]"));
    assert_eq!(response.send().await.body, format!("{exact},1e+20]"));
    for body in ["[18446744073709551617,0]", "[0,18446744073709551617]"] {
        let response = site.post("narrow", body).send().await;
        response.problem(422, "bad-argument");
    }
}

#[derive(Debug, Serialize, thiserror::Error)]
#[error("diverged")]
struct Diverged(f32);

#[tokio::test]
async fn a_float_that_json_lacks_never_becomes_null() {
    // The bytes are those of an infinity in CBOR.
    let divide = async |(a, b): (f64, f64)| {
        Ok::<_, HandlerError>((Bytes::from_static(b"\xf9\x7c\0"), a / b))
    };
    let fail = async |(): ()| Err::<(), _>(HandlerError::typed(&Diverged(f32::NAN)));
    let site = Site::start(|it| it.ability("divide", divide).ability("fail", fail)).await;
    let finite = site.post("divide", "[1,2]").send().await;
    assert_eq!(finite.json(200), json!([[249, 124, 0], 0.5]));
    for (body, float) in [("[0,0]", "NaN"), ("[-1,0]", "-inf")] {
        let response = site.post("divide", body).send().await;
        let detail = format!("cannot encode the answer: JSON has no {float}");
        assert_eq!(response.problem(500, "answer-lost")["detail"], detail);
    }
    let failure = site.post("fail", "").send().await;
    let failure = failure.problem(409, "processor-failed");
    assert_eq!(failure.get("value"), None);
    assert_eq!(
        failure["omitted"],
        "cannot encode the answer: JSON has no NaN"
    );
}

#[tokio::test]
async fn an_empty_body_is_no_argument() {
    let ping = async |(): ()| Ok::<_, HandlerError>(());
    let site = Site::start(|it| it.ability("ping", ping)).await;
    assert_eq!(site.post("ping", "").send().await.json(200), Value::Null);
}

#[tokio::test]
async fn bad_input_gets_a_problem_and_starts_nothing() {
    let site = Site::start(|it| it).await;
    let good = || site.post("Shop.quote", order(Order::new(1)));
    let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
    let body = |body: &str| site.post("Shop.quote", body);
    let wrong_field = r#"{"order":{"id":1,"lines":[{"product":"a","quantity":-1}]}}"#;
    #[rustfmt::skip]
    let cases = [
        (body("{\"order\":"), 400, "malformed", "EOF while parsing a value at line 1 column 9"),
        (body("{} {}"), 400, "malformed", "trailing characters at line 1 column 4"),
        (body(&"9".repeat(39)), 400, "malformed", "an integer exceeds 128 bits"),
        (body(r#"{"oder":{}}"#), 422, "bad-argument", "unknown field `oder`, expected `order`"),
        (body(r#"{"order":{"id":1,"lines":[{"prodcut":"a"}]}}"#), 422, "bad-argument", "order.lines[0]: unknown field `prodcut`"),
        (body("[1,-0,1e-400]"), 400, "malformed", "a float would round 1e-400 to 0.0"),
        (body("9007199254740993.0"), 400, "malformed", "to 9007199254740992.0"),
        (body(r#"{"order":{"id":1,"\u0069d":2}}"#), 400, "malformed", "the field `id` appears twice"),
        (body("1e999"), 400, "malformed", "out of range"),
        (body(r#""\ud800""#), 400, "malformed", "lone surrogate in hex escape"),
        (good().body(*b"\"\xff\""), 400, "malformed", "invalid utf-8 sequence of 1 bytes from index 1"),
        (body(&nested(127)), 400, "malformed", "more than 126 levels"),
        (body(&nested(100_000)), 400, "malformed", "more than 126 levels"),
        (body(&nested(126)), 422, "bad-argument", "invalid type"),
        (body(wrong_field), 422, "bad-argument", "order.lines[0].quantity"),
        (good().without("content-type"), 415, "unsupported", "application/json"),
        (good().header("content-type", "text/plain; application/json"), 415, "unsupported", "application/json"),
        (good().header("content-encoding", "gzip"), 415, "unsupported", "compressed"),
        (good().header("idempotency-key", "a"), 400, "unsupported", "is a call"),
        (site.post("Shop.place?key=a", ""), 400, "malformed", "`Idempotency-Key`"),
        (site.post("Shop.sell", ""), 404, "not-found", "`Shop.sell`"),
        (site.post("%ff", ""), 400, "malformed", "the name is not UTF-8"),
        (site.post("NApp.jobs", ""), 405, "unsupported", "GET, HEAD"),
        (site.post("NApp.introduce", ""), 404, "not-found", "`NApp.introduce`"),
        (site.post("Shop.import", ""), 400, "unsupported", "WebSocket route"),
        (site.post("Shop.confirm", ""), 400, "unsupported", "WebSocket route"),
        (good().header("prefer", "respond-async"), 400, "malformed", "needs an `Idempotency-Key`"),
        (site.submit("Shop.place", "\"\"", ""), 400, "malformed", "1 to 256 bytes"),
        (site.submit("Shop.place", "\"a", ""), 400, "malformed", "no valid quoted string"),
        (site.submit("Shop.place", "a", "{}"), 422, "bad-argument", "missing field `order`"),
        (site.submit("Shop.place", "", ""), 400, "malformed", "1 to 256 bytes"),
        (site.submit("Shop.place", &"k".repeat(257), ""), 400, "malformed", "1 to 256 bytes"),
        (site.request("GET", "/api/Shop.place"), 400, "malformed", "`?key=`"),
        (site.request("GET", "/api/Shop.place?key="), 400, "malformed", "1 to 256 bytes"),
        (site.request("DELETE", "/api/Shop.place?key="), 400, "malformed", "1 to 256 bytes"),
        (site.request("GET", "/api/Shop.place?key=a&key=b"), 400, "malformed", "several keys"),
    ];
    for (request, status, reason, words) in cases {
        let problem = request.send().await.problem(status, reason);
        let detail = problem["detail"].as_str().unwrap();
        assert!(detail.contains(words), "{detail}");
    }
    assert_eq!(site.store.started(), []);
    let other_case = good().header("content-type", "Application/JSON ; charset=utf-8");
    assert_eq!(other_case.send().await.status, 200);
}

#[tokio::test]
async fn another_method_is_told_which_are_allowed() {
    let site = Site::start(|it| it).await;
    for (method, path, allowed) in [
        ("GET", "/api/Shop.quote?key=a", "POST"),
        ("PUT", "/api/Shop.place", "GET, HEAD, POST, DELETE"),
    ] {
        let response = site.request(method, path).send().await;
        response.problem(405, "unsupported");
        assert_eq!(response.header("allow"), Some(allowed));
    }
}

#[tokio::test]
async fn a_compressed_body_is_told_which_encoding_is_accepted() {
    let site = Site::start(|it| it).await;
    let request = site.post("Shop.quote", "").header("content-encoding", "br");
    let response = request.send().await;
    assert_eq!(response.header("accept-encoding"), Some("identity"));
}

#[tokio::test]
async fn an_idempotent_call_accepts_a_key() {
    #[nacp::service]
    trait Math {
        #[nacp(idempotent)]
        async fn double(&self, number: u8) -> Result<u8, HandlerError>;
    }
    impl Math for () {
        async fn double(&self, number: u8) -> Result<u8, HandlerError> {
            Ok(2 * number)
        }
    }
    let site = Site::start(|it| it.handlers(Math::into_handlers(()))).await;
    let request = site
        .post("Math.double", r#"{"number":2}"#)
        .header("idempotency-key", "a");
    assert_eq!(request.send().await.json(200), 4);
}

#[derive(Debug, Serialize, thiserror::Error)]
#[error("only {left} left")]
struct SoldOut {
    left: u32,
}

#[tokio::test]
async fn a_failure_has_its_reason_and_only_a_typed_one_a_value() {
    let fail = async |how: String| match how.as_str() {
        "typed" => Err::<(), _>(HandlerError::typed(&SoldOut { left: 2 })),
        "rejected" => Err(HandlerError::rejected("not today")),
        "panic" => panic!("oh"),
        _ => Err(HandlerError::failed("the disk is full")),
    };
    let site = Site::start(|it| it.ability("fail", fail)).await;
    let fail = async |how| site.post("fail", json!(how)).send().await;
    assert_eq!(
        fail("typed").await.problem(409, "processor-failed"),
        json!({ "status": 409, "title": "Conflict", "reason": "processor-failed", "detail": "only 2 left", "value": { "left": 2 } })
    );
    let plain = fail("plain").await.problem(500, "processor-failed");
    assert_eq!(plain["detail"], "the disk is full");
    assert_eq!(plain.get("value"), None);
    fail("rejected").await.problem(403, "processor-rejected");
    fail("panic").await.problem(500, "panicked");
}

#[tokio::test]
async fn a_handler_gets_only_the_listed_headers() {
    let headers = async |ctx: AbilityContext, (): ()| Ok::<_, HandlerError>(ctx.headers().clone());
    let listed = ["TraceParent", "nacp-unknown-fields"];
    let site = Site::start(|it| it.ability("headers", headers).forward_headers(listed)).await;
    let request = site
        .post("headers", "")
        .header("nacp-unknown-fields", "ignore");
    let response = request.clone().header("traceparent", "é").send().await;
    let expected = json!({ "nacp-unknown-fields": "refuse", "traceparent": "é" });
    assert_eq!(response.json(200), expected);
    let large = request.header("traceparent", "a".repeat(8192));
    large.send().await.problem(431, "too-large");
}

#[tokio::test]
async fn cookies_that_come_in_several_headers_are_joined_as_cookies() {
    let cookie =
        async |ctx: AbilityContext, (): ()| Ok::<_, HandlerError>(ctx.headers()["cookie"].clone());
    let site = Site::start(|it| it.ability("cookie", cookie).forward_headers(["cookie"])).await;
    let request = site
        .post("cookie", "")
        .header("cookie", "a=1\r\ncookie: b=2");
    assert_eq!(request.send().await.json(200), "a=1; b=2");
}

#[tokio::test]
async fn a_client_that_leaves_abandons_only_its_request() {
    let (steps, mut seen) = mpsc::unbounded_channel();
    let wait = move |ctx: AbilityContext, (): ()| {
        let steps = steps.clone();
        async move {
            steps.send("started")?;
            ctx.given_up().await;
            Ok::<_, HandlerError>(steps.send("given up")?)
        }
    };
    let site = Site::start(|it| it.ability("wait", wait)).await;
    let connection = site.post("wait", "").start().await;
    assert_eq!(within("the start", seen.recv()).await, Some("started"));
    let other = site.post("Shop.quote", order(Order::new(1).slow()));
    let other = other.start().await;
    site.store.wait_started(1).await;
    drop(connection);
    assert_eq!(within("the end", seen.recv()).await, Some("given up"));
    site.store.release();
    assert_eq!(Response::read(other).await.json(200), receipt("ann", 1));
}

use nacp::service::Client;
use nacp::{CallError, HandlerError, Handlers, Payload, Rejection, RequestError};
use serde_json::{Value, json};

use crate::support::{NumbersClient, Out, UNLUCKY, Unlucky, numbers, pair, server};

async fn failing(error: HandlerError) -> NumbersClient {
    let fail = async |error: HandlerError, _: Value| Out::<()>::Err(error);
    let handlers = Handlers::default().ability("Numbers.check", (error, fail));
    Client::local(handlers).await.unwrap().into()
}

async fn through_a_second_service(leaf: NumbersClient) -> CallError<Unlucky> {
    let forward =
        async |leaf: NumbersClient, _: Value| leaf.check(13).await.map_err(HandlerError::forward);
    let middle = Client::local(Handlers::default().ability("Numbers.check", (leaf, forward)));
    NumbersClient::from(middle.await.unwrap())
        .check(0)
        .await
        .unwrap_err()
}

fn untyped(error: HandlerError) -> CallError<Unlucky> {
    CallError::Request(RequestError::Failed(Rejection::from(error)))
}

#[tokio::test(start_paused = true)]
async fn a_typed_error_is_a_failure_with_its_text_and_value() {
    let (_server, app) = pair(server()).await;
    assert_eq!(
        NumbersClient::new(&app, "server").check(13).await,
        Err(UNLUCKY)
    );
    let error = app
        .request::<u32>("server", "Numbers.check", &json!({"n": 13}))
        .await
        .unwrap_err();
    assert_eq!(error.why(), Some("processor-failed"));
    assert_eq!(error.to_string(), "failed: 13 is unlucky");
    let payload: Value = error.rejection().unwrap().payload.decode().unwrap();
    assert_eq!(payload, json!({"error": "13 is unlucky", "value": 13}));
}

#[tokio::test(start_paused = true)]
async fn an_error_of_another_type_keeps_its_text() {
    for error in [HandlerError::typed(&"newer"), HandlerError::failed("plain")] {
        assert_eq!(
            failing(error.clone()).await.check(0).await,
            Err(untyped(error))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_forwarded_error_keeps_its_code_and_value() {
    assert_eq!(through_a_second_service(numbers().await.0).await, UNLUCKY);
    let custom = HandlerError::custom("sold-out", Payload::new(&4).unwrap());
    assert_eq!(
        through_a_second_service(failing(custom.clone()).await).await,
        untyped(custom)
    );
}

#[tokio::test(start_paused = true)]
async fn a_forwarded_refusal_does_not_claim_that_no_work_was_done() {
    let leaf = failing(HandlerError::rejected("busy")).await;
    let error = RequestError::from(through_a_second_service(leaf).await);
    assert_eq!(
        (error.why(), error.to_string()),
        (Some("processor-failed"), "failed: refused: busy".to_owned())
    );
}

#[tokio::test(start_paused = true)]
async fn a_number_out_of_range_names_its_parameter() {
    let (_server, app) = pair(server()).await;
    let argument = json!({"n": u64::MAX});
    let error = app
        .request::<u32>("server", "Numbers.check", &argument)
        .await
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "refused: cannot read the argument: n: the number does not fit the requested type"
    );
}

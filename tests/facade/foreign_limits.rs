//! A foreign app knows none of our limits, so a message beyond one fails only its own call (specification, 3.2.4).

use nacp::proto::{Body, Message, MessageId, Payload, RequestKind, Response};
use nacp::transport::{Lane, Options, connect_to};
use nacp::{Builder, HandlerError, NApp};
use nacp_test_support::hand::{Hand, fresh_id, request};

use crate::support::{Outcome, within};

async fn start(builder: Builder) -> Result<(NApp, Hand), Box<dyn std::error::Error>> {
    let builder = builder.ability("one", async |(): ()| Ok::<_, HandlerError>(1));
    let app = builder.listen("127.0.0.1:0").start().await?;
    let connection = connect_to(app.listen_addrs()[0], &Options::default()).await?;
    let mut hand = Hand::new("foreign", "app", connection);
    hand.info.native = None;
    Ok((app, hand))
}

/// Sends a message whose payload has `depth` arrays around it.
fn say_nested(hand: &Hand, message: &Message, depth: usize) {
    let bytes = message.encode().to_bytes();
    let key = b"\x67payload";
    let at = bytes.windows(key.len()).position(|it| it == key).unwrap() + key.len();
    let nested = [&bytes[..at], &vec![0x81; depth], &bytes[at..]].concat();
    hand.sender
        .queue(Lane::Bulk, bytes::Bytes::from(nested).into())
        .unwrap();
    hand.sender.flush();
}

async fn next_call(hand: &mut Hand) -> MessageId {
    let is_call = |it: &Message| matches!(&it.body, Body::Request { target, .. } if target.as_deref() == Some("make"));
    hand.hear_that(|it| is_call(it).then(|| it.id.clone()))
        .await
}

#[tokio::test]
async fn an_answer_beyond_a_limit_is_acknowledged_and_fails_its_call() -> Outcome {
    let app = || NApp::builder("app");
    for (builder, bytes, depth, why) in [
        (app(), 1, 200, "it nests more than 128 levels deep"),
        (
            app().max_message_bytes(100_000),
            200_000,
            0,
            "max_message_bytes",
        ),
        (app().memory_max(16 << 20), 20 << 20, 0, "memory_max"),
    ] {
        let (app, mut hand) = start(builder).await?;
        hand.register().await?;
        let call = tokio::spawn(
            app.request_raw("foreign", "make", Payload::null())
                .into_future(),
        );
        let response = Response::ok(
            next_call(&mut hand).await,
            Payload::byte_string(vec![7; bytes]),
        );
        let answer = hand.message(fresh_id(), Body::Response(response));
        say_nested(&hand, &answer, depth);
        let is_ack = |it: &Message| matches!(&it.body, Body::Ack { parent_id, .. } if *parent_id == answer.id);
        hand.hear_that(|it| is_ack(it).then_some(())).await;
        let error = within("the call", call).await?.unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
        assert!(hand.is_answered().await);
    }
    Ok(())
}

#[tokio::test]
async fn a_request_beyond_a_limit_is_refused_even_in_the_read_of_its_register() -> Outcome {
    for (bytes, depth, why) in [(1, 200, "malformed"), (200_000, 0, "too-large")] {
        let (_app, mut hand) = start(NApp::builder("app").max_message_bytes(100_000)).await?;
        let register = hand.register_message(fresh_id());
        hand.sender.queue(Lane::Bulk, register.encode()).unwrap();
        let job = request(
            RequestKind::Event,
            "one",
            Payload::byte_string(vec![7; bytes]),
        );
        let job = hand.message(fresh_id(), job);
        say_nested(&hand, &job, depth);
        let refusal = Response {
            kind: Some(RequestKind::Event),
            ..Response::not_ok(job.id.clone(), why)
        };
        assert_eq!(hand.answer_to(&job.id).await, refusal);
        assert!(hand.is_answered().await);
    }
    Ok(())
}

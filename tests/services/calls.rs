use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::future::try_join_all;
use nacp::{CallError, Headers, NApp, RequestError};
use serde_json::{Value, json};

use crate::support::{NumbersClient, Out, ms, numbers, pair, server, source};

#[nacp::service(prefix = "math", schema)]
trait Math {
    /// Adds two
    /// numbers.
    ///
    /// Details stay out of the description.
    #[nacp(name = "plus")]
    async fn add(
        &self,
        /// The first term.
        a: u8,
        b: Option<u8>,
    ) -> Out<u8> {
        Ok(a + b.unwrap_or(0))
    }
}

#[nacp::service(prefix = "")]
trait Bare {
    async fn ping(&self) -> Out {
        Ok(())
    }
}

impl Math for () {}
impl Bare for () {}

#[tokio::test(start_paused = true)]
async fn the_argument_is_a_map_by_name_in_which_an_option_may_be_missing() {
    let (_server, app) = pair(server().handlers(Math::into_handlers(()))).await;
    assert_eq!(
        app.request("server", "Numbers.check", &json!({"n": 2}))
            .await,
        Ok(2)
    );
    assert_eq!(
        app.request("server", "math.plus", &json!({"a": 1})).await,
        Ok(1)
    );
    assert_eq!(MathClient::new(&app, "server").add(1, Some(2)).await, Ok(3));
    let error = app
        .request::<u8>("server", "math.plus", &1)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("a map with the parameters of `math.plus`"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_method_without_parameters_takes_an_empty_map() {
    let (_server, app) = pair(server().handlers(Bare::into_handlers(()))).await;
    assert_eq!(app.request("server", "ping", &json!({})).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn descriptions_and_schemas_are_declared_also_behind_middleware() {
    let both = Arc::new(());
    let math = Math::shared_handlers(Arc::clone(&both)).wrap(|request| request.proceed());
    let (_server, app) = pair(
        NApp::builder("server")
            .handlers(math)
            .handlers(Bare::shared_handlers(both)),
    )
    .await;
    let abilities = app.introduce("server").await.unwrap().abilities;
    let entry = |name| abilities.iter().find(|it| it.name == name).unwrap();
    assert_eq!(entry("ping").argument, None);
    let add = entry("math.plus");
    assert_eq!(add.description, "Adds two numbers.");
    let [argument, result] =
        [&add.argument, &add.result].map(|it| it.as_ref().unwrap().parse::<Value>().unwrap());
    assert_eq!(argument["required"], json!(["a"]));
    assert_eq!(
        argument["properties"]["a"]["description"],
        "The first term."
    );
    assert_eq!(result["type"], "integer");
}

#[tokio::test(start_paused = true)]
async fn twenty_methods_share_state() {
    macro_rules! twenty {
        ($($name:ident)+) => {
            #[nacp::service]
            trait Counter { $(async fn $name(&self) -> Out<u32>;)+ }
            impl Counter for AtomicU32 {
                $(async fn $name(&self) -> Out<u32> { Ok(self.fetch_add(1, Ordering::SeqCst)) })+
            }
            let counter = CounterClient::local(AtomicU32::new(0)).await.unwrap();
            assert_eq!(try_join_all([$(counter.$name()),+]).await, Ok(Vec::from_iter(0..20)));
        };
    }
    twenty!(a b c d e f g h i j k l m n o p q r s t);
}

#[tokio::test(start_paused = true)]
async fn a_client_for_any_app_makes_each_kind_of_request() {
    let (_server, app) = pair(server()).await;
    let numbers = NumbersClient::any(&app);
    assert_eq!(numbers.check(1).await, Ok(1));
    assert_eq!(numbers.work(2).await, Ok(2));
    assert_eq!(numbers.sum(source(1..3)).await, Ok(3));
    assert_eq!(numbers.count(4, 5).recv().await, Ok(Some(4)));
}

#[tokio::test(start_paused = true)]
async fn a_call_adds_its_headers_to_the_clients() {
    let numbers = numbers()
        .await
        .0
        .with_header("a", "1")
        .with_header("b", "1");
    let map = |pairs: &[(&str, &str)]| {
        Headers::from_iter(
            pairs
                .iter()
                .map(|&(name, value)| (name.into(), value.into())),
        )
    };
    let call = numbers.headers().header("b", "2").header("c", "2");
    assert_eq!(call.await, Ok(map(&[("a", "1"), ("b", "2"), ("c", "2")])));
    assert_eq!(numbers.headers().await, Ok(map(&[("a", "1"), ("b", "1")])));
    let large = numbers.headers().header("c", "x".repeat(8192));
    assert_eq!(large.await, Err(CallError::Request(RequestError::Headers)));
}

#[tokio::test(start_paused = true)]
async fn a_calls_timeout_replaces_the_clients() {
    let numbers = numbers().await.0.with_timeout(ms(100));
    assert_eq!(numbers.nap(200).await, Err(RequestError::TimedOut.into()));
    assert_eq!(numbers.nap(200).timeout(ms(300)).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_call_outlives_its_client_in_another_task() {
    let call = numbers().await.0.check(1);
    assert_eq!(tokio::spawn(call).await.unwrap(), Ok(1));
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_the_backlog_wait_for_capacity() {
    let (numbers, _) = numbers().await;
    let results = try_join_all((100..3100).map(|n| numbers.check(n))).await;
    assert_eq!(results, Ok(Vec::from_iter(100..3100)));
}

#[tokio::test(start_paused = true)]
async fn an_invalid_or_unknown_destination_fails_the_call() {
    let (_server, app) = pair(server()).await;
    let error = async |to| {
        NumbersClient::new(&app, to)
            .check(1)
            .await
            .unwrap_err()
            .to_string()
    };
    assert_eq!(error("").await, "app id must not be empty");
    assert_eq!(
        error("x").await,
        "no route to app `x`: connect to it or to its gateway"
    );
}

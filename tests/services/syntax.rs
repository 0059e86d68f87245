//! Traits that have broken other service macros. Each comment names a public report.
#![deny(warnings)]

use nacp::service::Client;
use serde_json::json;

use crate::support::{Out, pair, server, source};

// google/tarpc#291, z-galaxy/zlink#292, paritytech/jsonrpsee#1365
#[tokio::test(start_paused = true)]
async fn raw_and_renamed_identifiers_agree_with_the_schema() {
    #[nacp::service(schema)]
    trait r#Raw {
        async fn r#fn(&self, r#type: u8, #[serde(rename = "byHand")] by_hand: u8) -> Out<u8> {
            Ok(r#type + by_hand)
        }
    }
    impl Raw for () {}
    let (_server, app) = pair(server().handlers(().into_handlers())).await;
    assert_eq!(RawClient::new(&app, "server").r#fn(1, 2).await, Ok(3));
    assert_eq!(
        app.request("server", "Raw.fn", &json!({"type": 1, "byHand": 2}))
            .await,
        Ok(3)
    );
    let abilities = app.introduce("server").await.unwrap().abilities;
    let schema = abilities.into_iter().find_map(|it| it.argument).unwrap();
    assert!(
        schema.contains(r#""required":["type","byHand"]"#),
        "{schema}"
    );
}

// grpc/grpc-rust#412 and #162, googleapis/google-cloud-rust#770, tokio-rs/toasty#1085
#[tokio::test(start_paused = true)]
#[expect(clippy::wrong_self_convention, reason = "a method is named `new`")]
async fn a_method_may_have_the_name_of_a_helper() {
    macro_rules! named {
        ($($name:ident)+) => {
            #[nacp::service]
            trait Names {
                $(async fn $name(&self) -> Out<String> { Ok(stringify!($name).into()) })+
            }
            impl Names for () {}
            let names = NamesClient::from(Client::local(().into_handlers()).await.unwrap());
            $(assert_eq!(names.$name().await.unwrap(), stringify!($name));)+
        };
    }
    named!(new r#any local clone connect ready call timeout with_timeout with_header drop fmt);
}

// paritytech/jsonrpsee#1363, rust-lang/rust#60674
#[tokio::test(start_paused = true)]
async fn parameters_may_have_any_name_and_be_mutable() {
    #[nacp::service]
    trait Locals {
        async fn sum(&self, mut params: u8, ctx: u8, service: u8, __arguments: (u8, u8))
        -> Out<u8>;
    }
    impl Locals for () {
        async fn sum(&self, mut params: u8, ctx: u8, _: u8, (a, b): (u8, u8)) -> Out<u8> {
            params += ctx;
            Ok(params + a + b)
        }
    }
    assert_eq!(
        LocalsClient::local(())
            .await
            .unwrap()
            .sum(1, 2, 4, (8, 16))
            .await,
        Ok(27)
    );
}

// google/tarpc#53
#[expect(
    dead_code,
    non_camel_case_types,
    reason = "the names only have to be in scope"
)]
mod shadowed {
    use ::nacp as renamed;

    struct app;
    struct handlers;
    struct request;
    struct Arc;
    struct Future;
    struct Ok;
    struct Send;
    type Result<T> = crate::support::Out<T>;
    type Sender = String;

    #[nacp::service(crate = renamed)]
    trait Mail {
        async fn post(&self, sender: Sender) -> Result<u8>;
    }
}

// dtolnay/async-trait#46 and #104, asomers/mockall#680
#[tokio::test(start_paused = true)]
async fn a_declarative_macro_can_supply_the_attribute_and_the_types() {
    macro_rules! declare {
        (#[$attribute:meta] $input:ty, $result:ty) => {
            #[$attribute]
            trait Declared {
                async fn first(&self, mut input: $input) -> $result {
                    Ok(input.recv().await?)
                }
                async fn again(&self, input: $input) -> $result {
                    self.first(input).await
                }
            }
        };
    }
    declare!(#[nacp::service] nacp::stream::Receiver<u32>, Out<Option<u32>>);
    impl Declared for () {}
    assert_eq!(
        DeclaredClient::local(())
            .await
            .unwrap()
            .again(source(7..))
            .await,
        Ok(Some(7))
    );
}

// paritytech/jsonrpsee#570 and #226
#[tokio::test(start_paused = true)]
async fn conditions_and_deprecations_reach_both_sides_without_other_warnings() {
    #[nacp::service]
    trait Versions {
        #[cfg(false)]
        async fn get(&self, missing: Missing) -> Missing;
        #[cfg(true)]
        #[deprecated]
        async fn get(&self) -> Out<u8> {
            Ok(1)
        }
    }
    impl<T: Send + Sync + 'static> Versions for Vec<T> {}
    let versions = VersionsClient::local(vec![0]).await.unwrap();
    #[expect(deprecated, reason = "the client must warn")]
    let call = versions.get();
    assert_eq!(call.await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_service_may_be_empty() {
    #[nacp::service]
    trait Empty {}
    impl Empty for () {}
    drop(EmptyClient::local(()).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn an_option_under_cfg_attr_applies_only_if_its_condition_holds() {
    #[nacp::service]
    trait Shop {
        #[cfg_attr(true, nacp(at_most = 2), cfg_attr(not(false), nacp(name = "sell")))]
        #[cfg_attr(false, nacp(at_most = MISSING), cfg_attr(true, nacp(name = "no")))]
        async fn run(&self, _ctx: nacp::JobContext) -> Out<u8> {
            Ok(1)
        }
    }
    impl Shop for () {}
    let (_server, app) = pair(nacp::NApp::builder("server").handlers(().into_handlers())).await;
    assert_eq!(ShopClient::new(&app, "server").run().await, Ok(1));
    let jobs = app.introduce("server").await.unwrap().events;
    let jobs = Vec::from_iter(jobs.iter().map(|it| (&*it.name, it.at_most)));
    assert_eq!(jobs, [("Shop.sell", Some(2))]);
}

#[tokio::test(start_paused = true)]
async fn attributes_under_cfg_attr_are_inherited_like_others() {
    #[nacp::service]
    trait Stock {
        #[cfg_attr(true, cfg(false))]
        async fn gone(&self, missing: Missing) -> Missing;
        #[cfg_attr(true, deprecated)]
        async fn add(
            &self,
            #[cfg_attr(true, serde(rename = "first"))] a: u8,
            #[cfg_attr(false, serde(rename = "second"))] b: u8,
        ) -> Out<u8> {
            Ok(a + b)
        }
    }
    impl Stock for () {}
    let (_server, app) = pair(server().handlers(().into_handlers())).await;
    #[expect(deprecated, reason = "the client must warn")]
    let call = StockClient::new(&app, "server").add(1, 2);
    assert_eq!(call.await, Ok(3));
    let argument = json!({"first": 1, "b": 2});
    assert_eq!(app.request("server", "Stock.add", &argument).await, Ok(3));
}

pub(crate) use nacp as reexported;

#[tokio::test(start_paused = true)]
async fn the_path_of_nacp_may_start_with_a_macros_crate() {
    macro_rules! declare {
        () => {
            #[nacp::service(schema, crate = $crate::syntax::reexported)]
            trait Wrapped {
                async fn double(&self, n: u8) -> Out<u8> {
                    Ok(2 * n)
                }
            }
        };
    }
    declare!();
    impl Wrapped for () {}
    let wrapped = WrappedClient::local(()).await.unwrap();
    assert_eq!(wrapped.double(2).await, Ok(4));
}

#[tokio::test(start_paused = true)]
async fn an_expected_lint_is_silent_in_generated_code() {
    #[deprecated]
    type Old = u8;

    #[nacp::service]
    #[expect(deprecated, reason = "on the trait")]
    trait Legacy {
        #[expect(non_snake_case, reason = "on a method")]
        async fn Get(&self) -> Out<Old> {
            Ok(1)
        }
        #[expect(unused_variables, reason = "no generated item fulfils it")]
        async fn set(&self, #[expect(non_snake_case, reason = "on a parameter")] N: u8) -> Out {
            Ok(())
        }
    }
    impl Legacy for () {}
    assert_eq!(LegacyClient::local(()).await.unwrap().Get().await, Ok(1));
}

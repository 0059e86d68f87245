//! Old and new versions of a service against each other (`docs/guide/changing.md`).

use std::assert_matches;
use std::fmt::Debug;

use futures_util::StreamExt as _;
use nacp::service::Client;
use nacp::store::JobStore;
use nacp::stream::{Sender, StreamError};
use nacp::{CallError, HandlerError, Handlers, JobContext, NApp, RequestError};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::support::{Out, ms, pair};

/// Declares a version whose methods `order` and `pack` (a job) return the arguments that they have received, as text.
macro_rules! takes {
    ($version:ident: $($(#[$attribute:meta])* $name:ident: $ty:ty),*) => {
        mod $version {
            use super::*;

            #[nacp::service]
            pub(super) trait Shop {
                async fn order(&self, $($(#[$attribute])* $name: $ty),*) -> Out<String> {
                    Ok(format!("{:?}", ($($name,)*)))
                }
                async fn pack(&self, _ctx: JobContext, $($(#[$attribute])* $name: $ty),*) -> Out<String> {
                    self.order($($name),*).await
                }
            }

            impl Shop for () {}

            pub(super) fn server() -> Handlers {
                ().into_handlers()
            }
        }
    };
}

takes!(original: count: u32);
takes!(optional: count: u32, note: Option<u32>);
takes!(defaulted: count: u32, #[serde(default)] gift: bool);
takes!(required: count: u32, gift: bool);
takes!(wider: count: u64);
takes!(renamed: amount: u32);
takes!(kept: #[serde(rename = "count")] amount: u32);
takes!(aliased: #[serde(alias = "count")] amount: u32);
takes!(renamed_option: count: u32, remark: Option<u32>);
takes!(old_struct: parcel: old::Parcel);
takes!(new_struct: parcel: new::Parcel);
takes!(old_enum: route: old::Route);
takes!(new_enum: route: new::Route);

mod old {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) struct Parcel {
        pub(super) grams: u32,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) struct Label {
        pub(super) street: u32,
    }

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub(super) enum Route {
        Road,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    pub(super) enum Status {
        Packed,
        #[serde(other)]
        Unknown,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
    pub(super) enum Problem {
        #[error("sold out")]
        SoldOut,
    }

    #[nacp::service]
    pub(super) trait Depot {
        async fn parcel(&self) -> Out<Parcel> {
            Ok(Parcel { grams: 5 })
        }
        async fn label(&self) -> Out<Label> {
            Ok(Label { street: 1 })
        }
        async fn route(&self) -> Out<Route> {
            Ok(Route::Road)
        }
        async fn status(&self) -> Out<Status> {
            Ok(Status::Packed)
        }
        async fn reserve(&self) -> Result<(), Problem> {
            Err(Problem::SoldOut)
        }
        async fn routes(&self, mut output: Sender<Route>) -> Out {
            Ok(output.send(Route::Road).await?)
        }
        async fn current(&self) -> Out<watch::Receiver<Route>> {
            Ok(watch::channel(Route::Road).1)
        }
        async fn stock(&self) -> Out<u32> {
            Ok(1)
        }
        async fn audit(&self) -> Out {
            Ok(())
        }
    }

    impl Depot for () {}

    pub(super) fn server() -> Handlers {
        ().into_handlers()
    }
}

mod new {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) struct Parcel {
        pub(super) note: Option<u32>,
        #[serde(rename = "grams")]
        pub(super) weight: u32,
        #[serde(default)]
        pub(super) gift: bool,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) struct Label {
        pub(super) street: u32,
        pub(super) floor: u32,
    }

    /// The new variant comes first, to show that positions do not matter.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub(super) enum Route {
        Air,
        #[serde(rename = "Road")]
        Truck,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    pub(super) enum Status {
        Packed,
        Delayed { days: u32 },
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
    pub(super) enum Problem {
        #[error("closed today")]
        Closed,
        #[error("sold out")]
        SoldOut,
    }

    #[nacp::service(prefix = "Depot")]
    pub(super) trait Warehouse {
        async fn parcel(&self) -> Out<Parcel> {
            Ok(PARCEL)
        }
        async fn label(&self) -> Out<Label> {
            let (street, floor) = (1, 2);
            Ok(Label { street, floor })
        }
        async fn route(&self) -> Out<Route> {
            Ok(Route::Air)
        }
        async fn status(&self) -> Out<Status> {
            Ok(Status::Delayed { days: 2 })
        }
        async fn reserve(&self) -> Result<(), Problem> {
            Err(Problem::Closed)
        }
        async fn routes(&self, mut output: Sender<Route>) -> Out {
            for route in [Route::Truck, Route::Air, Route::Truck] {
                output.send(route).await?;
            }
            Ok(())
        }
        async fn current(&self) -> Out<watch::Receiver<Route>>;
        #[nacp(name = "stock")]
        async fn inventory(&self) -> Out<u32> {
            Ok(2)
        }
        async fn audit(&self, _ctx: JobContext) -> Out {
            Ok(())
        }
        async fn track(&self) -> Out<u32> {
            Ok(3)
        }
    }

    impl Warehouse for watch::Sender<Route> {
        async fn current(&self) -> Out<watch::Receiver<Route>> {
            Ok(self.subscribe())
        }
    }

    pub(super) const PARCEL: Parcel = Parcel {
        note: Some(7),
        weight: 5,
        gift: true,
    };

    pub(super) fn server() -> Handlers {
        watch::Sender::new(Route::Air).into_handlers()
    }
}

/// Returns a client of any version for this server.
async fn at<C: From<Client>>(server: Handlers) -> C {
    Client::local(server).await.unwrap().into()
}

/// Puts the variant of a request's error before its text.
fn describe<T: Debug, E: Debug>(result: Result<T, CallError<E>>) -> String {
    let error = match result {
        Err(CallError::Request(error)) => error,
        Err(CallError::Stream(StreamError::Decode(error))) => return format!("item: {error}"),
        other => return format!("{other:?}"),
    };
    let debug = format!("{error:?}");
    format!("{}: {error}", debug.split('(').next().unwrap())
}

fn refused(problem: &str) -> String {
    format!("Refused: refused: cannot read the argument: {problem}")
}

fn undecodable(problem: &str) -> String {
    format!("Decode: cannot read the result: {problem}")
}

fn not_found(kind: &str, name: &str) -> String {
    format!("NotFound: not found: no {kind} handler registered for {name}")
}

const UNKNOWN_AIR: &str = "unknown variant `Air`, expected `Road`";

#[tokio::test(start_paused = true)]
async fn a_new_parameter_with_a_default_works_both_ways_but_an_old_server_ignores_it() {
    let old: original::ShopClient = at(optional::server()).await;
    assert_eq!(old.order(2).await.unwrap(), "(2, None)");
    let old: original::ShopClient = at(defaulted::server()).await;
    assert_eq!(old.order(2).await.unwrap(), "(2, false)");
    let new: optional::ShopClient = at(original::server()).await;
    assert_eq!(new.order(2, Some(7)).await.unwrap(), "(2,)");
    let new: defaulted::ShopClient = at(original::server()).await;
    assert_eq!(new.order(2, true).await.unwrap(), "(2,)");
}

#[tokio::test(start_paused = true)]
async fn a_required_parameter_refuses_the_clients_that_lack_it() {
    let without: original::ShopClient = at(required::server()).await;
    let result = without.order(2).await;
    assert_matches!(&result, Err(CallError::Request(it)) if it.is_permanent());
    assert_eq!(describe(result), refused("missing field `gift`"));
    let with: required::ShopClient = at(original::server()).await;
    assert_eq!(with.order(2, true).await.unwrap(), "(2,)");
}

#[tokio::test(start_paused = true)]
async fn a_field_of_an_argument_follows_the_rule_of_a_parameter() {
    let old: old_struct::ShopClient = at(new_struct::server()).await;
    assert_eq!(
        old.order(old::Parcel { grams: 5 }).await.unwrap(),
        "(Parcel { note: None, weight: 5, gift: false },)"
    );
    let new: new_struct::ShopClient = at(old_struct::server()).await;
    assert_eq!(
        new.order(new::PARCEL).await.unwrap(),
        "(Parcel { grams: 5 },)"
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_field_of_a_result_works_both_ways_if_it_has_a_default() {
    let old: old::DepotClient = at(new::server()).await;
    assert_eq!(old.parcel().await, Ok(old::Parcel { grams: 5 }));
    let new: new::WarehouseClient = at(old::server()).await;
    let (note, weight, gift) = (None, 5, false);
    assert_eq!(new.parcel().await, Ok(new::Parcel { note, weight, gift }));
}

#[tokio::test(start_paused = true)]
async fn a_required_field_of_a_result_fails_only_the_clients_that_require_it() {
    #[nacp::service(prefix = "Depot")]
    trait Lenient {
        async fn label(&self) -> Out<Street>;
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Street {
        street: u32,
    }

    let without: LenientClient = at(new::server()).await;
    assert_eq!(without.label().await, Ok(Street { street: 1 }));
    let with: new::WarehouseClient = at(old::server()).await;
    assert_eq!(
        describe(with.label().await),
        undecodable("missing field `floor`")
    );
}

#[tokio::test(start_paused = true)]
async fn deny_unknown_fields_makes_a_new_field_an_error() {
    let old: old::DepotClient = at(new::server()).await;
    assert_eq!(
        describe(old.label().await),
        undecodable("unknown field `floor`, expected `street`")
    );
}

#[tokio::test(start_paused = true)]
async fn a_wider_integer_works_until_a_value_does_not_fit() {
    let old: original::ShopClient = at(wider::server()).await;
    assert_eq!(old.order(2).await.unwrap(), "(2,)");
    let new: wider::ShopClient = at(original::server()).await;
    assert_eq!(new.order(2).await.unwrap(), "(2,)");
    assert_eq!(
        describe(new.order(1 << 32).await),
        refused("count: the number does not fit the requested type")
    );
}

#[tokio::test(start_paused = true)]
async fn an_old_server_refuses_only_the_new_variant_of_an_argument() {
    let old: old_enum::ShopClient = at(new_enum::server()).await;
    assert_eq!(old.order(old::Route::Road).await.unwrap(), "(Truck,)");
    let new: new_enum::ShopClient = at(old_enum::server()).await;
    assert_eq!(new.order(new::Route::Truck).await.unwrap(), "(Road,)");
    assert_eq!(
        describe(new.order(new::Route::Air).await),
        refused(&format!("route: {UNKNOWN_AIR}"))
    );
}

#[tokio::test(start_paused = true)]
async fn an_old_client_cannot_decode_a_new_variant_of_a_result_without_a_fallback() {
    let old: old::DepotClient = at(new::server()).await;
    assert_eq!(describe(old.route().await), undecodable(UNKNOWN_AIR));
    assert_eq!(old.status().await, Ok(old::Status::Unknown));
    let new: new::WarehouseClient = at(old::server()).await;
    assert_eq!(new.route().await, Ok(new::Route::Truck));
    assert_eq!(new.status().await, Ok(new::Status::Packed));
}

#[tokio::test(start_paused = true)]
async fn a_new_variant_of_an_error_reaches_an_old_client_as_text() {
    let old: old::DepotClient = at(new::server()).await;
    assert_eq!(
        describe(old.reserve().await),
        "Failed: failed: closed today"
    );
    let new: new::WarehouseClient = at(old::server()).await;
    let sold_out = CallError::Service(new::Problem::SoldOut);
    assert_eq!(new.reserve().await, Err(sold_out));
}

#[tokio::test(start_paused = true)]
async fn a_new_variant_ends_the_download_of_an_old_client() {
    let old: old::DepotClient = at(new::server()).await;
    let items: Vec<_> = old.routes().map(describe).collect().await;
    assert_eq!(items, ["Ok(Road)", &format!("item: {UNKNOWN_AIR}")]);
}

#[tokio::test(start_paused = true)]
async fn the_watch_of_an_old_client_continues_after_a_new_variant() {
    use new::Warehouse as _;

    let route = watch::Sender::new(new::Route::Air);
    let old: old::DepotClient = at(route.clone().into_handlers()).await;
    let mut watch = old.current();
    assert_eq!(describe(watch.recv().await), format!("item: {UNKNOWN_AIR}"));
    route.send_replace(new::Route::Truck);
    assert_eq!(watch.recv().await, Ok(old::Route::Road));
}

#[tokio::test(start_paused = true)]
async fn a_server_without_a_method_responds_with_not_found() {
    let new: new::WarehouseClient = at(old::server()).await;
    let result = new.track().await;
    assert_matches!(&result, Err(CallError::Request(it)) if !it.is_permanent());
    assert_eq!(describe(result), not_found("ability", "'Depot.track'"));
}

#[tokio::test(start_paused = true)]
async fn a_call_that_becomes_a_job_is_not_found_either_way() {
    let old: old::DepotClient = at(new::server()).await;
    let new: new::WarehouseClient = at(old::server()).await;
    assert_eq!(
        [describe(old.audit().await), describe(new.audit().await)],
        [
            not_found("ability", "'Depot.audit': it is a job"),
            not_found("job", "'Depot.audit': it is an ability")
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_rename_that_keeps_the_name_on_the_wire_works_both_ways() {
    let old: old::DepotClient = at(new::server()).await;
    assert_eq!(old.stock().await, Ok(2));
    let new: new::WarehouseClient = at(old::server()).await;
    assert_eq!(new.inventory().await, Ok(1));
    let old: original::ShopClient = at(kept::server()).await;
    assert_eq!(old.order(2).await.unwrap(), "(2,)");
    let new: kept::ShopClient = at(original::server()).await;
    assert_eq!(new.order(2).await.unwrap(), "(2,)");
}

#[tokio::test(start_paused = true)]
async fn a_renamed_trait_is_not_found() {
    #[nacp::service]
    trait Store {
        async fn stock(&self) -> Out<u32>;
    }

    let new: StoreClient = at(old::server()).await;
    assert_eq!(
        describe(new.stock().await),
        not_found("ability", "'Store.stock'")
    );
}

#[tokio::test(start_paused = true)]
async fn a_renamed_parameter_is_refused_both_ways() {
    let old: original::ShopClient = at(renamed::server()).await;
    let missing = refused("missing field `amount`");
    assert_eq!(describe(old.order(2).await), missing);
    let new: renamed::ShopClient = at(original::server()).await;
    let missing = refused("missing field `count`");
    assert_eq!(describe(new.order(2).await), missing);
}

#[tokio::test(start_paused = true)]
async fn a_renamed_option_loses_its_value_without_an_error() {
    let old: optional::ShopClient = at(renamed_option::server()).await;
    assert_eq!(old.order(2, Some(7)).await.unwrap(), "(2, None)");
    let new: renamed_option::ShopClient = at(optional::server()).await;
    assert_eq!(new.order(2, Some(7)).await.unwrap(), "(2, None)");
}

#[tokio::test(start_paused = true)]
async fn an_alias_serves_old_clients_but_not_old_servers() {
    let old: original::ShopClient = at(aliased::server()).await;
    assert_eq!(old.order(2).await.unwrap(), "(2,)");
    let new: aliased::ShopClient = at(original::server()).await;
    let missing = refused("missing field `count`");
    assert_eq!(describe(new.order(2).await), missing);
}

#[tokio::test(start_paused = true)]
async fn a_new_parameter_changes_the_argument_of_a_keyed_job_unless_it_is_none() {
    let client = Client::local(optional::server()).await.unwrap();
    let old = original::ShopClient::from(client.clone());
    assert_eq!(old.pack(2).key("k").await.unwrap(), "(2, None)");
    let new = optional::ShopClient::from(client);
    let result = new.pack(2, Some(1)).key("k").await;
    assert_matches!(&result, Err(CallError::Request(it @ RequestError::Refused(_))) if it.why() == Some("key-in-use"));
    assert_eq!(new.pack(2, None).key("k").await.unwrap(), "(2, None)");
}

/// A version whose job saves a number as its checkpoint, and then runs until the drain.
struct Unfinished;

impl original::Shop for Unfinished {
    async fn pack(&self, ctx: JobContext, count: u32) -> Out<String> {
        ctx.checkpoint(&count).await?;
        ctx.progress(&())?;
        ctx.draining().await;
        Err(HandlerError::failed("interrupted"))
    }
}

/// A version that expects a text as the checkpoint.
struct OtherCheckpoint;

impl original::Shop for OtherCheckpoint {
    async fn pack(&self, ctx: JobContext, _: u32) -> Out<String> {
        Ok(ctx.last_checkpoint()?.unwrap_or_default())
    }
}

// The store writes on a thread, for which virtual time would not wait.
#[tokio::test]
async fn a_stored_job_stays_until_a_version_can_resume_it() {
    let folder = tempfile::tempdir().unwrap();
    let store = JobStore::open(folder.path().join("jobs.redb")).unwrap();
    let deploy = |version| {
        pair(
            NApp::builder("server")
                .jobs(store.clone())
                .handlers(version),
        )
    };
    let outcome_at = async |version| {
        let (server, app) = deploy(version).await;
        let mut job = app.join("server", "Shop.pack", "k").await.unwrap();
        let outcome = job.response::<String>().await;
        server.drain(ms(10_000)).await;
        describe(outcome.map_err(<CallError>::Request))
    };

    let (server, app) = deploy(original::Shop::into_handlers(Unfinished)).await;
    let old = original::ShopClient::new(&app, "server");
    let mut job = old.pack(2).key("k").start().await.unwrap();
    job.next().await.unwrap();
    drop(job);
    server.drain(ms(10_000)).await;

    assert_eq!(
        outcome_at(required::server()).await,
        "Failed: failed: quarantined: cannot read the argument: missing field `gift`"
    );
    assert_eq!(
        outcome_at(original::Shop::into_handlers(OtherCheckpoint)).await,
        "Failed: failed: quarantined: cannot read the checkpoint: invalid type: integer `2`, expected a string"
    );
    let (without_the_method, _app) = deploy(old::server()).await;
    without_the_method.drain(ms(10_000)).await;
    assert_eq!(outcome_at(defaulted::server()).await, r#"Ok("(2, false)")"#);
}

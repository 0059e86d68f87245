//! Rights, for each kind of method (specification, 10.8 and 20.2).

use std::io;

use futures_util::{FutureExt as _, future::LocalBoxFuture, future::join_all, stream};
use nacp::auth::Allowed;
use nacp::events::SubscribeError;
use nacp::link::Reason;
use nacp::{CallError, RequestError};
use nacp_test_deployed::{Deployment, Line, Order, Receipt, Route, ShopClient, on_both_routes};
use nacp_test_support::deadline::within;

use super::id;

on_both_routes!(
    a_request_without_its_right_is_forbidden_and_counted,
    a_right_that_is_withdrawn_ends_what_it_allowed,
);

const FORBIDDEN: &str = "forbidden";

fn why(error: impl Into<RequestError>) -> String {
    error.into().why().unwrap_or_default().to_owned()
}

/// Makes one request of each kind. None of them can succeed while the store keeps its slow orders.
fn request_each_kind(shop: &ShopClient) -> [LocalBoxFuture<'_, String>; 7] {
    fn error<'a, T>(
        request: impl IntoFuture<Output = Result<T, CallError>> + 'a,
    ) -> LocalBoxFuture<'a, String> {
        async { why(request.await.err().unwrap()) }.boxed_local()
    }
    let order = |id| Order::new(id).slow();
    let input = stream::pending::<io::Result<Line>>;
    [
        error(shop.quote(order(1))),
        error(shop.place(order(2))),
        error(shop.place(order(3)).key("may")),
        error(async move { shop.export(order(4)).recv().await }),
        error(shop.import(order(5), input())),
        error(async move { shop.confirm(order(6), input()).recv().await }),
        error(async move { shop.stock(order(7)).recv().await }),
    ]
}

async fn a_request_without_its_right_is_forbidden_and_counted(route: Route) {
    let mut site = Deployment::start(route).await;
    site.grants.set(
        id("user:ann"),
        Allowed::default().run("Shop.ship").hear("news:*"),
    );
    // Rights name the user, so this is not about the app of that id.
    site.grants.set(id("ann/1"), Allowed::everything());
    let ann = site.tab("ann/1").await;

    let errors = within("the refusals", join_all(request_each_kind(&ann.shop))).await;
    assert_eq!(errors, [FORBIDDEN; 7]);
    let mut joined = ann.app.join("shop", "Shop.place", "may").await.unwrap();
    assert_eq!(
        why(joined.response::<Receipt>().await.unwrap_err()),
        FORBIDDEN
    );
    for pattern in ["*:*", "login:new"] {
        let why = Some(FORBIDDEN.into());
        let refusal = ann.app.subscribe("shop", pattern).await.unwrap_err();
        assert_eq!(refusal, SubscribeError::Rejected { why });
    }
    let totals = site.server.totals();
    assert_eq!(totals.count_of(Reason::Forbidden), 10);

    ann.app.heartbeat("shop").await.unwrap();
    ann.app.introduce("shop").await.unwrap();
    ann.shop.ship(Order::new(8)).await.unwrap();
    assert_eq!(site.store.started(), [Receipt::new("ann", 8)]);
    site.assert_bystanders_are_served().await;
}

async fn a_right_that_is_withdrawn_ends_what_it_allowed(route: Route) {
    let mut site = Deployment::start(route).await;
    let [ann, other_tab] = [site.tab("ann/1").await, site.tab("ann/2").await];
    let mut news = ann.app.subscribe("shop", "news:*").await.unwrap();
    let mut stock = other_tab.shop.stock(Order::new(0));
    stock.recv().await.unwrap();
    let mut kept = ann.shop.ship(Order::new(8).slow()).start().await.unwrap();

    let withdraw = async {
        site.store.wait_started(9).await;
        site.grants
            .set(id("user:ann"), Allowed::default().run("Shop.ship"));
        site.server.revise_rights();
    };
    let requests = within("the refusals", join_all(request_each_kind(&ann.shop)));
    assert_eq!(tokio::join!(requests, withdraw).0, [FORBIDDEN; 7]);
    site.assert_bystanders_are_served().await;
    let ended = within("the end of the watch", stock.recv()).await;
    assert_eq!(why(ended.unwrap_err()), FORBIDDEN);

    site.grants.reset(&id("user:ann"));
    site.server.emit("news:restored", &()).unwrap();
    let event = within("an event", news.next()).await.unwrap();
    assert_eq!(event.name.as_str(), "news:restored");
    // The job with a key has only lost its caller.
    site.store.release();
    let mut joined = ann.app.join("shop", "Shop.place", "may").await.unwrap();
    assert_eq!(
        joined.response().await,
        Ok::<_, RequestError>(Receipt::new("ann", 3))
    );
    assert_eq!(kept.response().await.unwrap(), Receipt::new("ann", 8));
}

//! Calls and jobs over HTTP (specification, section 21).

mod calls;
mod client;
mod errors;
mod events;
mod jobs;
mod limits;
mod openapi;
mod replicas;
mod streams;
mod users;

use std::future::IntoFuture as _;
use std::net::SocketAddr;

use axum::Router;
use nacp::auth::{Admission, Applicant};
use nacp::connection::RequestHeaders;
use nacp::{Builder, NApp};
use nacp_test_deployed::{Order, Shop as _, ShopClient, Store};
use nacp_test_support::deadline::within;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use client::Request;

/// The shop, with the route for pages and HTTP under `/api`.
struct Site {
    app: NApp,
    store: Store,
    address: SocketAddr,
}

/// A token is `of USER`.
async fn policy(applicant: Applicant) -> Admission {
    match applicant.headers.get("authorization") {
        None => Admission::logged_out(),
        Some("Bearer of nobody") => Admission::admit(),
        Some(token) => match token.strip_prefix("Bearer of ") {
            Some(user) => Admission::admit().principal(user),
            None => Admission::refuse(),
        },
    }
}

fn order(order: Order) -> Value {
    json!({ "order": order })
}

fn receipt(user: &str, order: u32) -> Value {
    json!({ "user": user, "order": order })
}

impl Site {
    async fn start(configure: impl FnOnce(Builder) -> Builder) -> Self {
        let store = Store::default();
        let builder = NApp::builder("shop").handlers(store.clone().into_handlers());
        let builder = builder.policy_with(policy);
        Self::serve(configure(builder), store).await
    }

    async fn serve(builder: Builder, store: Store) -> Self {
        let app = builder.start().await.unwrap();
        let router = Router::new().route("/nacp", nacp::axum::route(&app).unwrap());
        let router = router.nest("/api", nacp::axum::http(&app).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let service = router.into_make_service_with_connect_info::<SocketAddr>();
        tokio::spawn(axum::serve(listener, service).into_future());
        Self {
            app,
            store,
            address,
        }
    }

    /// Returns a request of the user `ann`.
    fn request(&self, method: &str, path: &str) -> Request {
        Request::new(self.address, method, path).user("ann")
    }

    fn post(&self, name: &str, body: impl ToString) -> Request {
        let request = self.request("POST", &format!("/api/{name}"));
        let request = request.header("content-type", "application/json");
        request.body(body.to_string())
    }

    /// Returns a request that submits a job, and does not wait for it.
    fn submit(&self, name: &str, key: &str, body: impl ToString) -> Request {
        let request = self.post(name, body).header("idempotency-key", key);
        request.header("prefer", "respond-async")
    }

    async fn page(&self, user: &str) -> (NApp, ShopClient) {
        let page = NApp::builder(format!("{user}/1")).start().await.unwrap();
        let headers = RequestHeaders::new().with("Authorization", format!("Bearer of {user}"));
        let connect = page.connect(format!("shop@ws://{}/nacp", self.address));
        connect.http_headers(headers.unwrap()).await.unwrap();
        let shop = ShopClient::new(&page, "shop");
        (page, shop)
    }

    /// Waits until only the fixed cost of one link is charged.
    async fn until_released(&self) {
        self.until("the release", |app| app.info().memory == 8 << 10)
            .await;
    }

    /// Waits for a condition that no event announces.
    async fn until(&self, what: &str, holds: impl Fn(&NApp) -> bool) {
        let polling = async {
            while !holds(&self.app) {
                tokio::task::yield_now().await;
            }
        };
        within(what, polling).await;
    }
}

//! The span of `middleware::trace`.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Mutex;

use futures_util::StreamExt as _;
use nacp::auth::Admission;
use nacp::middleware::{Incoming, trace};
use nacp::{HandlerError, NApp};
use nacp_test_deployed::{Order, Shop as _, ShopClient, Store};
use nacp_test_support::deadline::within;
use tokio::sync::mpsc;
use tracing::field::Field;
use tracing::instrument::WithSubscriber as _;
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

type Fields = BTreeMap<&'static str, String>;

/// Sends the fields of each span when it closes.
struct Spans {
    open: Mutex<BTreeMap<u64, Fields>>,
    closed: mpsc::UnboundedSender<Fields>,
}

impl Spans {
    fn add(&self, id: &Id, values: &Record<'_>) {
        let mut open = self.open.lock().unwrap();
        let fields = open.entry(id.into_u64()).or_default();
        values.record(&mut |field: &Field, value: &dyn Debug| {
            fields.insert(field.name(), format!("{value:?}").replace('"', ""));
        });
    }
}

impl<S: Subscriber> Layer<S> for Spans {
    fn on_new_span(&self, span: &Attributes<'_>, id: &Id, _: Context<'_, S>) {
        self.add(id, &Record::new(span.values()));
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, _: Context<'_, S>) {
        self.add(id, values);
    }

    fn on_close(&self, id: Id, _: Context<'_, S>) {
        let fields = self.open.lock().unwrap().remove(&id.into_u64());
        _ = self.closed.send(fields.unwrap());
    }
}

/// Returns a server, a client of `ann`, and the server's spans.
async fn start() -> (NApp, NApp, mpsc::UnboundedReceiver<Fields>) {
    let (closed, spans) = mpsc::unbounded_channel();
    let open = Mutex::default();
    let dispatch = Dispatch::new(tracing_subscriber::registry().with(Spans { open, closed }));
    let traced = move |request: Incoming| trace(request).with_subscriber(dispatch.clone());
    let is_inside = async |(): ()| {
        let name = tracing::Span::current().metadata().map(|it| it.name());
        Ok::<_, HandlerError>(name == Some("request"))
    };
    let server = NApp::builder("shop").listen("127.0.0.1:0").wrap(traced);
    let server = server.handlers(Store::default().into_handlers());
    let server = server.ability("is_inside", is_inside);
    let server = server.ability("panic", async |(): ()| -> Result<(), HandlerError> {
        panic!("oh")
    });
    let server = server.policy_with(async |_| Admission::admit().principal("ann"));
    let server = server.start().await.unwrap();
    let client = NApp::builder("tab").start().await.unwrap();
    let target = format!("shop@{}", server.listen_addrs()[0]);
    client.connect(target).await.unwrap();
    (server, client, spans)
}

fn expected(method: &str, kind: &str, code: &str) -> Fields {
    let mut fields = vec![
        ("rpc.system.name", "nacp"),
        ("rpc.method", method),
        ("rpc.status_code", code),
        ("otel.name", method),
        ("otel.kind", "server"),
        ("nacp.kind", kind),
        ("nacp.caller", "tab"),
        ("enduser.id", "user:ann"),
    ];
    if code == "panicked" {
        fields.extend([("error.type", code), ("otel.status_code", "error")]);
    }
    let fields = fields.into_iter();
    fields.map(|(name, value)| (name, value.into())).collect()
}

#[tokio::test]
async fn each_kind_of_request_has_one_span_with_only_these_fields() {
    let (_server, client, mut spans) = start().await;
    let shop = ShopClient::new(&client, "shop").with_header("token", "secret");
    let mut next = async || within("a span", spans.recv()).await.unwrap();

    shop.quote(Order::new(1)).await.unwrap();
    assert_eq!(next().await, expected("Shop.quote", "call", "ok"));
    shop.place(Order::new(1)).key("secret").await.unwrap();
    assert_eq!(next().await, expected("Shop.place", "job", "ok"));
    let mut lines = shop.export(Order::new(1));
    while lines.next().await.is_some() {}
    assert_eq!(next().await, expected("Shop.export", "stream", "ok"));
    let mut stock = shop.stock(Order::new(1));
    stock.next().await;
    drop(stock);
    assert_eq!(next().await, expected("Shop.stock", "watch", "cancelled"));

    let bad = client.request::<()>("shop", "Shop.quote", "secret").await;
    bad.unwrap_err();
    assert_eq!(next().await, expected("Shop.quote", "call", "bad-argument"));
    client
        .request::<()>("shop", "panic", &())
        .await
        .unwrap_err();
    assert_eq!(next().await, expected("panic", "call", "panicked"));
}

#[tokio::test]
async fn a_handler_runs_inside_its_span() {
    let (_server, client, _spans) = start().await;
    let is_inside = client.request::<bool>("shop", "is_inside", &()).await;
    assert_eq!(is_inside, Ok(true));
}

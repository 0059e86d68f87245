use std::time::Duration;

use nacp::connection::Reconnect;
use nacp::{Builder, NApp};
use nacp_fabric_nats::{Nats, Servers};
use nacp_test_support::nats::Server;

pub(crate) type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Waits for what must happen, with a deadline.
pub(crate) async fn within<T>(what: &str, future: impl IntoFuture<Output = T>) -> T {
    match tokio::time::timeout(Duration::from_secs(30), future.into_future()).await {
        Ok(result) => result,
        Err(_) => panic!("waited in vain for {what}"),
    }
}

/// Looks again and again whether something is so that nobody tells of.
pub(crate) async fn until(what: &str, limit: Duration, mut is_so: impl FnMut() -> bool) {
    let looking = async {
        let mut clock = tokio::time::interval(Duration::from_millis(2));
        while !is_so() {
            clock.tick().await;
        }
    };
    if tokio::time::timeout(limit, looking).await.is_err() {
        panic!("waited {limit:?} in vain for {what}");
    }
}

/// Waits until the gateway of `app` has heard of an app at another gateway. Until then, a call may find no route.
pub(crate) async fn discovers(app: &NApp, other: &str) {
    within(other, async {
        let mut changes = app.watch_members().await;
        while !app
            .members()
            .await
            .iter()
            .any(|member| member.app.as_str() == other)
        {
            changes.next().await.unwrap();
        }
    })
    .await;
}

/// A gateway of the network of this server.
pub(crate) async fn gateway(server: &Server) -> Result<NApp, Box<dyn std::error::Error>> {
    let nats = Nats::connect(Servers::new([server.url()])?, "test").await?;
    let gateway = NApp::builder("gateway").fabric(nats).listen("127.0.0.1:0");
    Ok(gateway.start().await?)
}

pub(crate) fn node(name: &str) -> Builder {
    NApp::builder(name).reconnect(Reconnect::after(Duration::from_millis(10)))
}

/// What to connect to.
pub(crate) fn target(gateway: &NApp) -> String {
    format!("gateway@{}", gateway.listen_addrs()[0])
}

/// The seed of this run: `NACP_SEED`, or another one each time.
pub(crate) fn seeded() -> u64 {
    let given = std::env::var("NACP_SEED").ok();
    given.and_then(|seed| seed.parse().ok()).unwrap_or_else(|| {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        now.unwrap_or_default().as_nanos() as u64
    })
}

//! Each report is logged once through `tracing`, at its level (specification, section 13).

use std::assert_matches;
use std::fmt::{self, Write as _};
use std::future::IntoFuture as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use nacp::auth::Secrets;
use nacp::connection::MemoryTransport;
use nacp::{AppId, ConnectError, NApp, RequestError};
use tokio::time::timeout;

use crate::isolation;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Keeps every event of the node.
#[derive(Clone, Default)]
struct Kept(Arc<Mutex<Vec<(Level, Told)>>>);

impl Kept {
    fn count(&self, level: Level, message: &str) -> usize {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_meant = |(at, told): &&(Level, Told)| *at == level && told.message == message;
        kept.iter().filter(is_meant).count()
    }

    fn mentions(&self, text: &str) -> bool {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.iter().any(|(_, told)| told.all.contains(text))
    }
}

#[derive(Default)]
struct Told {
    message: String,
    /// With every other field.
    all: String,
}

impl Visit for Told {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let _ = write!(self.all, "{field}={value:?} ");
        if field.name() == "message" {
            self.message = format!("{value:?}");
        }
    }
}

impl Subscriber for Kept {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("nacp")
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut told = Told::default();
        event.record(&mut told);
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.push((*event.metadata().level(), told));
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[tokio::test]
async fn each_report_is_one_event_of_tracing_whether_or_not_the_bus_listens() -> Outcome {
    if isolation::passed_in_own_process() {
        return Ok(());
    }
    let kept = Kept::default();
    let _guard = tracing::subscriber::set_default(kept.clone());
    let network = MemoryTransport::new();
    let server = NApp::builder("server")
        .transport(network.clone())
        .listen("server")
        .start()
        .await?;
    let client = NApp::builder("client").transport(network).start().await?;
    let _listened_to = client.events();
    client.connect("server@server").await?;
    let lost = client.request::<()>("nobody", "work", &()).await;
    assert_matches!(lost, Err(RequestError::UnknownApp(_)));
    // One of each on either side, and one where it happened.
    assert_eq!(kept.count(Level::DEBUG, "nact:peer:connect"), 2);
    assert_eq!(kept.count(Level::INFO, "nacp:internal:napp:success"), 2);
    assert_eq!(kept.count(Level::WARN, "nacp:internal:route:error"), 1);
    server.terminate().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn who_waits_for_an_app_is_told_once_why_and_not_at_all_if_waiting_is_in_vain() -> Outcome {
    if isolation::passed_in_own_process() {
        return Ok(());
    }
    let kept = Kept::default();
    let _guard = tracing::subscriber::set_default(kept.clone());
    let client = NApp::builder("client").transport(MemoryTransport::new());
    let client = client.start().await?;
    let waiting = client.connect("late@late").keep_trying().into_future();
    assert!(timeout(Duration::from_secs(60), waiting).await.is_err());
    assert_eq!(kept.count(Level::WARN, "cannot connect yet"), 1);
    assert!(kept.mentions("target=late@late error=connection refused"));

    let client = NApp::builder("client").start().await?;
    for none in ["late@localhost:", "late@carrier-pigeon://coop"] {
        let waiting = client.connect(none).keep_trying().into_future();
        let error = timeout(Duration::from_secs(60), waiting).await?;
        assert_matches!(error, Err(ConnectError::Transport(_)));
    }
    assert_eq!(kept.count(Level::WARN, "cannot connect yet"), 1);
    Ok(())
}

#[tokio::test]
async fn wrong_secrets_are_delayed_and_logged_four_times_without_their_value() -> Outcome {
    if isolation::passed_in_own_process() {
        return Ok(());
    }
    let kept = Kept::default();
    let _guard = tracing::subscriber::set_default(kept.clone());
    let secrets = Secrets::new([(AppId::new("client/*")?, "open sesame")]);
    let server = NApp::builder("server")
        .policy(secrets)
        .listen("127.0.0.1:0")
        .start()
        .await?;
    for delay in [100, 200, 400, 800, 1600] {
        let client = NApp::builder(format!("client/{delay}"))
            .auth("open barley")
            .start()
            .await?;
        let began = tokio::time::Instant::now();
        let refused = client
            .connect(format!("server@{}", server.listen_addrs()[0]))
            .await;
        assert!(refused.unwrap_err().to_string().contains("unauthorized"));
        assert!(began.elapsed() >= Duration::from_millis(delay));
    }
    assert_eq!(kept.count(Level::WARN, "refused"), 4);
    assert!(!kept.mentions("barley") && !kept.mentions("sesame"));
    Ok(())
}

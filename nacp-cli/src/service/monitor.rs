//! The HTTP endpoint for Prometheus and readiness probes.

use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use hyper::StatusCode;
use metrics::{counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use nacp::transport::{Address, bind};
use nacp::{AppId, NApp};
use tokio::sync::watch;
use tokio::task::unconstrained;
use tokio::time::sleep;

use super::nats::Status;
use crate::error::failure::Failure;
use crate::service::http::{self, Answer, refused, told};

const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The recorder keeps every sample until its upkeep runs, so that cannot wait for a scrape.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Monitor {
    url: String,
    app: String,
    recorder: PrometheusHandle,
    nats: Option<watch::Receiver<Status>>,
    /// Empty until the service listens.
    node: Arc<OnceLock<NApp>>,
    /// Why a standby cannot use its store.
    standby_error: watch::Receiver<Option<String>>,
}

impl Monitor {
    /// Installs the process's recorder, and serves it until the runtime ends.
    pub(super) async fn start(
        address: &Address,
        app: AppId,
        nats: Option<watch::Receiver<Status>>,
        standby_error: watch::Receiver<Option<String>>,
    ) -> Result<Self, Failure> {
        let unbound = |error| {
            Failure::local(
                "metrics",
                format!("cannot serve metrics on `{address}`: {error}"),
            )
        };
        let listener = bind(address).await.map_err(unbound)?;
        let recorder = PrometheusBuilder::new()
            .set_buckets(NApp::HISTOGRAM_BUCKETS)
            .and_then(PrometheusBuilder::install_recorder)
            .map_err(|error| Failure::local("metrics", error.to_string()))?;
        describe();
        let monitor = Self {
            url: format!("http://{}/metrics", listener.local_addr().map_err(unbound)?),
            app: app.to_string(),
            recorder: recorder.clone(),
            nats,
            node: Arc::default(),
            standby_error,
        };
        monitor.record_reload(true);
        let served = monitor.clone();
        tokio::spawn(http::serve(listener, move |request| {
            ready(served.respond(request.uri().path()))
        }));
        tokio::spawn(async move {
            loop {
                sleep(UPKEEP_INTERVAL).await;
                recorder.run_upkeep();
            }
        });
        Ok(monitor)
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    pub(super) fn observe(&self, node: &NApp) {
        self.node.get_or_init(|| node.to_unowned());
    }

    pub(super) fn record_reload(&self, is_applied: bool) {
        self.set("nacp_config_applied", is_applied);
    }

    fn set(&self, name: &'static str, value: bool) {
        gauge!(name, "app" => self.app.clone()).set(f64::from(value));
    }

    fn respond(&self, path: &str) -> Answer {
        let nats = self.nats.as_ref().map(|status| status.borrow().clone());
        match path {
            "/metrics" => self.metrics(nats),
            "/ready" => self.readiness(nats),
            _ => refused(StatusCode::NOT_FOUND, "use /metrics or /ready\n"),
        }
    }

    fn metrics(&self, nats: Option<Status>) -> Answer {
        self.set("nacp_active", self.node.get().is_some());
        match self.node.get() {
            Some(node) => node.publish_metrics(),
            None => self.set("nacp_store_failing", self.standby_error.borrow().is_some()),
        }
        if let Some(nats) = nats {
            self.set("nacp_nats_up", nats.is_connected && nats.error.is_none());
            counter!("nacp_nats_connections_total", "app" => self.app.clone())
                .absolute(nats.connections);
        }
        told(CONTENT_TYPE, self.recorder.render())
    }

    /// Once ready, a gateway stays so: otherwise a NATS outage would take every gateway out of its load balancer.
    fn readiness(&self, nats: Option<Status>) -> Answer {
        let unavailable = |why: &str| refused(StatusCode::SERVICE_UNAVAILABLE, why);
        let Some(node) = self.node.get() else {
            return match &*self.standby_error.borrow() {
                Some(error) => {
                    unavailable(&format!("standby, and the store is failing: {error}\n"))
                }
                None => unavailable("standby\n"),
            };
        };
        // An app's own health is known at once.
        let health = unconstrained(node.health(node.app_id())).now_or_never();
        if let Some(error) = health.and_then(|health| health.ok()?.store_error) {
            return unavailable(&format!("the store is failing: {error}\n"));
        }
        match nats.map(|nats| (nats.connections, nats.error)) {
            Some((0, None)) => unavailable("NATS: connecting\n"),
            Some((0, Some(error))) => unavailable(&format!("NATS: {error}\n")),
            Some((_, Some(error))) => told(
                CONTENT_TYPE,
                format!("ready, but degraded: NATS: {error}\n"),
            ),
            Some((_, None)) | None => told(CONTENT_TYPE, "ready\n"),
        }
    }
}

fn describe() {
    describe_gauge!("nacp_active", "1 if it listens, 0 for a standby hub.");
    describe_gauge!(
        "nacp_config_applied",
        "0 if the last reload failed or needs a restart."
    );
    describe_gauge!("nacp_nats_up", "1 while connected to NATS without errors.");
    describe_counter!(
        "nacp_nats_connections_total",
        "Connections that NATS accepted."
    );
}

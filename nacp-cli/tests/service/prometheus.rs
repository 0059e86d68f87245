//! What is exported, and the shipped dashboard and alert rules against a real Prometheus.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use metrics_exporter_prometheus::PrometheusBuilder;
use nacp::{HandlerError, NApp};
use serde_json::Value;

use crate::support::{Folder, OPEN, Process, app, get, until};

const ALERTS: &str = include_str!("../../../deploy/alerts.yml");
const HUB: &str = "hub --store s --job j --listen 127.0.0.1:0 --metrics 127.0.0.1:0";

/// Serves this process's metrics with the exporter's defaults, which are summaries.
fn default_exporter() -> String {
    let recorder = PrometheusBuilder::new().install_recorder().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .find(String::is_empty);
            let _ = write!(
                stream,
                "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\n{}",
                recorder.render()
            );
        }
    });
    address
}

/// Starts Prometheus, and returns its address.
async fn scrape(folder: &Folder, targets: &[&str]) -> (Process, String) {
    folder.write("prometheus.yml", format!("scrape_configs: [{{job_name: nacp, scrape_interval: 1s, static_configs: [{{targets: {targets:?}}}]}}]"));
    let child = Command::new("prometheus")
        .args([
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=data",
            "--web.listen-address=127.0.0.1:0",
        ])
        .current_dir(folder.path("."))
        .stderr(File::create(folder.path("log")).unwrap())
        .spawn();
    let process = Process(child.unwrap());
    let address = || {
        let log = folder.read("log");
        Some(
            log.split_once("\"Listening on\"")?
                .1
                .split_once("address=")?
                .1
                .split_once('\n')?
                .0
                .to_owned(),
        )
    };
    until("Prometheus", || address().is_some()).await;
    (process, address().unwrap())
}

#[tokio::test]
#[ignore = "needs prometheus"]
async fn every_dashboard_query_has_data_from_histograms_and_from_summaries() {
    let (folder, exporter) = (Folder::new(), default_exporter());
    let gateway = folder.gateway(&format!("{OPEN}apps.intruder.user = 0"));
    let fail = async |(): ()| Err::<(), _>(HandlerError::from(std::io::Error::other("failed")));
    let worker = gateway
        .admit(app("scraped").ability("fail", fail))
        .await
        .unwrap();
    let caller = gateway.admit(app("caller")).await.unwrap();
    caller
        .request::<()>("scraped", "fail", &())
        .await
        .unwrap_err();
    worker.heartbeat("gateway").await.unwrap();
    assert!(gateway.admit(app("intruder")).await.is_none());
    worker.publish_metrics();
    let hub = folder.spawn(&mut folder.command(HUB));
    let (_prometheus, address) = scrape(
        &folder,
        &[gateway.metrics_address(), hub.metrics_address(), &exporter],
    )
    .await;

    let dashboard: Value =
        serde_json::from_str(include_str!("../../../deploy/grafana.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let queries: Vec<_> = panels
        .filter_map(|panel| panel["targets"].as_array())
        .flatten()
        .collect();
    assert_eq!(queries.len(), 14);
    for query in queries
        .iter()
        .map(|target| target["expr"].as_str().unwrap())
    {
        let apps: &[_] = match query {
            _ if query.contains("nacp_hub") => &["hub"],
            _ if query.contains("nacp_handler") => &["scraped"],
            _ if query.contains("nacp_reports") => &["gateway"],
            _ => &["gateway", "scraped"],
        };
        for app in apps {
            let query = query.replace("$app", app).replace("$__rate_interval", "1m");
            let path = query
                .bytes()
                .fold("/api/v1/query?query=".to_owned(), |path, byte| {
                    format!("{path}%{byte:02x}")
                });
            until(&query, || get(&address, &path).1.contains("\"value\"")).await;
        }
    }
}

#[test]
#[ignore = "needs promtool"]
fn the_alert_rules_pass_their_unit_tests() {
    let folder = Folder::new();
    folder.write("alerts.yml", ALERTS);
    folder.write("tests.yml", include_str!("../../../deploy/alerts.test.yml"));
    let mut promtool = Command::new("promtool");
    promtool
        .args(["test", "rules", "tests.yml"])
        .current_dir(folder.path("."));
    let output = promtool.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn a_hub_exports_every_metric_of_the_alert_rules() {
    let folder = Folder::new();
    let hub = folder.spawn(&mut folder.command(&format!("{HUB} --backup copy")));
    let words = ALERTS.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let names: BTreeSet<_> = words.filter(|word| word.starts_with("nacp_")).collect();
    assert_eq!(names.len(), 7);
    for name in names {
        // A rule combines two metrics only if their labels are the same.
        let labels = match name {
            "nacp_hub_oldest_queued_seconds" | "nacp_hub_workers" | "nacp_hub_queue_paused" => {
                r#"app="hub",name="j""#
            }
            _ => r#"app="hub""#,
        };
        let series = format!("\n{name}{{{labels}}} ");
        until(&series, || hub.get("/metrics").1.contains(&series)).await;
    }
}

#[test]
fn a_new_hub_exports_its_counters_as_zeros() {
    let folder = Folder::new();
    let metrics = folder.spawn(&mut folder.command(HUB)).get("/metrics").1;
    for series in [
        r#"nacp_reports_total{app="hub",reason="unauthorized"}"#,
        r#"nacp_reports_total{app="hub",reason="handshake-failed"}"#,
        r#"nacp_replayed_total{app="hub"}"#,
        r#"nacp_ack_seconds_bucket{app="hub",le="16.777216"}"#,
    ] {
        assert!(
            metrics.contains(&format!("\n{series} 0\n")),
            "{series}: {metrics}"
        );
    }
    assert!(!metrics.contains("nacp_handler_seconds_count"), "{metrics}");
}

#[tokio::test]
async fn a_handler_that_never_ran_has_empty_buckets_for_hours() {
    let idle = async |(): ()| Ok::<_, HandlerError>(());
    let worker = app("worker").ability("idle", idle).start().await.unwrap();
    let exporter = PrometheusBuilder::new().set_buckets(NApp::HISTOGRAM_BUCKETS);
    let recorder = exporter.unwrap().build_recorder();
    metrics::with_local_recorder(&recorder, || worker.publish_metrics());
    let metrics = recorder.handle().render();
    for outcome in ["ok", "failed", "aborted", "given-up"] {
        let labels =
            format!(r#"app="worker",kind="ability",name="idle",outcome="{outcome}",le="43200""#);
        assert!(
            metrics.contains(&format!("\nnacp_handler_seconds_bucket{{{labels}}} 0\n")),
            "{metrics}"
        );
    }
}

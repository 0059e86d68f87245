//! The shipped dashboard, against a real Prometheus.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use metrics_exporter_prometheus::PrometheusBuilder;
use nacp::HandlerError;
use serde_json::Value;

use crate::support::{Folder, OPEN, Process, app, get, until};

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
    let hub = folder.spawn(
        &mut folder.command("hub --store s --job j --listen 127.0.0.1:0 --metrics 127.0.0.1:0"),
    );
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

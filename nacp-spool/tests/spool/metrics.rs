//! The gauges and counters.

use metrics_exporter_prometheus::PrometheusBuilder;
use nacp::HandlerError;
use nacp_spool::Overflow;

use crate::site::{Site, drain};

#[tokio::test(start_paused = true)]
async fn the_depth_evictions_and_dead_letters_are_exported() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let site = Site::new().await;
    let spool = site.builder().max_records(2).overflow(Overflow::Evict);
    let spool = spool.open().await.unwrap();
    let values = |names: [&str; 4]| {
        let text = recorder.handle().render();
        let lines = text.lines().filter(|line| line.starts_with("nacp_spool_"));
        let lines = Vec::from_iter(lines.filter(|line| line.contains("app=\"agent\"")));
        names.map(|name| {
            let line = lines.iter().find(|line| line.contains(name)).unwrap();
            line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()
        })
    };
    site.report(&spool, 0..5).await;
    assert_eq!(
        values([
            "spool_records{",
            "spool_bytes{",
            "\"evicted\"",
            "\"dead-letter\""
        ]),
        [2, 128, 3, 0]
    );
    site.table.fail_with(Some(HandlerError::permanent("no")));
    let _server = site.serve().await;
    drain(&spool).await;
    assert_eq!(
        values([
            "spool_records{",
            "dead_letters{",
            "dead_letter_bytes{",
            "\"dead-letter\""
        ]),
        [0, 2, 128, 2]
    );
}

//! The limits on nacp's figures that `--check` applies.

use crate::{
    cells::{PeerId, Workload},
    report::{Report, workload_of},
};

/// How far a figure of memory may rise above its record. A commit may move a record if it gives the reason.
const ALARM: f64 = 1.15;

/// Unlike rates, counts hardly depend on the machine, so a release must keep them. The time to open a spool does
/// depend on it, but its limit is far above the usual figure.
const AT_MOST: [(PeerId, &str, f64); 17] = [
    (PeerId::NacpStream, "s2_round_trips", 1.3),
    (PeerId::NacpStream, "s6_round_trips", 1.3),
    (PeerId::NacpStream, "s7_round_trips", 3.0),
    (PeerId::NacpStream, "s3_client_mib", 64.0),
    (PeerId::NacpStream, "s3_server_mib", 64.0),
    (PeerId::NacpStream, "s4_client_kib", 2.7 * ALARM),
    (PeerId::NacpStream, "s4_server_kib", 3.7 * ALARM),
    (PeerId::Nacp, "v1_server_kib", 4.7 * ALARM),
    (PeerId::Nacp, "v2_server_kib", 3.63 * ALARM),
    (PeerId::Nacp, "w9_writes", 2.1),
    (PeerId::Nacp, "w10_writes", 2.1),
    (PeerId::NacpSpool, "d6_mib", 16.0),
    (PeerId::NacpSpool, "d6_warm_open_s", 2.0),
    (PeerId::NacpSpool, "d6_cold_open_s", 2.0),
    (PeerId::NacpSpool, "d6_growth", 1.2),
    (PeerId::NacpHub, "j4_syncs", 1.1),
    (PeerId::NacpHubPostgres, "j4_syncs", 1.1),
];

/// The lowest multiples of the counterpart's figure in the same round.
const AT_LEAST: [(PeerId, &str, f64); 2] = [
    (PeerId::NacpStream, "s2_mb_s", 0.95),
    (PeerId::NacpStream, "s6_mb_s", 0.95),
];

/// Describes each figure of planned cells whose median is beyond its limit, or is missing.
pub fn violations(report: &Report, is_planned: impl Fn(PeerId, Workload) -> bool) -> Vec<String> {
    let shown = |median: Option<f64>| median.map_or("not measured".into(), |it| format!("{it:.3}"));
    let mut violations = Vec::new();
    for (peer, metric, limit) in AT_MOST {
        let median = report.figure(peer, metric).map(|figure| figure.median);
        if is_planned(peer, workload_of(metric)) && median.is_none_or(|median| median > limit) {
            let (peer, median) = (peer.name(), shown(median));
            violations.push(format!(
                "{metric} of {peer} is {median}; its limit is {limit:.2}"
            ));
        }
    }
    for (peer, metric, limit) in AT_LEAST {
        let workload = workload_of(metric);
        let base = peer.counterpart(workload).expect("nacp has a counterpart");
        let median = report.ratio(peer, base, metric).map(|[median, ..]| median);
        let applies = is_planned(peer, workload) && is_planned(base, workload);
        if applies && median.is_none_or(|median| median < limit) {
            let (peer, base, median) = (peer.name(), base.name(), shown(median));
            violations.push(format!(
                "{metric} of {peer} over {base} is {median}; it must be at least {limit}"
            ));
        }
    }
    violations
}

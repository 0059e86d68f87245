//! The figures of a run, and their tables.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::cells::{PeerId, Workload};

/// The peers that do no more than the machine must, and second counterparts. In these workloads, all others are also given as multiples
/// of them.
const BASES: [(PeerId, &[Workload]); 6] = [
    (
        PeerId::RawCalls,
        &[Workload::W1, Workload::W2, Workload::W9],
    ),
    (PeerId::Append, &[Workload::D1, Workload::D2, Workload::D5]),
    (PeerId::GrpcUnary, &[Workload::R1]),
    (PeerId::Volo, &[Workload::W1, Workload::W2, Workload::W9]),
    (PeerId::VoloMultiplex, &[Workload::W2]),
    (PeerId::Zenoh, &[Workload::W3]),
];

struct Column {
    metric: &'static str,
    workload: Workload,
    title: &'static str,
}

const COLUMNS: &[Column] = &[
    column("w1_req_s", Workload::W1, "W1 req/s"),
    column("w1_cpu_us", Workload::W1, "W1 CPU µs/req"),
    column("w1_p50_us", Workload::W1, "W1 p50 µs"),
    column("w1_p99_us", Workload::W1, "W1 p99 µs"),
    column("w1_p999_us", Workload::W1, "W1 p99.9 µs"),
    column("w2_req_s", Workload::W2, "W2 req/s"),
    column("w6_cpu_us", Workload::W2, "W6 CPU µs/req"),
    column("w3_msg_s", Workload::W3, "W3 msg/s"),
    column("w4_mb_s", Workload::W4, "W4 MB/s"),
    column("w5_kib_conn", Workload::W5, "W5 KiB/conn"),
    column("w7_cpu_us", Workload::W7, "W7 CPU µs/req"),
    column("w7_growth", Workload::W7, "W7 growth"),
    column("w8_cpu_us", Workload::W8, "W8 CPU µs/event"),
    column("w8_growth", Workload::W8, "W8 growth"),
    column("w9_req_s", Workload::W9, "W9 req/s"),
    column("w9_server_us", Workload::W9, "W9 server µs/req"),
    column("w9_writes", Workload::W9, "W9 writes/req"),
    column("w10_writes", Workload::W10, "W10 writes/req"),
    column("w11_req_s", Workload::W11, "W11 req/s"),
    column("s1_mb_s", Workload::S1, "S1 MB/s"),
    column("s2_round_trips", Workload::S2, "S2 round trips"),
    column("s2_mb_s", Workload::S2, "S2 MB/s"),
    column("s3_mb_s", Workload::S3, "S3 MB/s"),
    column("s3_client_mib", Workload::S3, "S3 client MiB"),
    column("s3_server_mib", Workload::S3, "S3 server MiB"),
    column("s4_client_kib", Workload::S4, "S4 client KiB"),
    column("s4_server_kib", Workload::S4, "S4 server KiB"),
    column("s5_p99_us", Workload::S5, "S5 p99 µs"),
    column("s5_mb_s", Workload::S5, "S5 MB/s"),
    column("s6_round_trips", Workload::S6, "S6 round trips"),
    column("s6_mb_s", Workload::S6, "S6 MB/s"),
    column(
        "s7_first_round_trips",
        Workload::S7,
        "S7 round trips, 16 MiB",
    ),
    column("s7_round_trips", Workload::S7, "S7 round trips, 1 MiB"),
    column("n1_p50", Workload::N1, "N1 p50, round trips"),
    column("n1_p99", Workload::N1, "N1 p99"),
    column("n1_later_p99", Workload::N1, "N1 p99 after 10 s"),
    column("n1_share", Workload::N1, "N1 share of the link"),
    column("n2_ratio", Workload::N2, "N2 over bare TCP"),
    column("n2_mb", Workload::N2, "N2 MB"),
    column("n2_bare_mb", Workload::N2, "N2 bare TCP's MB"),
    column("n3_p50", Workload::N3, "N3 p50, round trips"),
    column("n3_p99", Workload::N3, "N3 p99"),
    column("n3_later_p99", Workload::N3, "N3 p99 after 10 s"),
    column("n3_share", Workload::N3, "N3 share of the link"),
    column("v1_single_us", Workload::V1, "V1 server µs/value"),
    column("v1_burst_us", Workload::V1, "V1 in a burst"),
    column("v1_pause_us", Workload::V1, "V1 server µs/pause"),
    column("v1_single_writes", Workload::V1, "V1 writes/value"),
    column("v1_call_kib", Workload::V1, "V1 first call KiB"),
    column("v1_server_kib", Workload::V1, "V1 server KiB"),
    column("v1_client_kib", Workload::V1, "V1 client KiB"),
    column("v2_single_us", Workload::V2, "V2 server µs/value"),
    column("v2_server_kib", Workload::V2, "V2 server KiB"),
    column("v2_client_kib", Workload::V2, "V2 client KiB"),
    column("f1_half_back_s", Workload::F1, "F1 half back, s"),
    column("f1_back_s", Workload::F1, "F1 all back, s"),
    column("f1_cpu_s", Workload::F1, "F1 server CPU s"),
    column("f1_clients_cpu_s", Workload::F1, "F1 clients' CPU s"),
    column("f1_peak_mib", Workload::F1, "F1 peak MiB"),
    column("f1_settled_mib", Workload::F1, "F1 settled MiB"),
    column("f2_single_bytes", Workload::F2, "F2 B/call"),
    column("f2_single_tls_bytes", Workload::F2, "F2 without TCP/IP"),
    column("f2_single_packets", Workload::F2, "F2 packets/call"),
    column("f2_series_bytes", Workload::F2, "F2 B/call in a series"),
    column(
        "f2_series_packets",
        Workload::F2,
        "F2 packets/call in a series",
    ),
    column("f3_bytes", Workload::F3, "F3 B/hour"),
    column("f3_tls_bytes", Workload::F3, "F3 without TCP/IP"),
    column("f3_packets", Workload::F3, "F3 packets/hour"),
    column("f4_bytes", Workload::F4, "F4 B/hour"),
    column("f4_packets", Workload::F4, "F4 packets/hour"),
    column("r1_sequential_s", Workload::R1, "R1 sequential calls/s"),
    column("r1_one_s", Workload::R1, "R1 1 struct"),
    column("r1_some_s", Workload::R1, "R1 50 structs"),
    column("r1_many_s", Workload::R1, "R1 2,000 structs"),
    column("r1_orders_s", Workload::R1, "R1 50 orders"),
    column("r1_streamed_s", Workload::R1, "R1 streamed structs/s"),
    column("r1_streamed_orders_s", Workload::R1, "R1 streamed orders/s"),
    column("c1_backlog", Workload::C1, "C1 B/record"),
    column("c1_call", Workload::C1, "C1 B/call"),
    column("c1_single_call", Workload::C1, "C1 single call"),
    column("c1_single_notify", Workload::C1, "C1 single notify"),
    column("c1_notify", Workload::C1, "C1 B/notify"),
    column("c1_random_backlog", Workload::C1, "C1 random record"),
    column("c1_random_call", Workload::C1, "C1 random call"),
    column("c1_random_notify", Workload::C1, "C1 random notify"),
    column("c2_records_s", Workload::C2, "C2 records/s"),
    column("c2_p99", Workload::C2, "C2 p99, round trips"),
    column("c2_bytes", Workload::C2, "C2 B/record"),
    column("c2_random_records_s", Workload::C2, "C2 random records/s"),
    column("c2_random_p99", Workload::C2, "C2 random p99"),
    column("c3_kib", Workload::C3, "C3 KiB/conn"),
    column("c4_mb_s", Workload::C4, "C4 MB/s"),
    column("c4_server_ms_mb", Workload::C4, "C4 server ms/MB"),
    column("c5_sequential_s", Workload::C5, "C5 sequential calls/s"),
    column("c5_calls_s", Workload::C5, "C5 calls/s"),
    column("c5_mb_s", Workload::C5, "C5 MB/s"),
    column("d1_records_s", Workload::D1, "D1 records/s"),
    column("d2_records_s", Workload::D2, "D2 records/s"),
    column("d3_records_s", Workload::D3, "D3 records/s"),
    column("d3_subscribed_s", Workload::D3, "D3 to a subscriber"),
    column("d4_windows", Workload::D4, "D4 windows/round trip"),
    column("d5_single_bytes", Workload::D5, "D5 B/record"),
    column("d5_paced_bytes", Workload::D5, "D5 paced"),
    column("d5_batch_bytes", Workload::D5, "D5 in batches"),
    column("d6_shallow_mib", Workload::D6, "D6 MiB, 1k"),
    column("d6_mib", Workload::D6, "D6 MiB, 10M"),
    column("d6_warm_open_s", Workload::D6, "D6 open s, warm"),
    column("d6_cold_open_s", Workload::D6, "D6 open s, cold"),
    column("d6_shallow_send_us", Workload::D6, "D6 send µs, 1k"),
    column("d6_send_us", Workload::D6, "D6 send µs, 10M"),
    column("d6_shallow_drain_us", Workload::D6, "D6 drain µs, 1k"),
    column("d6_drain_us", Workload::D6, "D6 drain µs, 10M"),
    column("d6_growth", Workload::D6, "D6 CPU growth"),
    column("d7_large_bytes_s", Workload::D7, "D7 B/s, 2 kB"),
    column("d7_large_p99", Workload::D7, "D7 p99, round trips"),
    column("d7_small_bytes_s", Workload::D7, "D7 B/s, 100 B"),
    column("d7_small_p99", Workload::D7, "D7 p99 at 100 B"),
    column("d8_large_bytes_s", Workload::D8, "D8 B/s, 2 kB"),
    column("d8_large_p99", Workload::D8, "D8 p99, round trips"),
    column("d8_small_bytes_s", Workload::D8, "D8 B/s, 100 B"),
    column("d8_small_p99", Workload::D8, "D8 p99 at 100 B"),
    column("j1_jobs_s", Workload::J1, "J1 jobs/s"),
    column("j1_syncs", Workload::J1, "J1 syncs/job"),
    column("j2_jobs_s", Workload::J2, "J2 jobs/s"),
    column("j2_syncs", Workload::J2, "J2 syncs/job"),
    column("j3_jobs_s", Workload::J3, "J3 jobs/s"),
    column("j3_syncs", Workload::J3, "J3 syncs/job"),
    column("j4_jobs_s", Workload::J4, "J4 jobs/s"),
    column("j4_syncs", Workload::J4, "J4 syncs/job"),
    column("j5_shallow_jobs_s", Workload::J5, "J5 jobs/s, 1k"),
    column("j5_jobs_s", Workload::J5, "J5 jobs/s, 1M"),
    column("j5_shallow_cpu_us", Workload::J5, "J5 CPU µs/job, 1k"),
    column("j5_cpu_us", Workload::J5, "J5 CPU µs/job, 1M"),
    column("j5_shallow_mib", Workload::J5, "J5 peak MiB, 1k"),
    column("j5_mib", Workload::J5, "J5 peak MiB, 1M"),
    column("j5_shallow_restart_s", Workload::J5, "J5 restart s, 1k"),
    column("j5_restart_s", Workload::J5, "J5 restart s, 1M"),
    column("j5_growth", Workload::J5, "J5 CPU growth"),
    column("j5_enqueued_s", Workload::J5, "J5 enqueued/s"),
    column("j6_jobs_s", Workload::J6, "J6 jobs/s"),
    column("j6_mib", Workload::J6, "J6 peak MiB"),
    column("j6_restart_s", Workload::J6, "J6 restart s"),
    column("j6_restarted_mib", Workload::J6, "J6 peak MiB, restarted"),
    column("j7_jobs_s", Workload::J7, "J7 jobs/s"),
];

const fn column(metric: &'static str, workload: Workload, title: &'static str) -> Column {
    Column {
        metric,
        workload,
        title,
    }
}

/// The workload that measures a metric of the tables.
pub fn workload_of(metric: &str) -> Workload {
    let column = COLUMNS.iter().find(|column| column.metric == metric);
    column.expect("the metric has a column").workload
}

#[derive(Serialize)]
pub struct Report {
    pub started_unix_s: u64,
    pub duration_s: f64,
    pub runtime: &'static str,
    /// Whether spinners kept the cores from sleeping.
    pub awake: bool,
    pub rounds: u32,
    pub scale: f64,
    /// The share of the machine that the hypervisor gave to others.
    pub stolen_percent: f64,
    /// The shares that others had of it during the runs that count: the
    /// median, and the largest.
    pub others_percent: [f64; 2],
    pub machine: BTreeMap<&'static str, String>,
    pub versions: BTreeMap<String, String>,
    pub figures: Vec<Figure>,
    pub skipped: Vec<Skipped>,
    pub failed: Vec<String>,
}

#[derive(Serialize)]
pub struct Figure {
    pub peer: &'static str,
    pub metric: String,
    pub median: f64,
    pub min: f64,
    pub max: f64,
    /// By round; null for one that failed.
    pub runs: Vec<Option<f64>>,
}

#[derive(Serialize)]
pub struct Skipped {
    pub peer: &'static str,
    pub workload: &'static str,
    pub reason: &'static str,
}

pub fn figure(((peer, metric), runs): ((PeerId, String), Vec<Option<f64>>)) -> Option<Figure> {
    let [median, min, max] = spread(runs.iter().flatten().copied())?;
    Some(Figure {
        peer: peer.name(),
        metric,
        median,
        min,
        max,
        runs,
    })
}

/// The median, the smallest and the largest.
pub fn spread(values: impl IntoIterator<Item = f64>) -> Option<[f64; 3]> {
    let mut sorted: Vec<f64> = values.into_iter().collect();
    sorted.sort_unstable_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    let median = if sorted.len() % 2 == 1 {
        sorted[middle]
    } else {
        (sorted.get(middle.checked_sub(1)?)? + sorted[middle]) / 2.0
    };
    Some([median, sorted[0], sorted[sorted.len() - 1]])
}

pub fn markdown(plan: (&[PeerId], &[Workload]), report: &Report) -> String {
    let [others, others_at_most] = report.others_percent;
    let cores = if report.awake {
        "cores kept awake"
    } else {
        "cores free to sleep"
    };
    let mut out = format!(
        "Median (min–max) of {} rounds, tokio runtime {}, {cores}, {:.0} s. Of the machine, the \
         hypervisor took {:.1} %, and other processes had {others:.1} % at the median cell, \
         {others_at_most:.0} % at most.\n\n",
        report.rounds, report.runtime, report.duration_s, report.stolen_percent
    );
    out += &table(plan, |peer, column| {
        let f = report.figure(peer, column.metric)?;
        Some([f.median, f.min, f.max].map(short))
    });
    out += "\nAs multiples of the counterpart (see README.md) in the same round.\n\n";
    out += &table(plan, |peer, column| {
        report.shown_ratio(peer, peer.counterpart(column.workload)?, column.metric)
    });
    for (base, workloads) in BASES {
        let (mut peers, mut workloads) = (plan.0.to_vec(), workloads.to_vec());
        peers.retain(|&peer| peer != base);
        workloads.retain(|workload| plan.1.contains(workload));
        if plan.0.contains(&base) && !workloads.is_empty() {
            out += &format!("\nAs multiples of `{}` in the same round.\n\n", base.name());
            out += &table((&peers, &workloads), |peer, column| {
                report.shown_ratio(peer, base, column.metric)
            });
        }
    }
    for lossy in report
        .figures
        .iter()
        .filter(|f| f.metric == "w3_lost" && f.max > 0.0)
    {
        out += &format!(
            "\n{} lost {} ({}–{}) messages in W3.\n",
            lossy.peer, lossy.median, lossy.min, lossy.max
        );
    }
    out += "\n";
    for skip in &report.skipped {
        out += &format!(
            "- No {} of {}: {}.\n",
            skip.workload, skip.peer, skip.reason
        );
    }
    for failure in &report.failed {
        out += &format!("- Failed: {failure}.\n");
    }
    out
}

impl Report {
    /// Returns the median and range of the ratios between two peers within each round.
    pub fn ratio(&self, peer: PeerId, base: PeerId, metric: &str) -> Option<[f64; 3]> {
        let (ours, base) = (self.figure(peer, metric)?, self.figure(base, metric)?);
        let both = ours.runs.iter().zip(&base.runs);
        let ratios = both.filter_map(|(ours, base)| Some((*ours)? / (*base)?));
        spread(ratios)
    }

    fn shown_ratio(&self, peer: PeerId, base: PeerId, metric: &str) -> Option<[String; 3]> {
        Some(
            self.ratio(peer, base, metric)?
                .map(|ratio| format!("{ratio:.2}")),
        )
    }

    pub fn figure(&self, peer: PeerId, metric: &str) -> Option<&Figure> {
        let mut figures = self.figures.iter();
        figures.find(|figure| figure.peer == peer.name() && figure.metric == metric)
    }
}

/// A row for each peer, with the median, minimum and maximum that `cell` gives.
fn table(
    (peers, workloads): (&[PeerId], &[Workload]),
    cell: impl Fn(PeerId, &Column) -> Option<[String; 3]>,
) -> String {
    let columns: Vec<&Column> = COLUMNS
        .iter()
        .filter(|column| workloads.contains(&column.workload))
        .collect();
    let row = |first: &str, rest: &mut dyn Iterator<Item = String>| {
        let cells: Vec<String> = [first.to_owned()].into_iter().chain(rest).collect();
        format!("| {} |\n", cells.join(" | "))
    };
    let mut out = row(
        "peer",
        &mut columns.iter().map(|column| column.title.into()),
    );
    out += &row("---", &mut columns.iter().map(|_| "--:".into()));
    for &peer in peers {
        if columns.iter().all(|column| cell(peer, column).is_none()) {
            continue;
        }
        let mut cells = columns.iter().map(|column| {
            cell(peer, column).map_or("–".into(), |[median, min, max]| {
                format!("{median} ({min}–{max})")
            })
        });
        out += &row(peer.name(), &mut cells);
    }
    out
}

/// Three digits, with k or M for thousands or millions.
pub fn short(value: f64) -> String {
    let (value, unit) = match value {
        v if v >= 999_500.0 => (v / 1e6, "M"),
        v if v >= 9_995.0 => (v / 1e3, "k"),
        v => (v, ""),
    };
    let decimals = match value {
        v if v >= 99.95 => 0,
        v if v >= 9.995 => 1,
        _ => 2,
    };
    format!("{value:.decimals$}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_shortened_to_three_digits() {
        for (value, text) in [
            (0.5286, "0.53"),
            (15.645, "15.6"),
            (924.1, "924"),
            (1_368.0, "1368"),
            (46_293.0, "46.3k"),
            (999_600.0, "1.00M"),
            (14_751_079.0, "14.8M"),
        ] {
            assert_eq!(short(value), text);
        }
    }

    #[test]
    fn the_median_of_an_even_count_is_between_the_middle_two() {
        assert_eq!(spread([4.0, 1.0, 3.0, 2.0]), Some([2.5, 1.0, 4.0]));
        assert_eq!(spread([3.0, 1.0, 2.0]), Some([2.0, 1.0, 3.0]));
        assert_eq!(spread([7.0]), Some([7.0; 3]));
        assert_eq!(spread([]), None);
    }
}

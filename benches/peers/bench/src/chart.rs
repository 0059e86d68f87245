//! The chart of the project's README: a panel for each figure, a bar for each
//! peer, and across its end a line from the lowest to the highest round.

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::{cells::PeerId, report::short};

const WIDTH: f64 = 800.0;
const MARGIN: f64 = 20.0;
const COLUMN: f64 = 400.0;
/// From a panel's left to its bars, and the room of the longest.
const LABELS: f64 = 122.0;
const LONGEST: f64 = 190.0;
/// From a panel's top to its first bar.
const HEAD: f64 = 48.0;
const ROW: f64 = 21.0;
const BAR: f64 = 13.0;
const GAP: f64 = 26.0;

/// The background is the page's own in GitHub's two themes, so that the text
/// can be read where the page and the system disagree on which it is.
const STYLE: &str = "
  text { font: 12px -apple-system, 'Segoe UI', 'Noto Sans', Helvetica, Arial, sans-serif; fill: #1f2328 }
  .page { fill: #ffffff }
  .title { font-size: 14px; font-weight: 600 }
  .unit { fill: #59636e }
  .label { text-anchor: end }
  .nacp { font-weight: 600 }
  .bar { fill: #b6bfc9 }
  .bar.nacp { fill: #2f81f7 }
  .range { stroke: #1f2328; stroke-opacity: .6; fill: none }
  @media (prefers-color-scheme: dark) {
    text { fill: #f0f6fc }
    .page { fill: #0d1117 }
    .unit { fill: #9198a1 }
    .bar { fill: #59636e }
    .range { stroke: #f0f6fc }
  }
";

struct Panel {
    title: &'static str,
    unit: &'static str,
    metric: &'static str,
    /// Labels and peers.
    bars: &'static [(&'static str, PeerId)],
}

const CALLS: &[(&str, PeerId)] = &[
    ("nacp", PeerId::Nacp),
    ("tarpc", PeerId::Tarpc),
    ("gRPC", PeerId::GrpcUnary),
    ("gRPC stream¹", PeerId::GrpcStream),
    ("bare TCP calls¹", PeerId::RawCalls),
];

const CONNECTIONS: &[(&str, PeerId)] = &[CALLS[0], CALLS[1], CALLS[2], CALLS[4]];

const RELAYED: &[(&str, PeerId)] = &[("nacp gateway", PeerId::NacpRelay), ("NATS", PeerId::Nats)];

const JOBS: &[(&str, PeerId)] = &[
    ("nacp, direct", PeerId::NacpJobs),
    ("nacp hub, file", PeerId::NacpHub),
    ("nacp hub, Postgres", PeerId::NacpHubPostgres),
    ("BullMQ²", PeerId::Bullmq),
    ("BullMQ, Postgres²", PeerId::BullmqPostgres),
];

const NOTES: [&str; 3] = [
    "¹ An echo loop without handlers, timeouts or replay. Bare TCP has no envelope either.",
    "² Node.js. Redis has appendfsync always. On Postgres, missed completion events slow the caller.",
    "³ JetStream does more work: a third process stores each message, and it is acknowledged twice.",
];

/// Two to a row.
const PANELS: [Panel; 10] = [
    Panel {
        title: "Typed calls, one at a time",
        unit: "calls per second; the handler awaits",
        metric: "w1_req_s",
        bars: CALLS,
    },
    Panel {
        title: "Typed calls, 64 in flight",
        unit: "calls per second; the handler awaits",
        metric: "w2_req_s",
        bars: CALLS,
    },
    Panel {
        title: "Durable jobs, 64 concurrent",
        unit: "jobs per second, from submission to result",
        metric: "j2_jobs_s",
        bars: JOBS,
    },
    Panel {
        title: "One-way messages",
        unit: "messages per second",
        metric: "w3_msg_s",
        bars: &[
            ("nacp", PeerId::Nacp),
            ("NATS", PeerId::Nats),
            ("gRPC stream", PeerId::GrpcStream),
            ("bare TCP frames", PeerId::RawBatched),
        ],
    },
    Panel {
        title: "Calls from 1,000 connections",
        unit: "calls per second",
        metric: "w9_req_s",
        bars: CONNECTIONS,
    },
    Panel {
        title: "Memory of an idle connection",
        unit: "KiB at the server; less is better",
        metric: "w5_kib_conn",
        bars: CONNECTIONS,
    },
    Panel {
        title: "Acknowledged one-way messages",
        unit: "messages per second",
        metric: "w3_msg_s",
        bars: &[
            ("nacp signal_all", PeerId::NacpSignalAll),
            ("nacp signal", PeerId::NacpSignal),
            ("JetStream³", PeerId::NatsJetstream),
        ],
    },
    Panel {
        title: "Typed calls with 64 MiB",
        unit: "MB per second",
        metric: "w4_mb_s",
        bars: &[CALLS[0], CALLS[1], CALLS[2]],
    },
    Panel {
        title: "Relayed calls, one at a time",
        unit: "calls per second through a third process",
        metric: "w1_req_s",
        bars: RELAYED,
    },
    Panel {
        title: "Relayed calls, 64 in flight",
        unit: "calls per second through a third process",
        metric: "w2_req_s",
        bars: RELAYED,
    },
];

/// What the chart needs of the suite's report.
#[derive(Deserialize)]
struct Report {
    rounds: u32,
    machine: Machine,
    figures: Vec<Figure>,
}

#[derive(Deserialize)]
struct Machine {
    cpu: String,
    cores: String,
}

#[derive(Deserialize)]
struct Figure {
    peer: String,
    metric: String,
    median: f64,
    min: f64,
    max: f64,
}

/// Draws the report that `all --json` wrote.
pub fn svg(report: &[u8]) -> Result<String> {
    let report: Report = serde_json::from_slice(report)?;
    let mut panels = String::new();
    let mut top = MARGIN;
    for row in PANELS.chunks(2) {
        for (panel, left) in row.iter().zip([MARGIN, MARGIN + COLUMN]) {
            panels += &format!("<g transform=\"translate({left} {top})\">\n");
            panels += &panel.draw(&report)?;
            panels += "</g>\n";
        }
        let bars = row.iter().map(|panel| panel.bars.len()).max();
        top += HEAD + bars.unwrap_or_default() as f64 * ROW + GAP;
    }
    for note in NOTES {
        panels += &format!("<text class=\"unit\" x=\"{MARGIN}\" y=\"{top}\">{note}</text>\n");
        top += ROW;
    }
    let height = top + MARGIN;
    let Machine { cpu, cores } = &report.machine;
    Ok(format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" width=\"{WIDTH}\" height=\"{height}\" role=\"img\">\n\
         <title>nacp beside other tools</title>\n\
         <style>{STYLE}</style>\n\
         <rect class=\"page\" width=\"100%\" height=\"100%\" rx=\"6\"/>\n\
         {panels}\
         <text class=\"unit\" x=\"{MARGIN}\" y=\"{top}\">Median and range of {} rounds. 64-byte payloads unless noted, over loopback on {cores} cores ({cpu}).</text>\n\
         </svg>\n",
        report.rounds
    ))
}

impl Panel {
    fn draw(&self, report: &Report) -> Result<String> {
        let figures = self.bars.iter().map(|(label, peer)| {
            let mut figures = report.figures.iter();
            let figure = figures.find(|f| f.peer == peer.name() && f.metric == self.metric);
            let figure =
                figure.with_context(|| format!("no {} of {}", self.metric, peer.name()))?;
            Ok((*label, figure))
        });
        let figures: Vec<(&str, &Figure)> = figures.collect::<Result<_>>()?;
        let highest = figures.iter().map(|(_, f)| f.max).fold(0.0, f64::max);
        let mut out = format!(
            "<text class=\"title\" y=\"14\">{}</text>\n<text class=\"unit\" y=\"32\">{}</text>\n",
            self.title, self.unit
        );
        for (row, (label, figure)) in figures.into_iter().enumerate() {
            let y = HEAD + row as f64 * ROW;
            out += &bar(label, figure, y, LONGEST / highest);
        }
        Ok(out)
    }
}

fn bar(label: &str, figure: &Figure, y: f64, scale: f64) -> String {
    let class = if label.starts_with("nacp") {
        " nacp"
    } else {
        ""
    };
    let [length, min, max] = [figure.median, figure.min, figure.max].map(|v| v * scale);
    let (from, to) = (LABELS + min, LABELS + max);
    let (middle, baseline) = (y + BAR / 2.0, y + BAR - 2.5);
    format!(
        "<text class=\"label{class}\" x=\"{:.1}\" y=\"{baseline}\">{label}</text>\
         <rect class=\"bar{class}\" x=\"{LABELS}\" y=\"{y}\" width=\"{length:.1}\" height=\"{BAR}\" rx=\"1.5\"/>\
         <path class=\"range\" d=\"M{from:.1} {middle}H{to:.1}M{from:.1} {:.1}v5M{to:.1} {:.1}v5\"/>\
         <text class=\"value{class}\" x=\"{:.1}\" y=\"{baseline}\">{}</text>\n",
        LABELS - 8.0,
        middle - 2.5,
        middle - 2.5,
        to.max(LABELS + length) + 7.0,
        short(figure.median),
    )
}
